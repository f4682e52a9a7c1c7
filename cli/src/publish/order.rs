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
    /// The remaining fields track an export: its last position, whether it skips any, and its types with events or declarations.
    position: Position,
    has_gap: bool,
    published: BTreeSet<EventType>,
    declared: BTreeSet<EventType>,
}

impl OrderChecker {
    /// Checks the next line, and adds to its warnings.
    pub(super) fn check(&mut self, line: &mut Line) {
        let mut warn = |about, sentence| line.warnings.push(Warning { about, sentence });
        if let Some(position) = line.exported_at {
            self.has_gap |= position.0.checked_sub(1) != Some(self.position.0);
            self.position = position;
        }
        match &line.content {
            Content::Event(event) => {
                let (key, event_type) = (&event.key, &event.event_type);
                if let Some(version) = line.version
                    && (self.last_versions.len() < REMEMBERED_MAX || self.last_versions.contains_key(key))
                    && let Some(before) = self.last_versions.insert(key.clone(), version).filter(|it| *it >= version)
                {
                    let sentence = format!(
                        "version {version} of {key} comes after version {before}, and the log keeps the order of the \
                         lines; sort them, and publish them to a new log"
                    );
                    warn("versions out of order", sentence);
                }
                let has_room = line.exported_at.is_some() && self.published.len() < REMEMBERED_MAX;
                if has_room && self.published.insert(event_type.clone()) && self.has_gap && self.declared.is_empty() {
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
