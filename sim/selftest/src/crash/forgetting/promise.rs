//! Checks that forgetting keeps its promise, by searching frames and files for the forgotten values.
//!
//! Each event has a unique personal name. A forgotten name must not be sent after the bus has confirmed the forgetting, and must
//! be in no file of the store once cleaning is reported as done. Every other name must stay, and so must the hash chain.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_backends::sqlite::{ChainHead, chained};
use dacapo_core::{Event, Position, store::Commit};
use dacapo_engines::disk::follower::FILE;
use serde_json::Value;

/// The personal name for this number. Events repeat it many times to fill pages.
pub(super) fn name(number: u64) -> String {
    format!("<Name {number:04}>")
}

/// The numbers of the names in these bytes.
pub(super) fn names_in(bytes: &[u8]) -> BTreeSet<u64> {
    let rests = bytes.split(|byte| *byte == b'<').filter_map(|rest| rest.strip_prefix(b"Name "));
    rests.filter_map(|rest| str::from_utf8(rest.get(..4)?).ok()?.parse().ok()).collect()
}

/// What the store must and must not hold, given the durable commits.
#[derive(Default)]
pub(super) struct Promise {
    /// The names that must be stored, by their numbers, each with its person.
    kept: BTreeMap<u64, String>,
    /// The forgotten names, each with the position from which on it is forgotten.
    gone: BTreeMap<u64, Position>,
    /// The forgotten names that were reported as cleaned, so that no file may hold them.
    cleaned: BTreeSet<u64>,
    /// The persons who are forgotten. *Lifting* takes a person off this list, so that new values are stored again.
    pub(super) forgotten: BTreeSet<String>,
    /// The forgettings up to this position were confirmed, or belong to an earlier bus.
    pub(super) answered: Position,
    pub(super) end: Position,
    hash: [u8; 32],
}

impl Promise {
    pub(super) fn apply(&mut self, commit: &Commit) {
        for event in &commit.events {
            self.end = event.position;
            self.hash = chained(&self.hash, event);
            let data: Value = event.data.to().unwrap_or_default();
            if let Some(person) = data["forgotten"][0].as_str() {
                self.forgotten.insert(person.to_owned());
                let theirs = self.kept.iter().filter(|(_, whose)| *whose == person);
                self.gone.extend(theirs.map(|(number, _)| (*number, event.position)));
                self.kept.retain(|_, whose| whose != person);
            } else if let Some(person) = data["lifted"][0].as_str() {
                self.forgotten.remove(person);
            } else if let Some(number) = data["number"].as_u64() {
                if self.forgotten.contains(event.key.as_str()) {
                    // The bus strips the name before it stores the event, so the name counts as forgotten from the beginning.
                    self.gone.insert(number, Position::ZERO);
                } else {
                    self.kept.insert(number, event.key.to_string());
                }
            }
        }
    }

    pub(super) fn head(&self) -> ChainHead {
        ChainHead { position: self.end, hash: self.hash }
    }

    pub(super) fn mark_cleaned(&mut self) {
        self.cleaned.extend(self.gone.keys());
    }

    pub(super) fn check_sent(&self, text: &str) -> Result<(), String> {
        check_absent(text.as_bytes(), "a frame", |number| self.gone.get(number).is_some_and(|at| *at <= self.answered))
    }

    pub(super) fn check_file(&self, file: &str, bytes: &[u8]) -> Result<(), String> {
        check_absent(bytes, file, |number| self.cleaned.contains(number))
    }

    pub(super) fn check_backup(&self, backup: &[u8], values: &[u8]) -> Result<(), String> {
        check_absent(backup, "a new backup", |_| true)?;
        check_absent(values, "the values of a new backup", |number| self.gone.contains_key(number))
    }

    /// Only `.personal` files may ever hold a name. A current backup has all names that are kept, and lists the forgotten persons.
    pub(super) fn check_follower(&self, files: &BTreeMap<String, Vec<u8>>, is_current: bool) -> Result<(), String> {
        for (file, bytes) in files {
            check_absent(bytes, file, |number| {
                !file.contains(".personal") || (is_current && self.gone.contains_key(number))
            })?;
        }
        if !is_current {
            return Ok(());
        }
        let beside = |ending: &str| files.get(&format!("{FILE}{ending}")).map_or(&[][..], Vec::as_slice);
        let (values, list) = (names_in(beside(".personal")), String::from_utf8_lossy(beside(".forgotten")));
        if let Some(number) = self.kept.keys().find(|number| !values.contains(number)) {
            return Err(format!("{} is missing from the following backup", name(*number)));
        }
        match self.forgotten.iter().find(|person| !list.contains(*person)) {
            Some(person) => Err(format!("{person} is not in the list of the following backup")),
            None => Ok(()),
        }
    }

    /// Checks a stored event. It has its name if that is kept, and the placeholder if that is forgotten. Others hold no name.
    pub(super) fn check_read(&self, event: &Event) -> Result<(), String> {
        let data: Value = event.data.to().unwrap_or_default();
        let is_right = match (data["number"].as_u64(), event.attributes.get("forgotten")) {
            (Some(number), None) => self.kept.contains_key(&number) && event.data.as_str().contains(&name(number)),
            (Some(number), Some(fields)) => {
                self.gone.contains_key(&number) && fields == "name" && data["name"] == "(forgotten)"
            }
            (None, _) => names_in(event.data.as_str().as_bytes()).is_empty(),
        };
        is_right
            .then_some(())
            .ok_or_else(|| format!("{} at {} reads {:.60}", event.event_type, event.position, data.to_string()))
    }
}

fn check_absent(bytes: &[u8], place: &str, is_bad: impl Fn(&u64) -> bool) -> Result<(), String> {
    names_in(bytes).into_iter().find(is_bad).map_or(Ok(()), |number| Err(format!("{} is in {place}", name(number))))
}
