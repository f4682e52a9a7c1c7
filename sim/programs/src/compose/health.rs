//! Reads the `healthcheck` of a service, and the `HEALTHCHECK` of its image. Each key of the service overrides the image's.

use super::{
    ComposeError,
    fields::{Field, Fields},
    service::Service,
};
use crate::{images::Settings, program::ProgramSpec, system::HealthTimes};

/// Sets a program's health check from its service. A time that cannot be read is left out, with a note.
pub(super) fn read(mut fields: Fields, spec: &mut ProgramSpec, notes: &mut Vec<String>) -> Result<(), ComposeError> {
    let (test, is_disabled) = (fields.take("test"), fields.read("disable", Field::flag)? == Some(true));
    let mut take_value = |key: &str, parse: fn(&str) -> Option<u64>, example: &str| {
        let field = fields.take(key)?;
        let value = field.text().ok().and_then(parse);
        if value.is_none() {
            notes.push(field.error(format!("cannot be read, and has no effect; write it like {example}")).to_string());
        }
        value.filter(|value| *value > 0)
    };
    spec.health_times = HealthTimes {
        interval_ns: take_value("interval", duration_ns, "1m30s"),
        timeout_ns: take_value("timeout", duration_ns, "1m30s"),
        start_period_ns: take_value("start_period", duration_ns, "1m30s"),
        start_interval_ns: take_value("start_interval", duration_ns, "1m30s"),
        retries: take_value("retries", |text| text.parse().ok(), "3"),
    };
    fields.finish()?;
    let Some(test) = test.filter(|_| !is_disabled) else { return Ok(()) };
    spec.health = command(&words(&test)?).map_err(|why| test.error(why))?;
    Ok(())
}

/// Takes from the image what the service does not state.
pub(super) fn inherit(service: &Service, image: &Settings, spec: &mut ProgramSpec) {
    let check = &image.healthcheck;
    let mut own = service.field.fields().and_then(|mut it| it.map("healthcheck")).unwrap_or_default();
    let own_test = own.take("test").and_then(|test| words(&test).ok());
    if own_test.is_none() && own.read("disable", Field::flag) != Ok(Some(true)) {
        spec.health = command(&check.test).unwrap_or_default();
    }
    if let Some((kind, script)) = own_test.as_ref().unwrap_or(&check.test).split_first()
        && kind == "CMD-SHELL"
        && !image.shell.is_empty()
        && spec.health.is_some()
    {
        spec.health = Some(image.shell.iter().cloned().chain([script.join(" ")]).collect());
    }
    let times = &mut spec.health_times;
    for (own, default) in [
        (&mut times.interval_ns, check.interval),
        (&mut times.timeout_ns, check.timeout),
        (&mut times.start_period_ns, check.start_period),
        (&mut times.start_interval_ns, check.start_interval),
        (&mut times.retries, check.retries),
    ] {
        *own = own.or(default.filter(|value| *value > 0).map(i64::unsigned_abs));
    }
}

/// Converts a `test` to a list, which is the form that images use.
fn words(test: &Field) -> Result<Vec<String>, ComposeError> {
    if test.is_text() { Ok(vec!["CMD-SHELL".to_owned(), test.text()?.to_owned()]) } else { test.words() }
}

/// The command of a check that is given as a list.
fn command(test: &[String]) -> Result<Option<Vec<String>>, &'static str> {
    let shell = |script: &str| Some(["/bin/sh", "-c", script].map(str::to_owned).into());
    match test.split_first().map(|(kind, rest)| (kind.as_str(), rest)) {
        Some(("NONE", _)) => Ok(None),
        Some(("CMD-SHELL", script) | ("CMD", script @ [])) => Ok(shell(&script.join(" "))),
        Some(("CMD", words)) => Ok(Some(words.to_vec())),
        _ => Err("must begin with CMD, CMD-SHELL or NONE"),
    }
}

/// Reads a duration of Compose: numbers with units, such as `1m30s` or `0.5s`.
fn duration_ns(mut text: &str) -> Option<u64> {
    if text == "0" {
        return Some(0);
    }
    let is_numeric = |letter: char| letter.is_ascii_digit() || letter == '.';
    let mut sum_ns = 0.0;
    while !text.is_empty() {
        let (number, rest) = text.split_at(text.find(|letter| !is_numeric(letter))?);
        let (unit, rest) = rest.split_at(rest.find(is_numeric).unwrap_or(rest.len()));
        let unit_ns = match unit {
            "ns" => 1.0,
            "us" | "µs" => 1e3,
            "ms" => 1e6,
            "s" => 1e9,
            "m" => 60e9,
            "h" => 3_600e9,
            "d" => 86_400e9,
            _ => return None,
        };
        sum_ns += number.parse::<f64>().ok()? * unit_ns;
        text = rest;
    }
    Some(sum_ns.round() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_is_a_sum_of_numbers_with_units() {
        for (text, ms) in [("1m30s", 90_000), ("0.5s", 500), ("1h5ms", 3_600_005), ("2000us", 2), ("0", 0)] {
            assert_eq!(duration_ns(text), Some(ms * 1_000_000), "{text}");
        }
        assert_eq!(["10", "s", "1m30", "-1s", "5 s", "1.2.3s"].map(duration_ns), [None; 6]);
    }
}
