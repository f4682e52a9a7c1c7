//! Parses and validates an event as a user writes it, in a JSON line or in flags: a *draft*. An *export* is the events of
//! another Dacapo log, as `dacapo events --json` prints them.

use std::fmt::Write as _;

use dacapo_core::{
    Attributes, CorrelationId, Data, EventId, EventType, Expectation, Key, NewEvent, Position, Source, Version,
    WallTime, bookkeeping::CALL_REQUESTED, own_time, personal::Change, timer,
};
use serde::Deserialize;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::{PublishArguments, warnings::Warning};

/// A validated line of input, ready to be published.
#[derive(Debug)]
pub(crate) struct Line {
    /// The line number, or `None` for an event from flags.
    pub(super) number: Option<u64>,
    pub(super) bytes: usize,
    pub(super) content: Content,
    pub(super) has_derived_id: bool,
    /// The `version` that the line states.
    pub(super) version: Option<Version>,
    /// The event's position in the original log, if the line is from an export.
    pub(super) exported_at: Option<Position>,
    /// When the event entered the original log, if it is an exported call.
    pub(super) called_at: Option<WallTime>,
    pub(super) warnings: Vec<Warning>,
}

#[derive(Debug)]
pub(super) enum Content {
    Event(NewEvent),
    /// A declaration of personal fields, a forgetting, or the lifting of one, from another log.
    Personal(Change),
    /// Any other event of a type that only a bus can write. It is left out.
    Reserved,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Draft {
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
    // The remaining fields are those that `dacapo events --json` adds to an exported event.
    v: Data,
    kind: Data,
    position: Data,
    version: Option<Version>,
}

impl Draft {
    pub(crate) fn of_line(line: &str) -> Result<Self, String> {
        if line.starts_with('[') {
            return Err("this is a JSON array; give one event in each line, as `jq -c '.[]'` prints them".to_owned());
        }
        serde_json::from_str(line).map_err(|error| {
            let text = error.to_string();
            let why = text.rsplit_once(" at line ").map_or(text.as_str(), |(why, _)| why);
            match why.split_once(", expected one of") {
                Some((unknown, _)) => format!("{unknown}; put it into `data`, or see `dacapo help publish`"),
                None if error.is_data() => format!("{why}, at column {}", error.column()),
                None => format!("{why}, at column {}; each line must be one JSON object", error.column()),
            }
        })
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

    /// Validates the draft. `source` and `id` are the defaults for a draft that has none.
    pub(crate) fn into_line(self, source: &Source, id: impl FnOnce() -> String) -> Result<Line, String> {
        let (version, has_derived_id) = (self.version, self.needs_id());
        let exported_at = self.exported_at();
        let called_at = self.called_at();
        let mut warnings = Vec::new();
        // Types that begin with `$` are a bus's own. A line without a version counts as an ordinary event even so.
        let reserved_type = self.event_type.as_str().filter(|it| it.starts_with('$'));
        let content = match (reserved_type.zip(version), exported_at) {
            (None, _) => {
                warnings.extend(self.fields_left_out());
                Content::Event(self.into_event(source, id, &mut warnings)?)
            }
            (Some((timer::SET | timer::CANCELLED, _)), Some(_)) => {
                let event = self.into_event(source, id, &mut warnings)?;
                if event.event_type.as_str() == timer::SET {
                    let sentence = "a timer that is new to this log is imported as history, and will not fire; a backup keeps timers that wait";
                    warnings.push(Warning { about: "imported timers", sentence: sentence.to_owned() });
                }
                Content::Event(event)
            }
            // Of the other exported events of a bus, only the changes to personal data are kept.
            (Some((_, version)), Some(position)) => {
                let event = self.into_event(source, id, &mut warnings).ok();
                let change = event.and_then(|it| Change::of(&it.accepted(position, version, WallTime::default())));
                change.map_or(Content::Reserved, Content::Personal)
            }
            (Some((name, _)), None) => {
                let sentence = format!(
                    "it is left out, since its type {name:?} begins with `$`, as only those of a bus do; rename the type"
                );
                warnings.push(Warning { about: "types that begin with `$`", sentence });
                Content::Reserved
            }
        };
        Ok(Line { number: None, bytes: 0, content, has_derived_id, version, exported_at, called_at, warnings })
    }

    /// Whether it is an event without an id. A line with one of a bus's own types is left out, or has one.
    pub(super) fn needs_id(&self) -> bool {
        self.id.is_null() && !self.event_type.as_str().is_some_and(|name| name.starts_with('$'))
    }

    /// Returns when the event entered the original log, if it is an exported call.
    pub(super) fn called_at(&self) -> Option<WallTime> {
        self.event_type.as_str()?.strip_prefix(CALL_REQUESTED)?;
        self.exported_at()?;
        self.time.as_u64().map(WallTime)
    }

    /// Whether `v` and `kind` are those that `--json` puts around an event.
    fn has_json_envelope(&self) -> bool {
        self.kind.as_str() == "\"event\"" && self.v.to::<u32>().is_ok()
    }

    /// Its position, if it is an event as `dacapo events --json` prints it, or as a bus sends it.
    fn exported_at(&self) -> Option<Position> {
        let is_complete =
            [&self.id, &self.source, &self.correlation].iter().all(|it| it.is_string()) && self.time.is_u64();
        let is_exported = self.version.is_some() && (is_complete || self.has_json_envelope());
        if is_exported { self.position.to().ok() } else { None }
    }

    /// Warns if the user has put data into `position`, `kind` or `v`, which only an export may use.
    fn fields_left_out(&self) -> Option<Warning> {
        let is_exported = self.exported_at().is_some();
        let is_printed = is_exported && self.has_json_envelope();
        // Each field comes with whether an export explains it.
        let all = [
            ("`position`", &self.position, is_exported),
            ("`kind`", &self.kind, is_printed),
            ("`v`", &self.v, is_printed),
        ];
        let users_fields = all.iter().filter(|(_, value, is_ours)| !is_ours && value.as_str() != "null");
        let names: Vec<&str> = users_fields.map(|(name, ..)| *name).collect();
        (!names.is_empty()).then(|| Warning {
            about: "fields that are left out",
            sentence: format!(
                "the event is published without {}; put fields of your own into `data`",
                names.join(", ")
            ),
        })
    }

    fn into_event(
        self,
        source: &Source,
        id: impl FnOnce() -> String,
        warnings: &mut Vec<Warning>,
    ) -> Result<NewEvent, String> {
        let is_exported = self.exported_at().is_some();
        let event_type: EventType = parse_field("type", self.event_type)?.ok_or("`type` is missing")?;
        let key: Key = parse_field("key", self.key)?.ok_or("`key` is missing")?;
        let id: EventId = parse_field("id", self.id)?.unwrap_or_else(|| EventId::of(id()));
        let mut event = NewEvent::new(id, event_type, key, self.data).with_expectation(self.expectation);
        event.source = Some(parse_field("source", self.source)?.unwrap_or_else(|| source.clone()));
        event.causation = parse_field("causation", self.causation)?;
        // Without a correlation of its own, the event would get that of whichever line begins its batch.
        let default = event.causation.is_none().then(|| CorrelationId::of(event.id.clone()));
        event.correlation = parse_field("correlation", self.correlation)?.or(default);
        event.attributes = match (text_field("time", self.time)?, self.attributes.get(own_time::ATTRIBUTE)) {
            (Some(time), None) => with_time(&self.attributes, &time, warnings)?,
            // An export keeps its attribute. Its `time` is only the time at which the other bus accepted the event.
            (time, Some(attribute)) if !is_exported => {
                if time.is_some_and(|time| time != attribute) {
                    let sentence =
                        "`time` is left out, since `attributes` has another; put one of them into `data`".to_owned();
                    warnings.push(Warning { about: "lines with two times", sentence });
                }
                with_time(&self.attributes, attribute, warnings)?
            }
            _ => self.attributes,
        };
        // A bus accepts reserved ids and timers from another log only if they are marked as imported.
        if is_exported && (event.id.is_reserved() || timer::is_request(&event.event_type)) {
            event.attributes = event.attributes.with(timer::IMPORTED, "true").map_err(|error| error.to_string())?;
        }
        Ok(event)
    }
}

/// Sets the event's own time. A number whose unit had to be guessed gets a warning.
fn with_time(attributes: &Attributes, written: &str, warnings: &mut Vec<Warning>) -> Result<Attributes, String> {
    let own_time::OwnTime { text, guessed_unit } = own_time::parse(written)?;
    if let Some(unit) = guessed_unit {
        let sentence =
            format!("`time` {written} is read as {unit}, which is {text}; write it as a date to leave no doubt");
        warnings.push(Warning { about: "the unit of `time`", sentence });
    }
    attributes.clone().with(own_time::ATTRIBUTE, &text).map_err(|error| error.to_string())
}

/// Derives the id of a line that has none. The ids within a file ascend, which is fastest for a store to index.
pub(super) fn derive_id(ordinal: u64, source: &Source, line: &str) -> String {
    let digest = Sha256::new().chain_update(source.as_str()).chain_update([0]).chain_update(line).finalize();
    digest[..16].iter().fold(format!("{ordinal:010}-"), |mut id, byte| {
        let _ = write!(id, "{byte:02x}");
        id
    })
}

fn text_field(field: &str, value: Value) -> Result<Option<String>, String> {
    match value {
        Value::Null => Ok(None),
        Value::String(text) => Ok(Some(text)),
        Value::Number(number) if !number.is_f64() => Ok(Some(number.to_string())),
        _ => Err(format!("`{field}` must be a text or a whole number")),
    }
}

fn parse_field<T: TryFrom<String, Error: std::fmt::Display>>(field: &str, value: Value) -> Result<Option<T>, String> {
    text_field(field, value)?.map(T::try_from).transpose().map_err(|error| format!("`{field}`: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(line: &str) -> Result<NewEvent, String> {
        Draft::of_line(line)?.into_event(&Source::of("me"), || "made".to_owned(), &mut Vec::new())
    }

    #[test]
    fn a_line_keeps_its_numbers_and_its_time() {
        let event = event(r#"{"type":"T","key":7,"data":1.10000000000000000001,"time":"1969-07-20T21:17:00+01:00"}"#);
        let event = event.expect("is good");
        assert_eq!((event.key.as_str(), event.data.as_str()), ("7", "1.10000000000000000001"));
        assert_eq!(event.attributes.get("time"), Some("1969-07-20T21:17:00+01:00"));
        assert_eq!(event.correlation, Some(CorrelationId::of("made")));
    }

    #[test]
    fn a_bad_line_is_reported_by_its_cause() {
        for (line, cause) in [
            (r#"{"key":"k"}"#, "`type` is missing"),
            (r#"{"type":"T","key":{}}"#, "`key` must be a text"),
            (r#"{"type":"T","key":"k","amount":1}"#, "unknown field `amount`; put it into `data`"),
            (r#"{"type":"T","key":"k","time":1614556800}"#, "microseconds since 1970"),
            (r#"{"type":"T","key":"k","time":"2021-03-01T12:00:00"}"#, "with its zone"),
            (r#"{"type":"T","key":"k","attributes":{"time":"0001-01-01T00:00:00Z"}}"#, "not in the years"),
            (r#"[{"type":"T","key":"k"}]"#, "a JSON array"),
            ("{", "each line must be one JSON object"),
        ] {
            assert!(event(line).is_err_and(|why| why.contains(cause)), "{line}: {:?}", event(line));
        }
    }

    #[test]
    fn the_id_of_a_line_never_changes() {
        assert_eq!(derive_id(3, &Source::of("publish"), "{}"), "0000000003-5eb8fa83a6a0ea16cf2a63b7f7acfd1a");
    }
}
