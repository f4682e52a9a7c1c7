//! Describes the system events that an operator should know of, as lines for the logs of the bus and of services.

use serde_json::Value;

use crate::{
    bus::PROBED_BY,
    call::Hold,
    event::Event,
    pause::{PAUSED, PausedBy, RESUMED},
};

/// A system event in words.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Notice {
    /// What happened, and what to do.
    pub sentence: String,
    /// Whether events wait until somebody acts.
    pub needs_action: bool,
}

/// Returns advice for a courier that is paused because its log may have been restored.
pub(crate) fn restore_advice(courier: &str) -> String {
    format!(
        "After a restore, a resume sends calls twice: follow \"Maintenance, or a restore of data\" in docs/reference/restores.md. \
         After maintenance such as pg_repack, run `dacapo pause --resume {}`",
        quoted(courier)
    )
}

/// Returns advice for a service whose work for old events is held.
pub fn hold_advice(hold: Hold, service: &str) -> String {
    let [skip, retry] = ["skip", "retry"].map(|verb| format!("`dacapo {verb} {} --old-events`", quoted(service)));
    match hold {
        Hold::Repeat => {
            format!("If that was this service under another name, run {skip}. If not, {retry} does the work")
        }
        Hold::OldCall => {
            format!("No service is known to have made these calls. {retry} makes them, and {skip} leaves them out")
        }
    }
}

impl Notice {
    /// The types of the events that have a notice.
    pub const TYPES: &[&str] = &["$Parked", PAUSED, RESUMED, "$Retried", "$Skipped", "$TypeNotTaken", "$TypesChanged"];

    /// The notice of an event, if it has one.
    pub fn of(event: &Event) -> Option<Self> {
        let event_type = event.event_type.as_str();
        if !event.event_type.is_reserved() || !Self::TYPES.contains(&event_type) {
            return None;
        }
        let data: Value = event.data.to().ok()?;
        let field = |name: &str| one_line(&data[name]);
        let (service, key) = (field("service"), field("key"));
        let lane = format!("{} {}", quoted(&service), quoted(&key));
        let id = event.causation.as_ref().map_or("", |id| id.as_str());
        let hold = Hold::of(&field("reason")).filter(|_| event_type == "$Parked").map(|it| hold_advice(it, &service));
        let sentence = match event_type {
            "$Parked" if hold.is_some() => format!(
                "the key {key} of {service} is parked at event {id}, since {}. {}",
                field("reason"),
                hold.unwrap_or_default()
            ),
            "$Parked" if data["probed"] == true => format!(
                "the key {key} of {service} is parked at event {id}, after {} failures: {}; its later events wait; the bus \
                 tries it again by itself, and `dacapo skip {lane}` passes the event over",
                field("failures"),
                field("reason")
            ),
            "$Parked" => format!(
                "the key {key} of {service} is parked at event {id}, after {} failures: {}; its later events wait; fix the \
                 cause and run `dacapo retry {lane}`, or pass the event over with `dacapo skip {lane}`",
                field("failures"),
                field("reason")
            ),
            PAUSED if PausedBy::read(&event.data) == PausedBy::PossibleRestore => format!(
                "the calls of {service} are paused, since the log's rows were inserted anew while no bus ran. {}",
                restore_advice(&service)
            ),
            PAUSED => format!(
                "an operator has paused {service}, so it gets no events until `dacapo pause --resume {}`",
                quoted(&service)
            ),
            RESUMED => format!("an operator has resumed {service}"),
            "$Retried" if data["by"] == PROBED_BY => format!("the parked key {key} of {service} works again"),
            "$Retried" => format!("the key {key} of {service} is delivered again"),
            "$Skipped" if data["no_response_because"].is_string() => format!(
                "the call {id} of {service} is given up, and {key} gets no response: {}",
                field("no_response_because")
            ),
            "$Skipped" => format!("event {id} is skipped, and the key {key} of {service} goes on"),
            "$TypeNotTaken" => format!(
                "no instance of {service} takes {0}, so keys with such an event wait, such as {key}; start a release that \
                 takes it, or run `dacapo types {service} --give-up {0}`",
                field("type")
            ),
            // Only `$TypesChanged` is left. It comes from a move, from an instance (then it has `added`), or from an administrator.
            _ if data["by"] == crate::streams::MOVED_BY => {
                format!("{service} has moved to {}; what it has done is not delivered again", field("from_beginning"))
            }
            _ if data["added"].is_array() => format!(
                "{service} also takes {} from now on, because {} does; to handle earlier events too, run `dacapo types \
                 {service} --from-beginning TYPE`",
                field("added"),
                field("instance")
            ),
            _ => format!("an administrator has changed the types of {service}; it takes: {}", field("types")),
        };
        Some(Self { sentence, needs_action: matches!(event_type, "$Parked" | PAUSED | "$TypeNotTaken") })
    }
}

/// Formats a value as one line. Control characters are replaced, since the reason of a failure comes from a client.
fn one_line(value: &Value) -> String {
    match value {
        Value::String(text) => text.replace(char::is_control, " "),
        Value::Array(items) => items.iter().map(one_line).collect::<Vec<_>>().join(", "),
        other => other.to_string(),
    }
}

/// Quotes `name` as one word for a shell, because people paste the commands, and publishers choose the keys.
fn quoted(name: &str) -> String {
    let is_plain = name.chars().all(|it| it.is_alphanumeric() || "-_./:@".contains(it));
    if is_plain { name.to_owned() } else { format!("'{}'", name.replace('\'', r"'\''")) }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_key_in_a_command_is_one_word() {
        assert_eq!(["acc-3", "ada's cart"].map(super::quoted), ["acc-3", r"'ada'\''s cart'"]);
    }
}
