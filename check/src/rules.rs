//! The rules that a log is judged by: its declarations, and the acceptances that excuse old violations and stuck ids.
//!
//! An acceptance has a position and a time, and covers only what lies before both. So it hides nothing new after a restore,
//! which uses positions again, or in a shorter log. A comment that only resembles one accepts nothing, and gets a warning.

use dacapo_core::{Event, Position, WallTime, calendar, digest::digest_of};
use dacapo_service::invariants::{Declaration, Declarations, Entry, Fields, Reading};
use serde::Deserialize;
use serde_json::json;

use crate::cache::Head;

/// The prefix of a Lua comment that is an acceptance. Campaigns ignore such comments.
const PREFIX: &str = "-- accept-old:";

#[doc(hidden)]
#[derive(Debug)]
pub struct Rules {
    /// The file, as messages name it.
    pub name: String,
    pub declarations: Declarations,
    /// A digest of the rules. A cache with a different digest is dropped.
    pub digest: u64,
    /// The invariants that only a simulation can judge.
    pub not_run: Vec<String>,
    /// The invariants that need not judge, and the paths of fields that are absent on purpose. A trailing `*` matches any suffix.
    pub untested: Vec<String>,
    accepted: Vec<Acceptance>,
    /// The source lines of the acceptances.
    pub(crate) acceptances: String,
    /// A warning for each comment that resembles an acceptance.
    pub(crate) malformed_acceptances: Vec<String>,
    /// The concatenated source of all scripts.
    pub(crate) text: String,
}

/// Accepts the violations and stuck ids of one declaration up to a position and a time.
#[derive(Debug)]
struct Acceptance {
    declaration: usize,
    position: Position,
    time: WallTime,
    reason: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AcceptanceJson {
    invariant: String,
    position: Position,
    time: String,
    reason: String,
}

impl Rules {
    pub fn new(name: &str, declarations: Declarations) -> Self {
        Self {
            name: name.to_owned(),
            declarations,
            digest: 0,
            text: String::new(),
            accepted: Vec::new(),
            acceptances: String::new(),
            malformed_acceptances: Vec::new(),
            not_run: Vec::new(),
            untested: Vec::new(),
        }
    }

    /// Rebuilds the rules from a cache's head, without their functions.
    pub(crate) fn from_head(name: &str, head: &Head) -> Result<Self, String> {
        let declarations = head.outlines.iter().cloned().fold(Declarations::default(), Declarations::and);
        let mut rules = Self { digest: head.rules, ..Self::new(name, declarations) };
        rules.add_acceptances(name, &head.acceptances).map(|()| rules)
    }

    pub fn list(&self) -> &[Declaration] {
        self.declarations.list()
    }

    pub fn has_workflows(&self) -> bool {
        self.list().iter().any(|declaration| declaration.steps().is_some())
    }

    /// Adds a script to the digest, and reads the acceptances in its comments.
    pub fn add_source(&mut self, file: &str, text: &str) -> Result<(), String> {
        self.digest = digest_of(self.digest, text);
        self.text.push_str(text);
        self.add_acceptances(file, text)
    }

    pub(crate) fn add_acceptances(&mut self, file: &str, text: &str) -> Result<(), String> {
        for (number, line) in (1..).zip(text.lines().flat_map(|line| line.split('\r'))) {
            if let Some(json) = line.trim().strip_prefix(PREFIX) {
                let accepted = self.parse(json).map_err(|why| format!("{file}:{number}: cannot accept this: {why}"))?;
                self.accepted.push(accepted);
                self.acceptances.extend([line, "\n"]);
            } else if resembles_acceptance(line) {
                self.malformed_acceptances
                    .push(format!("{file}:{number} accepts nothing; begin the line with `{PREFIX}`"));
            }
        }
        Ok(())
    }

    pub(crate) fn is_untested(&self, path: &str) -> bool {
        self.untested.iter().any(|it| it.strip_suffix('*').map_or(it == path, |prefix| path.starts_with(prefix)))
    }

    fn parse(&self, json: &str) -> Result<Acceptance, String> {
        let AcceptanceJson { invariant, position, time, reason } =
            serde_json::from_str(json).map_err(|error| format!("{error}; copy the line that `dacapo check` prints"))?;
        let Some(declaration) = self.list().iter().position(|it| it.name == invariant) else {
            return Err(format!(
                "no workflow or invariant is named {invariant:?}; correct the name, or delete the line"
            ));
        };
        let parsed = calendar::parse(&time).ok_or(format!("{time:?} is no time; write it as 2027-03-01T12:00:00Z"))?;
        if reason.trim().is_empty() {
            return Err("its reason is empty; say why these ids may stay as they are".to_owned());
        }
        Ok(Acceptance { declaration, position, time: parsed.time, reason })
    }

    /// The fields that the functions have read. Other field names are left out, since data may have personal values as names.
    pub(crate) fn reading(&self) -> Reading {
        let mut reading = self.declarations.reading(&[]);
        for Fields { missed, present, .. } in reading.fields.values_mut().flat_map(|groups| groups.values_mut()) {
            present.retain(|path| {
                // A field stays if the scripts spell out its path, or if it is the hint for a field that was missed.
                let is_named = path.split(['.', '[', ']']).skip(1).all(|name| self.text.contains(name));
                is_named || missed.iter().any(|wrong| !Reading::hint(wrong, &[path.clone()].into()).is_empty())
            });
        }
        reading
    }

    pub(crate) fn accepts_violation(&self, declaration: usize, event: &Event) -> bool {
        self.accepted_of(declaration).any(|it| event.position <= it.position && event.time <= it.time)
    }

    /// Whether the id was stuck already when it was accepted, and has had no event since.
    pub(crate) fn accepts_stuck(&self, declaration: usize, entry: &Entry) -> bool {
        let Some(unsatisfied) = &entry.unsatisfied else { return false };
        let within = self.list()[declaration].within;
        self.accepted_of(declaration).any(|it| entry.position <= it.position && unsatisfied.is_overdue(within, it.time))
    }

    pub fn reasons(&self, declaration: usize) -> Vec<String> {
        self.accepted_of(declaration).map(|it| it.reason.clone()).collect()
    }

    fn accepted_of(&self, declaration: usize) -> impl Iterator<Item = &Acceptance> {
        self.accepted.iter().filter(move |it| it.declaration == declaration)
    }
}

/// Whether a line looks like an acceptance. One that is commented out a second time (`-- --`) is disabled on purpose.
fn resembles_acceptance(line: &str) -> bool {
    let Some((before, json)) = line.rsplit_once('{') else { return false };
    let letters: String = before.to_lowercase().matches(char::is_alphabetic).collect();
    let has_its_fields = json.contains(r#""invariant""#) && json.contains(r#""position""#);
    (has_its_fields || letters.ends_with("acceptold")) && !before.contains("-- --")
}

/// Formats the comment that accepts everything that is wrong so far. Its reason is empty.
pub(crate) fn acceptance_line(name: &str, position: Position, time: WallTime) -> String {
    let (name, time) = (json!(name), calendar::rfc3339_micros(time));
    format!(r#"{PREFIX} {{"invariant": {name}, "position": {position}, "time": "{time}", "reason": ""}}"#)
}
