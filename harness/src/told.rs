//! What led to a violation, in sentences: who decided on which version, what was demanded and what was not, which
//! messages were lost, which faults were on. The scenario lends its words for events and states.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{
    Event, EventId, Expectation, Guard, Key, NewEvent, NodeName, Version,
    trace::{Frame, Record, What},
    wire::ToBus,
};
use dacapo_picture::run::{Fate, Knew, messages};
use dacapo_properties::{Scenario, Violation};

use crate::{narrate, plan::Plan};

/// Events of a key that are told one by one, the last ones before the violation.
const EVENTS_MAX: usize = 5;
/// With more faults than this, few of them have to do with it.
const FAULTS_MAX: usize = 4;
/// Lost messages that are told.
const LOST_MAX: usize = 2;

/// Where an event comes from.
#[derive(Debug, Clone)]
struct Origin {
    /// Who sent it.
    node: NodeName,
    /// The version of each key that it demanded to be the latest.
    demanded: BTreeMap<Key, Version>,
    /// The version of its key that the sender knew.
    known: Option<Version>,
}

/// An event of the key that a violation is about.
struct Write {
    event: Arc<Event>,
    /// What was produced with it.
    together: Vec<Arc<Event>>,
    origin: Option<Origin>,
}

impl Write {
    /// The version on which it was decided.
    fn ground(&self) -> Option<Version> {
        let origin = self.origin.as_ref()?;
        origin.demanded.get(&self.event.key).copied().or(origin.known)
    }

    fn is_demanded(&self) -> bool {
        self.origin.as_ref().is_some_and(|origin| origin.demanded.contains_key(&self.event.key))
    }

    /// Something else had been written since, and nobody asked.
    fn is_stale(&self) -> bool {
        !self.is_demanded() && self.ground().is_some_and(|ground| ground.0 + 1 < self.event.version.0)
    }

    fn by(&self) -> String {
        self.origin.as_ref().map_or_else(|| "somebody".to_owned(), |origin| origin.node.to_string())
    }
}

/// Tells it; nothing if there is nothing to say beyond the violation's own message.
pub fn told(scenario: &dyn Scenario, plan: &Plan, records: &[Record], violation: &Violation) -> Vec<String> {
    let end = if violation.step == 0 { u64::MAX } else { violation.step };
    let records = &records[..records.partition_point(|record| record.step <= end)];
    let mut steps = violation.steps.clone();
    steps.extend(Some(violation.step).filter(|step| *step > 0));
    let keys = Knew::keys_of(records, &steps);
    let named = keys.iter().find(|key| violation.message.contains(key.as_str()));
    let mut sentences = Vec::new();
    let mut subjects = BTreeSet::new();
    if let Some(key) = named.or(keys.first()) {
        let writes = writes(records, key);
        subjects.extend(writes.iter().flat_map(|write| {
            let cause = write.event.causation.clone();
            [Some(write.event.id.clone()), cause].into_iter().flatten()
        }));
        of_key(scenario, key, &writes, &mut sentences);
    }
    lost(records, &subjects, &mut sentences);
    faults(plan, records, &mut sentences);
    sentences
}

/// The events of a key, oldest first, with where they come from.
fn writes(records: &[Record], key: &Key) -> Vec<Write> {
    let mut known: BTreeMap<&NodeName, Version> = BTreeMap::new();
    let mut origins: BTreeMap<&EventId, Origin> = BTreeMap::new();
    let mut writes = Vec::new();
    for record in records {
        match &record.what {
            What::Applied { key: own, version, .. } if own == key => drop(known.insert(&record.node, *version)),
            What::Forgotten { key: own, .. } if own.as_ref().is_none_or(|own| own == key) => {
                known.remove(&record.node);
            }
            What::Started { .. } | What::Stopped { .. } => drop(known.remove(&record.node)),
            What::FrameSent { frame: Frame::ToBus(frame), .. } => {
                let (events, guards): (&[NewEvent], &[Guard]) = match &**frame {
                    ToBus::Complete(complete) => (&complete.events, &complete.guards),
                    ToBus::Publish(publish) => (&publish.events, &publish.guards),
                    _ => continue,
                };
                let mut demanded: BTreeMap<Key, Version> =
                    guards.iter().map(|guard| (guard.key.clone(), guard.version)).collect();
                for event in events {
                    if let Expectation::Version(version) = event.expectation {
                        // Later events of a batch expect the earlier ones.
                        demanded.entry(event.key.clone()).or_insert(version);
                    }
                }
                let known = known.get(&record.node).copied();
                let origin = Origin { node: record.node.clone(), demanded, known };
                origins.extend(events.iter().map(|event| (&event.id, origin.clone())));
            }
            What::CommitDurable { commit } => {
                for event in commit.events.iter().filter(|event| event.key == *key) {
                    let together = commit.events.iter().filter(|other| {
                        other.id != event.id && other.causation == event.causation && other.source == event.source
                    });
                    writes.push(Write {
                        event: Arc::clone(event),
                        together: together.cloned().collect(),
                        origin: origins.get(&event.id).cloned(),
                    });
                }
            }
            What::LogReplaced { position, .. } => writes.retain(|write: &Write| write.event.position <= *position),
            _ => {}
        }
    }
    writes
}

/// What happened to a key.
fn of_key(scenario: &dyn Scenario, key: &Key, writes: &[Write], sentences: &mut Vec<String>) {
    let Some(last) = writes.last() else { return };
    let state = |until: usize| {
        let events: Vec<&Event> = writes[..until].iter().map(|write| &*write.event).collect();
        scenario.tell_state(key, &events)
    };
    // From where the last decision stood on, if it was overtaken; otherwise the last few.
    let stale = last.is_stale();
    let ground = last.ground().filter(|_| stale);
    let first = ground.map_or(0, |ground| writes.partition_point(|write| write.event.version <= ground));
    let first = first.max(writes.len().saturating_sub(EVENTS_MAX));
    if first > 0 {
        let version = writes[first - 1].event.version;
        let state = state(first).unwrap_or_else(|| format!("{key} had {first} events"));
        sentences.push(format!("{state} (version {version} of {key})."));
    }
    for write in &writes[first..] {
        let together: Vec<&Event> = write.together.iter().map(|event| &**event).collect();
        let what = scenario.tell(&write.event, &together);
        let what = what.unwrap_or_else(|| format!("{} on {key}", write.event.event_type));
        let ground = match write.ground() {
            Some(ground) if write.is_demanded() => format!(", and demanded that version {ground} still held"),
            Some(ground) => format!(" on version {ground}, and did not demand that it still held"),
            None => String::new(),
        };
        sentences.push(format!("{what}: {} decided that{ground}.", write.by()));
    }
    if let Some(ground) = ground {
        let others: Vec<&Write> = writes[first..writes.len() - 1].iter().collect();
        let same = others.iter().find(|other| other.ground() == Some(ground));
        sentences.push(match same {
            Some(other) if other.by() != last.by() => {
                format!("Two instances, {} and {}, decided on the same version {ground}.", other.by(), last.by())
            }
            Some(_) => format!("{} decided twice on the same version {ground}.", last.by()),
            None => format!("{} decided on version {ground} when there was a later one.", last.by()),
        });
    }
    if let Some(cause) = &last.event.causation
        && writes[..writes.len() - 1].iter().any(|other| {
            other.event.causation.as_ref() == Some(cause) && other.event.event_type == last.event.event_type
        })
    {
        sentences.push("Both came of the same event: it was handled twice, and took effect twice.".to_owned());
    }
    sentences.extend(state(writes.len()).map(|state| format!("Then {state}.")));
}

/// Messages about these events that never arrived.
fn lost(records: &[Record], subjects: &BTreeSet<EventId>, sentences: &mut Vec<String>) {
    let positions: BTreeSet<_> = records
        .iter()
        .filter_map(|record| match &record.what {
            What::CommitDurable { commit } => Some(commit),
            _ => None,
        })
        .flat_map(|commit| commit.events.iter().filter(|event| subjects.contains(&event.id)))
        .map(|event| event.position)
        .collect();
    let is_about = |record: &Record| match &record.what {
        What::FrameSent { frame, .. } => narrate::position_of(frame).is_some_and(|at| positions.contains(&at)),
        _ => false,
    };
    let first = records.first().map_or(0, |record| record.step);
    let lost = messages(records).into_iter().filter(|message| message.fate == Fate::Lost);
    let lost = lost.filter_map(|message| {
        let record = records.get(usize::try_from(message.sent.checked_sub(first)?).ok()?)?;
        is_about(record).then_some((message.to, record))
    });
    for (to, record) in lost.take(LOST_MAX) {
        let to = to.map_or_else(|| "the other side".to_owned(), |to| to.to_string());
        sentences.push(format!("{to} never got this: {} {}.", record.node, narrate::line(record).text));
    }
}

/// The faults that had begun.
fn faults(plan: &Plan, records: &[Record], sentences: &mut Vec<String>) {
    let begun: BTreeSet<u32> = records
        .iter()
        .filter_map(|record| match record.what {
            What::FaultBegun { fault } => Some(fault),
            _ => None,
        })
        .collect();
    let texts: Vec<String> =
        plan.faults.iter().filter(|fault| begun.contains(&fault.id)).map(crate::Fault::describe).collect();
    if (1..=FAULTS_MAX).contains(&texts.len()) {
        sentences.push(format!("Faults until then: {}.", texts.join("; ")));
    }
}
