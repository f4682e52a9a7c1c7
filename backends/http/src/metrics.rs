//! Prometheus's text format, as the bus, the monitor and the bridge write it.

use std::{
    fmt::{Display, Write as _},
    time::Duration,
};

/// A page of metrics that is being written.
#[derive(Debug, Default)]
pub struct MetricsPage(String);

impl MetricsPage {
    /// An empty page.
    pub fn new() -> Self {
        Self::default()
    }

    /// The page as it is served.
    pub fn into_text(self) -> String {
        self.0
    }

    /// Writes the `HELP` and `TYPE` lines that begin a metric.
    pub fn header(&mut self, name: &str, help: &str, kind: &str) {
        // Writing to a string cannot fail.
        let _ = writeln!(self.0, "# HELP {name} {help}\n# TYPE {name} {kind}");
    }

    /// Begins a counter if the name ends in `_total`, and else a gauge.
    pub fn header_by_name(&mut self, name: &str, help: &str) {
        self.header(name, help, if name.ends_with("_total") { "counter" } else { "gauge" });
    }

    /// A line without labels.
    pub fn line(&mut self, name: &str, value: impl Display) {
        let _ = writeln!(self.0, "{name} {value}");
    }

    /// A line with one label, whose value may be any text.
    pub fn labelled(&mut self, name: &str, label: &str, label_value: &str, value: impl Display) {
        self.with_labels(name, &[(label, label_value)], value);
    }

    /// A line with several such labels.
    pub fn with_labels(&mut self, name: &str, labels: &[(&str, &str)], value: impl Display) {
        let mut pairs = Vec::new();
        for (label, of) in labels {
            let of = of.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
            pairs.push(format!("{label}=\"{of}\""));
        }
        let _ = writeln!(self.0, "{name}{{{}}} {value}", pairs.join(","));
    }

    /// A gauge of one line.
    pub fn gauge(&mut self, name: &str, help: &str, value: u64) {
        self.header(name, help, "gauge");
        self.line(name, value);
    }

    /// A gauge in seconds, with their fractions.
    pub fn duration(&mut self, name: &str, help: &str, value: Duration) {
        self.header(name, help, "gauge");
        self.line(name, format_args!("{:.3}", value.as_secs_f64()));
    }

    /// A counter of one line.
    pub fn counter(&mut self, name: &str, help: &str, value: u64) {
        self.header(name, help, "counter");
        self.line(name, value);
    }
}
