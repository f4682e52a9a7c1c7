//! Reads the keys that say how a container is run: its terminal, its init and its limits.
//!
//! They count as ignored until a service turns out to run its image. A value that cannot be read stays ignored, and a note says
//! what is wrong with it. That is not an error, since a service runs without these keys too.

use super::{
    ComposeError, Project,
    fields::{Field, Fields},
    service::Service,
};
use crate::runtime::RuntimeSpec;

/// The period of `cpu_quota`, unless `cpu_period` is given.
const PERIOD_US: u64 = 100_000;

/// The kernel counts memory in pages.
const PAGE_BYTES: u64 = 4_096;

/// Reads the keys of a service that runs its image.
pub(super) fn read(service: &Service, project: &mut Project) -> Result<RuntimeSpec, ComposeError> {
    let mut reader = Reader::default();
    let spec = reader.spec(&mut service.field.fields()?);
    for key in reader.applied_keys {
        project.ignored.entry(key.to_owned()).or_default().remove(service.name.as_str());
    }
    project.ignored.retain(|_, services| !services.is_empty());
    if spec.memory_bytes.or(spec.millicpus).or(spec.pids).is_some() {
        project.ignored.entry("exceeding a limit".to_owned()).or_default().insert(service.name.to_string());
    }
    project.notes.extend(reader.errors.iter().map(|error| format!("{error}; it is ignored")));
    Ok(spec)
}

#[derive(Default)]
struct Reader {
    applied_keys: Vec<&'static str>,
    errors: Vec<ComposeError>,
}

impl Reader {
    fn spec(&mut self, service: &mut Fields) -> RuntimeSpec {
        let limits = &mut deployed_limits(service).unwrap_or_default();
        if !limits.0.is_empty() {
            self.applied_keys.push("resources");
        }
        let period_us = self.limit(service, "cpu_period", count).unwrap_or(PERIOD_US);
        let quota = self.limit(service, "cpu_quota", count).map(|quota_us| quota_us.saturating_mul(1_000) / period_us);
        let shares_pids = service.take("pid").is_some_and(|mode| mode.text() != Ok(""));
        RuntimeSpec {
            has_init: self.flag(service, "init") || shares_pids,
            has_terminal: self.flag(service, "tty"),
            has_open_input: self.flag(service, "stdin_open"),
            memory_bytes: self.limit(limits, "memory", bytes).or(self.limit(service, "mem_limit", bytes)),
            millicpus: self.limit(limits, "cpus", millicpus).or(self.limit(service, "cpus", millicpus)).or(quota),
            pids: self.limit(limits, "pids", count).or(self.limit(service, "pids_limit", count)),
        }
    }

    fn flag(&mut self, fields: &mut Fields, key: &'static str) -> bool {
        self.take(fields, key, Field::flag).unwrap_or(false)
    }

    /// Reads a limit. For Docker, 0 and -1 mean no limit.
    fn limit(&mut self, fields: &mut Fields, key: &'static str, parse: Parser<u64>) -> Option<u64> {
        self.take(fields, key, parse).filter(|limit| *limit > 0)
    }

    fn take<T>(&mut self, fields: &mut Fields, key: &'static str, parse: Parser<T>) -> Option<T> {
        match parse(&fields.take(key)?) {
            Ok(value) => {
                self.applied_keys.push(key);
                Some(value)
            }
            Err(error) => {
                self.errors.push(error);
                None
            }
        }
    }
}

type Parser<T> = fn(&Field) -> Result<T, ComposeError>;

fn deployed_limits(service: &mut Fields) -> Result<Fields, ComposeError> {
    service.map("deploy")?.map("resources")?.map("limits")
}

fn count(field: &Field) -> Result<u64, ComposeError> {
    scaled(field.text()?, 1.0).ok_or_else(|| field.error("must be a number"))
}

fn millicpus(field: &Field) -> Result<u64, ComposeError> {
    scaled(field.text()?, 1_000.0).ok_or_else(|| field.error("must be a number of processors, such as 0.5"))
}

/// Reads a size. For Docker, `1k`, `1kb` and `1KiB` are all 1,024 bytes.
fn bytes(field: &Field) -> Result<u64, ComposeError> {
    let wrong = || field.error("must be a size such as 512m or 2g");
    let text = field.text()?.to_ascii_lowercase();
    let number = text.trim_end_matches(char::is_alphabetic);
    let power = match &text[number.len()..] {
        "" | "b" => 0,
        "k" | "kb" | "kib" => 1,
        "m" | "mb" | "mib" => 2,
        "g" | "gb" | "gib" => 3,
        "t" | "tb" | "tib" => 4,
        _ => return Err(wrong()),
    };
    Ok(scaled(number, 1_024_f64.powi(power)).ok_or_else(wrong)? / PAGE_BYTES * PAGE_BYTES)
}

/// Returns a decimal number times a factor; 0 for a negative one.
fn scaled(text: &str, factor: f64) -> Option<u64> {
    let number: f64 = text.trim().parse().ok()?;
    number.is_finite().then_some((number * factor).round() as u64)
}
