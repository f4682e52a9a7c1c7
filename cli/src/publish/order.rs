//! Warns of what only the sequence of lines shows: versions out of order, and declarations of personal fields that come
//! late or may be missing.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{EventType, Key, Position, Version, personal::Change};

use super::{
    draft::{Content, Line},
    warnings::Warning,
};

/// At most this many keys and types are remembered. The versions of further keys are still compared with their receipts.
const REMEMBERED_MAX: usize = 1_000_000;

#[derive(Default)]
pub(super) struct OrderChecker {
    last_versions: BTreeMap<Key, Version>,
    /// The position of the last exported line.
    position: Position,
    /// Whether the export skips positions, so that it may lack declarations.
    has_gap: bool,
    /// The types of the exported events so far.
    published: BTreeSet<EventType>,
    /// The types whose personal fields the export has declared so far.
    declared: BTreeSet<EventType>,
}

impl OrderChecker {
    /// Checks the next line, and adds to its warnings.
    pub(super) fn check(&mut self, line: &mut Line) {
        let mut warn = |about, sentence| line.warnings.push(Warning { about, sentence });
        if let Some(position) = line.exported_at {
            let is_next = position.0.checked_sub(1) == Some(self.position.0);
            self.has_gap |= !is_next;
            self.position = position;
        }
        match &line.content {
            Content::Event(event) => {
                let (key, event_type) = (&event.key, &event.event_type);
                let can_remember_key =
                    self.last_versions.len() < REMEMBERED_MAX || self.last_versions.contains_key(key);
                if can_remember_key
                    && let Some(version) = line.version
                    && let Some(before) = self.last_versions.insert(key.clone(), version)
                    && before >= version
                {
                    let sentence = format!(
                        "version {version} of {key} comes after version {before}, and the log keeps the order of the \
                         lines; sort them, and publish them to a new log"
                    );
                    warn("versions out of order", sentence);
                }
                let should_remember_type = line.exported_at.is_some() && self.published.len() < REMEMBERED_MAX;
                let is_first_of_type = should_remember_type && self.published.insert(event_type.clone());
                let may_lack_declarations = self.has_gap && self.declared.is_empty();
                if is_first_of_type && may_lack_declarations {
                    let sentence = format!(
                        "this is part of a log, without declarations; if {event_type} has personal fields that this log \
                         has not declared (`dacapo personal`), they stay in clear"
                    );
                    warn("types that may have personal fields", sentence);
                }
            }
            Content::Personal(Change::Declared(rule)) => {
                if self.declared.insert(rule.event_type.clone()) && self.published.contains(&rule.event_type) {
                    let sentence = format!(
                        "events of {} come before this declaration; unless this log had it already, they stay in clear \
                         until `dacapo fork --personal`",
                        rule.event_type
                    );
                    warn("late declarations", sentence);
                }
            }
            Content::Personal(_) | Content::Reserved => {}
        }
    }
}
