//! The story of a key: what it held, which instance decided what on which version, and which version each demanded.

use dacapo_core::{Event, Key, Version, timer, trace::What};
use dacapo_picture::{run::Knew, words::span};

use super::{Past, calls, writes::SendRecord};

/// At most this many events of a key are described one by one: the last ones before the violation.
const EVENTS_MAX: usize = 4;

/// Two decisions on one key, of which the later did not know the earlier, and did not demand its version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Race {
    /// The key.
    pub key: Key,
    /// The version on which the later one was decided.
    pub version: Version,
    /// What the key held at that version, in the words of the scenario.
    pub before: Option<String>,
    /// In the order of the log.
    pub decisions: [Decision; 2],
    /// What went wrong, in a sentence.
    pub why: String,
}

/// An event, as the decision of an instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decision {
    /// The instance.
    pub by: String,
    /// The event in words.
    pub what: String,
    /// What the key held after it, in the words of the scenario.
    pub after: Option<String>,
}

/// The events of the key that a violation is about, up to the one that violates.
pub(super) struct History<'a> {
    past: &'a Past<'a>,
    key: Key,
    /// Never empty.
    events: Vec<&'a Event>,
}

impl<'a> History<'a> {
    /// Takes the key that the message names as `key@version`, or else the first that it names, or else one of the commit.
    pub(super) fn of(past: &'a Past<'a>) -> Option<Self> {
        let log = || past.writes.log.values().copied();
        let named = log().rev().find(|event| past.names(&format!("{}@{}", event.key, event.version)));
        // A message begins with its subject, and may go on to list other keys.
        let first_named = || log().filter_map(|event| Some((past.offset_of(event.key.as_str())?, &event.key))).min();
        let key = named.map(|event| &event.key).or_else(|| first_named().map(|(_, key)| key)).cloned();
        let key = key.or_else(|| {
            let is_commit = matches!(past.at(past.violation.step)?.what, What::CommitDurable { .. });
            let steps = [&past.violation.steps[..], &[past.violation.step]].concat();
            Knew::keys_of(past.records, &steps).into_iter().next().filter(|_| is_commit)
        })?;
        let is_in = |event: &&Event| event.key == key && named.is_none_or(|last| event.version <= last.version);
        let events: Vec<&Event> = log().filter(is_in).collect();
        (!events.is_empty()).then_some(Self { past, key, events })
    }

    /// The events of a key up to this one.
    pub(super) fn until(past: &'a Past<'a>, last: &Event) -> Option<Self> {
        let log = past.writes.log.range(..=last.position).map(|(_, event)| *event);
        let events: Vec<&Event> = log.filter(|event| event.key == last.key).collect();
        (!events.is_empty()).then(|| Self { past, key: last.key.clone(), events })
    }

    pub(super) const fn key(&self) -> &Key {
        &self.key
    }

    /// The event at whose commit the violation was seen.
    pub(super) fn violating(&self) -> Option<&'a Event> {
        let What::CommitDurable { commit } = &self.past.at(self.past.violation.step)?.what else { return None };
        let last = self.events.iter().copied().rfind(|event| !timer::is_request(&event.event_type))?;
        commit.events.iter().any(|event| event.id == last.id).then_some(last)
    }

    /// Whether the last event was decided without knowing an earlier one. A call's outcome demands no version, and never races.
    pub(super) fn is_race(&self) -> bool {
        self.find_missed().is_some() && self.events.last().is_some_and(|last| calls::call_of(self.past, last).is_none())
    }

    /// Whether the violating event is the later decision of such a race.
    pub(super) fn is_violating_race(&self) -> bool {
        self.violating().is_some() && self.is_race()
    }

    /// Whether a route has written the event that violates, and has demanded no version.
    pub(super) fn is_unchecked_decision(&self) -> bool {
        let sending = self.violating().filter(|it| it.causation.is_none()).and_then(|it| self.past.writes.sending(it));
        sending.is_some_and(|sending| sending.demanded.is_none())
    }

    /// The events that its sentences name.
    pub(super) fn shown(&self) -> Vec<&'a Event> {
        let first = self.find_missed().map_or(0, |(first, ..)| first);
        self.events[first.max(self.events.len().saturating_sub(EVENTS_MAX))..].to_vec()
    }

    pub(super) fn sentences(&self) -> Vec<String> {
        let (key, shown, race) = (&self.key, self.shown(), self.race());
        let first = self.events.len() - shown.len();
        let mut sentences = Vec::new();
        if first > 0 {
            let version = self.events[first - 1].version;
            sentences.push(match self.state(first) {
                Some(state) => format!("{state} (version {version} of {key})."),
                None => format!("{key} was at version {version}, after {}.", self.describe(first - 1)),
            });
        }
        if let (Some(Race { decisions: [one, other], .. }), Some((_, earlier, later))) = (&race, self.find_missed())
            && shown.len() == 2
        {
            let when = match earlier.at.0.abs_diff(later.at.0) {
                0..1_000 => "At the same moment".to_owned(),
                us => format!("Within {}", span(us)),
            };
            sentences.push(format!("{when}: {}, and {}.", one.what, other.what));
        } else {
            sentences.extend((first..self.events.len()).map(|index| self.describe_write(index)));
        }
        sentences.extend(race.map(|race| race.why));
        sentences.extend(self.state(self.events.len()).map(|state| format!("Then {state}.")));
        sentences
    }

    pub(super) fn race(&self) -> Option<Race> {
        let (first, earlier, later) = self.find_missed()?;
        let (version, one, other) = (later.base_version()?, earlier.node, later.node);
        let is_same = earlier.base_version() == Some(version);
        let who = match (is_same, one == other) {
            (true, false) => format!("Two instances, {one} and {other}, decided on the same state (version {version})"),
            (true, true) => format!("{one} decided twice on the same state (version {version})"),
            (false, _) => format!("{other} decided on version {version}, without what came after it"),
        };
        let how = match (later.given_up, earlier.demanded) {
            (Some(_), _) => {
                format!(
                    "{other} demanded that the key was still at that version, but then sent the same again without that demand"
                )
            }
            _ if !is_same => "it did not demand that the key was still at that version".to_owned(),
            (None, None) => "neither decision demanded that the key was still at that version".to_owned(),
            (None, Some(_)) => "only the first decision demanded that the key was still at that version".to_owned(),
        };
        let decisions = [(first, one), (self.events.len() - 1, other)].map(|(index, by)| Decision {
            by: by.to_string(),
            what: self.describe(index),
            after: self.state(index + 1),
        });
        Some(Race {
            key: self.key.clone(),
            version,
            before: self.state(first),
            decisions,
            why: format!("{who}; {how}."),
        })
    }

    /// If the last event was decided without knowing an earlier one: (index of the first such event, its send, the last's send).
    fn find_missed(&self) -> Option<(usize, SendRecord<'a>, SendRecord<'a>)> {
        let later = self.past.writes.sending(self.events.last()?).filter(|later| later.demanded.is_none())?;
        let known = later.base_version()?;
        // Requests for timers are folded into no state, so a decision cannot miss them.
        let is_missed =
            |event: &Event| event.version > known && !later.holds(event) && !timer::is_request(&event.event_type);
        let first = self.events.iter().position(|event| is_missed(event))?;
        Some((first, self.past.writes.sending(self.events[first])?, later))
    }

    /// Describes an event, with its writer and the version that was demanded.
    fn describe_write(&self, index: usize) -> String {
        let what = self.describe(index);
        match self.past.writes.sending(self.events[index]) {
            None => format!("{what}."),
            Some(sending) if index > 0 && sending.holds(self.events[index - 1]) => {
                format!("{what}, in the same write.")
            }
            Some(SendRecord { node, demanded: Some(version), .. }) => {
                format!("{what} ({node} demanded version {version}).")
            }
            Some(SendRecord { node, known: Some(version), .. }) => {
                format!("{what} ({node} knew version {version}, and demanded none).")
            }
            Some(SendRecord { node, .. }) => {
                format!("{what} ({node} knew no event of this key, and demanded no version).")
            }
        }
    }

    fn describe(&self, index: usize) -> String {
        self.past.writes.words(self.past.scenario, self.events[index])
    }

    /// What the key held after this many events.
    fn state(&self, events: usize) -> Option<String> {
        self.past.scenario.state_words(&self.key, &self.events[..events])
    }
}
