//! An event as a user writes it, in a line or in flags.

use std::fmt::Write as _;

use dacapo_core::{
    Attributes, CorrelationId, Data, EventId, EventType, Expectation, Key, NewEvent, Source, Version,
    calendar::{self, TimeForm},
};
use serde::{Deserialize, de::IgnoredAny};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::PublishArguments;

/// As microseconds, a smaller number is before 1974. It is more likely meant as seconds or milliseconds.
const MICROSECONDS_MIN: u64 = 100_000_000_000_000;

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Draft {
    #[serde(rename = "type")]
    event_type: Value,
    key: Value,
    data: Data,
    id: Value,
    time: Value,
    expectation: Expectation,
    correlation: Value,
    causation: Value,
    source: Value,
    attributes: Attributes,
    // What `dacapo events --json` prints of another log.
    #[serde(rename = "v")]
    _v: IgnoredAny,
    #[serde(rename = "kind")]
    _kind: IgnoredAny,
    #[serde(rename = "position")]
    _position: IgnoredAny,
    version: Option<Version>,
}

impl Draft {
    /// None for an event that another bus has written for itself.
    pub(super) fn of_line(line: &str) -> Result<Option<Self>, String> {
        if line.starts_with('[') {
            return Err("this is a JSON array; give one event in each line, as `jq -c '.[]'` prints them".to_owned());
        }
        let draft: Self = serde_json::from_str(line).map_err(|error| {
            let text = error.to_string();
            let why = text.rsplit_once(" at line ").map_or(text.as_str(), |(why, _)| why);
            match why.split_once(", expected one of") {
                Some((unknown, _)) => format!("{unknown}; put it into `data`, or see `dacapo help publish`"),
                None if error.is_data() => format!("{why}, at column {}", error.column()),
                None => format!("{why}, at column {}; each line must be one JSON object", error.column()),
            }
        })?;
        let is_of_a_bus = draft.version.is_some() && draft.event_type.as_str().is_some_and(|it| it.starts_with('$'));
        Ok(Some(draft).filter(|_| !is_of_a_bus))
    }

    pub(super) fn of_flags(flags: &PublishArguments) -> Result<Self, String> {
        let data = flags.data.as_deref().map(serde_json::from_str).transpose();
        Ok(Self {
            event_type: flags.event_type.clone().into(),
            key: flags.key.clone().into(),
            data: data.map_err(|error| format!("--data is no JSON: {error}"))?.unwrap_or_default(),
            id: flags.id.clone().into(),
            time: flags.time.clone().into(),
            expectation: flags.expect.map_or(Expectation::Any, |head| Expectation::Version(Version(head))),
            ..Self::default()
        })
    }

    /// `source` and `id` are for a draft that names none.
    pub(super) fn event(self, source: &Source, id: impl FnOnce() -> String) -> Result<NewEvent, String> {
        let event_type: EventType = name("type", self.event_type)?.ok_or("`type` is missing")?;
        let key: Key = name("key", self.key)?.ok_or("`key` is missing")?;
        let id: EventId = name("id", self.id)?.unwrap_or_else(|| EventId::of(id()));
        let mut event = NewEvent::new(id, event_type, key, self.data).with_expectation(self.expectation);
        event.source = Some(name("source", self.source)?.unwrap_or_else(|| source.clone()));
        event.causation = name("causation", self.causation)?;
        // Otherwise it would get that of whatever line begins its batch.
        let own = event.causation.is_none().then(|| CorrelationId::of(event.id.clone()));
        event.correlation = name("correlation", self.correlation)?.or(own);
        event.attributes = match text("time", self.time)? {
            Some(time) if self.attributes.get("time").is_none() => {
                self.attributes.with("time", &rfc3339(&time)?).map_err(|error| error.to_string())?
            }
            _ => self.attributes,
        };
        Ok(event)
    }
}

/// The id of a line that has none. Those of a file ascend, which a store indexes fastest.
pub(super) fn id_of(ordinal: u64, source: &Source, line: &str) -> String {
    let digest = Sha256::new().chain_update(source.as_str()).chain_update([0]).chain_update(line).finalize();
    digest[..16].iter().fold(format!("{ordinal:010}-"), |mut id, byte| {
        let _ = write!(id, "{byte:02x}");
        id
    })
}

fn text(field: &str, value: Value) -> Result<Option<String>, String> {
    match value {
        Value::Null => Ok(None),
        Value::String(text) => Ok(Some(text)),
        Value::Number(number) if !number.is_f64() => Ok(Some(number.to_string())),
        _ => Err(format!("`{field}` must be a text or a whole number")),
    }
}

fn name<T: TryFrom<String, Error: std::fmt::Display>>(field: &str, value: Value) -> Result<Option<T>, String> {
    text(field, value)?.map(T::try_from).transpose().map_err(|error| format!("`{field}`: {error}"))
}

/// A time in RFC 3339 stays as it is written.
fn rfc3339(written: &str) -> Result<String, String> {
    let text = &with_full_zone(written).unwrap_or_else(|| written.to_owned());
    // The calendar begins in 1970, and repeats itself after 400 years.
    let later = || {
        let (year, rest) = text.split_at_checked(4)?;
        calendar::parse(&format!("{}{rest}", 2_000 + year.parse::<u16>().ok()? % 400))
            .filter(|it| it.form == TimeForm::Rfc3339)
    };
    match calendar::parse(text).or_else(later) {
        Some(parsed) if parsed.form == TimeForm::Rfc3339 => Ok(text.replace(' ', "T")),
        Some(parsed) if parsed.form == TimeForm::Relaxed || parsed.time.0 >= MICROSECONDS_MIN => {
            Ok(calendar::rfc3339_micros(parsed.time))
        }
        _ => Err(format!(
            "`time` cannot be {written:?}; write it with its zone, as in 2021-03-01T12:00:00Z, or as microseconds since 1970"
        )),
    }
}

/// Rewrites the zones of exports: PostgreSQL's `+01`, `strftime`'s `+0100`, `UTC`, and a space before any of them.
fn with_full_zone(text: &str) -> Option<String> {
    let clock = text.find(':')?;
    let (local, zone) = text.split_at(clock + text[clock..].find(['+', '-', 'U'])?);
    let zone = match zone.split_at_checked(3)? {
        ("UTC", "") => "Z".to_owned(),
        _ if zone.contains(':') => zone.to_owned(),
        (hours, "") => format!("{hours}:00"),
        (hours, minutes) if minutes.len() == 2 => format!("{hours}:{minutes}"),
        _ => return None,
    };
    Some(format!("{}{zone}", local.trim_end()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(line: &str) -> Result<NewEvent, String> {
        Draft::of_line(line)?.expect("is a user's").event(&Source::of("me"), || "made".to_owned())
    }

    #[test]
    fn a_line_keeps_its_numbers_and_its_time() {
        let event = event(r#"{"type":"T","key":7,"data":1.10000000000000000001,"time":"1969-07-20T21:17:00+01:00"}"#);
        let event = event.expect("is good");
        assert_eq!((event.key.as_str(), event.data.as_str()), ("7", "1.10000000000000000001"));
        assert_eq!(event.attributes.get("time"), Some("1969-07-20T21:17:00+01:00"));
        assert_eq!(event.correlation, Some(CorrelationId::of("made")));
        for time in ["2021-03-01", "1614556800000000"] {
            assert_eq!(rfc3339(time).as_deref(), Ok("2021-03-01T00:00:00.000000Z"));
        }
    }

    #[test]
    fn a_zone_is_read_as_exports_write_it() {
        let time = |zone: &str| rfc3339(&format!("2021-03-01 12:00:00.5{zone}"));
        for (zone, full) in
            [("+00", "+00:00"), ("-0330", "-03:30"), (" +0100", "+01:00"), (" +01:00", "+01:00"), (" UTC", "Z")]
        {
            assert_eq!(time(zone), Ok(format!("2021-03-01T12:00:00.5{full}")));
        }
        for zone in ["+130", "+2400", "+0é", " CET", " UTC+1", "+"] {
            assert!(time(zone).is_err_and(|why| why.contains(&format!(".5{zone}\""))), "{zone}");
        }
    }

    #[test]
    fn a_bad_line_is_told_by_its_cause() {
        for (line, cause) in [
            (r#"{"key":"k"}"#, "`type` is missing"),
            (r#"{"type":"T","key":{}}"#, "`key` must be a text"),
            (r#"{"type":"T","key":"k","amount":1}"#, "unknown field `amount`; put it into `data`"),
            (r#"{"type":"T","key":"k","time":1614556800}"#, "microseconds since 1970"),
            (r#"{"type":"T","key":"k","time":"2021-03-01T12:00:00"}"#, "with its zone"),
            (r#"[{"type":"T","key":"k"}]"#, "a JSON array"),
            ("{", "each line must be one JSON object"),
        ] {
            assert!(event(line).is_err_and(|why| why.contains(cause)), "{line}: {:?}", event(line));
        }
    }

    #[test]
    fn the_id_of_a_line_never_changes() {
        assert_eq!(id_of(3, &Source::of("publish"), "{}"), "0000000003-5eb8fa83a6a0ea16cf2a63b7f7acfd1a");
    }
}
