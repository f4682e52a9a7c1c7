//! Prometheus's text format.

use std::{fmt::Write as _, time::Duration};

use super::histogram::Histogram;

/// A page of metrics that grows.
pub(super) struct MetricsPage(String);

impl MetricsPage {
    pub(super) fn new() -> Self {
        Self(String::with_capacity(16 << 10))
    }

    pub(super) fn into_text(self) -> String {
        self.0
    }

    pub(super) fn header(&mut self, name: &str, help: &str, kind: &str) {
        // Writing to a string cannot fail.
        let _ = writeln!(self.0, "# HELP {name} {help}\n# TYPE {name} {kind}");
    }

    pub(super) fn line(&mut self, name: &str, value: u64) {
        let _ = writeln!(self.0, "{name} {value}");
    }

    /// A line with one label, whose value may be any text.
    pub(super) fn labelled(&mut self, name: &str, label: &str, of: &str, value: u64) {
        self.with_labels(name, &[(label, of)], value);
    }

    /// A line with several such labels.
    pub(super) fn with_labels(&mut self, name: &str, labels: &[(&str, &str)], value: u64) {
        let mut pairs = Vec::new();
        for (label, of) in labels {
            let of = of.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
            pairs.push(format!("{label}=\"{of}\""));
        }
        let _ = writeln!(self.0, "{name}{{{}}} {value}", pairs.join(","));
    }

    pub(super) fn gauge(&mut self, name: &str, help: &str, value: u64) {
        self.header(name, help, "gauge");
        self.line(name, value);
    }

    /// A gauge in seconds, with their fractions.
    pub(super) fn duration(&mut self, name: &str, help: &str, value: Duration) {
        self.header(name, help, "gauge");
        let _ = writeln!(self.0, "{name} {:.3}", value.as_secs_f64());
    }

    pub(super) fn counter(&mut self, name: &str, help: &str, value: u64) {
        self.header(name, help, "counter");
        self.line(name, value);
    }

    /// A histogram of whole numbers, told in a unit of which `per` of them make one.
    pub(super) fn histogram(&mut self, name: &str, help: &str, histogram: &Histogram, per: u64) {
        self.header(name, help, "histogram");
        let (buckets, count, sum) = histogram.read();
        let in_unit = |size: u64| size as f64 / per as f64;
        for (bound, count) in buckets {
            let _ = writeln!(self.0, "{name}_bucket{{le=\"{}\"}} {count}", in_unit(bound));
        }
        let _ = writeln!(self.0, "{name}_bucket{{le=\"+Inf\"}} {count}");
        let _ = writeln!(self.0, "{name}_sum {}\n{name}_count {count}", in_unit(sum));
    }
}
