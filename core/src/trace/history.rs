//! The Jepsen-style history that test clients print: its entries, and the operations that they make up.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{InProgram, Record, What};
use crate::{names::NodeName, time::Timestamp};

/// The JSON text for a missing value.
pub const NULL: &str = "null";

/// Longer values are truncated for display.
const SHOWN_CHARS_MAX: usize = 60;

/// What an entry says of its operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum EntryType {
    /// It begins.
    Invoke,
    /// It has taken effect.
    Ok,
    /// It has certainly had no effect.
    Fail,
    /// It may have taken effect, or may still do so.
    Info,
}

/// One line of a history. Keys and values are JSON in its shortest form, so equal values are equal texts.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Entry {
    /// Who does it, within its client. A process does one operation at a time.
    pub process: String,
    /// Whether the operation begins, or how it ends.
    #[serde(rename = "type")]
    pub entry_type: EntryType,
    /// What is done, such as `read`.
    pub f: String,
    /// To which key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// With which value, or with which result.
    pub value: String,
    /// Why it did not succeed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl Entry {
    /// An entry without key and error.
    pub fn new(process: String, entry_type: EntryType, f: String, value: String) -> Self {
        Self { process, entry_type, f, key: None, value, error: None }
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let stage = match self.entry_type {
            EntryType::Invoke => "begins",
            EntryType::Ok => "ok",
            EntryType::Fail => "failed",
            EntryType::Info => "unknown",
        };
        write!(f, "{stage}: {}", describe_call(&self.f, self.key.as_deref(), &self.value))?;
        self.error.iter().try_for_each(|error| write!(f, " ({})", told(error)))
    }
}

/// When an entry was printed. Steps are the order of a history, whatever the clients' clocks say.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Moment {
    /// The number of its record.
    pub step: u64,
    /// The run's time.
    pub at: Timestamp,
}

/// An operation of a client, from its first entry to its last.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Operation {
    /// The client's host.
    pub client: NodeName,
    /// The entry with which it began.
    pub invoked: Entry,
    /// When that was.
    pub began: Moment,
    /// The entry with which it ended; none if its client was stopped, or the run is over.
    pub ended: Option<(Entry, Moment)>,
}

impl Operation {
    /// `Ok`, `Fail`, or `Info` if that is not known.
    pub fn outcome(&self) -> EntryType {
        self.ended.as_ref().map_or(EntryType::Info, |(entry, _)| entry.entry_type)
    }

    /// Whether it is this function.
    pub fn is(&self, f: &str) -> bool {
        self.invoked.f == f
    }

    /// The value that it has returned.
    pub fn result(&self) -> &str {
        self.ended.as_ref().map_or(NULL, |(entry, _)| &entry.value)
    }

    /// The value that it was given. A client may know that only in the end, such as an id that a server chooses.
    pub fn argument(&self) -> &str {
        if self.invoked.value == NULL { self.result() } else { &self.invoked.value }
    }

    /// The step at which it has succeeded.
    pub fn succeeded(&self) -> Option<u64> {
        self.ended.as_ref().filter(|(entry, _)| entry.entry_type == EntryType::Ok).map(|(_, moment)| moment.step)
    }

    /// The steps of its entries.
    pub fn steps(&self) -> impl Iterator<Item = u64> {
        [self.began.step].into_iter().chain(self.ended.as_ref().map(|(_, moment)| moment.step))
    }
}

/// `cas [0,3] of "a" → ok`
impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Entry { f: function, key, value, .. } = &self.invoked;
        write!(f, "{} → ", describe_call(function, key.as_deref(), value))?;
        let Some((ended, _)) = &self.ended else { return f.write_str("no answer") };
        // An operation with an argument often only echoes it, or returns nothing. Such a result is not worth showing.
        let is_result_shown = value == NULL || (ended.value != NULL && ended.value != *value);
        match ended.entry_type {
            EntryType::Ok if is_result_shown => f.write_str(&told(&ended.value)),
            EntryType::Ok => f.write_str("ok"),
            EntryType::Fail => f.write_str("failed"),
            EntryType::Invoke | EntryType::Info => f.write_str("unknown"),
        }?;
        ended.error.iter().try_for_each(|error| write!(f, " ({})", told(error)))
    }
}

fn describe_call(f: &str, key: Option<&str>, value: &str) -> String {
    let value = if value == NULL { String::new() } else { format!(" {}", told(value)) };
    format!("{f}{value}{}", key.map_or_default(|key| format!(" of {}", told(key))))
}

/// A value for display, truncated if it is long.
pub fn told(value: &str) -> String {
    match value.char_indices().nth(SHOWN_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &value[..end]),
        None => value.to_owned(),
    }
}

/// The operations of all clients of a run, in the order in which they began.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct History {
    /// The operations.
    pub operations: Vec<Operation>,
    /// The step at which the faults were over.
    pub healed: Option<u64>,
    /// The index of each operation in flight, by client and process.
    open: BTreeMap<(NodeName, String), usize>,
}

impl History {
    /// The history of these records.
    pub fn of(records: &[Record]) -> Self {
        let mut history = Self::default();
        for record in records {
            history.observe(record);
        }
        history
    }

    /// Takes the next record.
    pub fn observe(&mut self, record: &Record) {
        let moment = Moment { step: record.step, at: record.at };
        match &record.what {
            What::Healed { .. } => self.healed = Some(record.step),
            What::Stopped { .. } => self.open.retain(|(client, _), _| *client != record.node),
            What::Program(InProgram::History(entry)) => {
                let process = (record.node.clone(), entry.process.clone());
                if entry.entry_type == EntryType::Invoke {
                    self.open.insert(process, self.operations.len());
                    let (client, invoked) = (record.node.clone(), entry.clone());
                    self.operations.push(Operation { client, invoked, began: moment, ended: None });
                } else if let Some(index) = self.open.remove(&process) {
                    self.operations[index].ended = Some((entry.clone(), moment));
                }
            }
            _ => {}
        }
    }

    /// The operations that have an entry at one of these steps.
    pub fn at<'a>(&'a self, steps: &'a [u64]) -> impl Iterator<Item = &'a Operation> {
        self.operations.iter().filter(|operation| operation.steps().any(|step| steps.contains(&step)))
    }

    /// Its files for `elle-cli`, each as the suffix of its name and its content. One has the whole history. If there are several
    /// keys, another has only the key of the operations at these steps, since the models there know no keys.
    pub fn files(&self, steps: &[u64]) -> Vec<(&'static str, String)> {
        let mut files = Vec::new();
        if !self.operations.is_empty() {
            files.push(("history.json", export(self.operations.iter())));
        }
        if let Some(key) = self.at(steps).next().map(|operation| &operation.invoked.key)
            && self.operations.iter().any(|operation| operation.invoked.key != *key)
        {
            files.push(("history-of-key.json", export(self.operations.iter().filter(|it| it.invoked.key == *key))));
        }
        files
    }
}

/// A JSON array of entries in Jepsen's format: processes are numbers, and a number is not reused after an unknown outcome.
fn export<'a>(operations: impl Iterator<Item = &'a Operation>) -> String {
    let mut numbers = BTreeMap::new();
    let mut count = 0_u64;
    // Each entry as its moment, the number of its process, its operation, its type and its value.
    let mut entries = Vec::new();
    for operation in operations {
        let process = (&operation.client, &operation.invoked.process);
        let number = numbers.remove(&process).unwrap_or_else(|| {
            count += 1;
            count - 1
        });
        if operation.outcome() != EntryType::Info {
            numbers.insert(process, number);
        }
        entries.push((operation.began, number, operation, EntryType::Invoke, operation.invoked.value.as_str()));
        if let Some((ended, moment)) = &operation.ended {
            let value = if ended.value == NULL { &operation.invoked.value } else { &ended.value };
            entries.push((*moment, number, operation, ended.entry_type, value));
        }
    }
    entries.sort_by_key(|(moment, ..)| *moment);
    let lines = entries.into_iter().enumerate().map(|(index, (moment, process, operation, entry_type, value))| {
        let entry = json!({
            "index": index, "time": moment.at.0.saturating_mul(1_000), "process": process, "client": operation.client,
            "type": entry_type, "f": operation.invoked.f,
        });
        // Key and value are JSON already. Parsing them would round large numbers.
        let key = operation.invoked.key.as_ref().map_or_default(|key| format!(r#","key":{key}"#));
        format!(r#"{}{key},"value":{value}}}"#, entry.to_string().trim_end_matches('}'))
    });
    format!("[\n{}\n]\n", lines.collect::<Vec<_>>().join(",\n"))
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn a_stopped_clients_operation_is_unknown_and_its_next_one_is_another_process() {
        let entry = |entry_type, f: &str, value: &str| {
            What::Program(InProgram::History(Entry::new("0".to_owned(), entry_type, f.to_owned(), value.to_owned())))
        };
        let whats = [
            entry(EntryType::Invoke, "write", "3"),
            What::Stopped { reason: "killed".to_owned() },
            entry(EntryType::Invoke, "read", NULL),
            entry(EntryType::Ok, "read", "3"),
        ];
        let record = |(step, what)| Record { step, at: Timestamp(step), node: NodeName::of("client-0"), what };
        let history = History::of(&(1..).zip(whats).map(record).collect::<Vec<_>>());
        let lines: Vec<String> = history.operations.iter().map(ToString::to_string).collect();
        assert_eq!(lines, ["write 3 → no answer", "read → 3"]);
        let [("history.json", text)] = &history.files(&[3])[..] else { panic!("there is one key") };
        let saved: Vec<Value> = serde_json::from_str(text).unwrap();
        let saved: Vec<String> =
            saved.iter().map(|it| format!("{} {} {}", it["process"], it["type"], it["value"])).collect();
        assert_eq!(saved, ["0 \"invoke\" 3", "1 \"invoke\" null", "1 \"ok\" 3"]);
    }
}
