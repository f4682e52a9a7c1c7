//! Reconstructs who wrote each event, which version of its key the writer knew, and which versions it demanded.

use std::collections::BTreeMap;

use dacapo_core::{
    Event, EventId, Expectation, Guard, Key, NewEvent, NodeName, Position, Source, Timestamp, Version, WallTime,
    trace::{Frame, Record, What},
    wire::{FromBus, Read, ReadWhat, ToBus},
};
use dacapo_picture::words::clipped;
use dacapo_properties::Scenario;

/// The data of an event that the scenario cannot describe is cut at this length.
const DATA_CHARS_MAX: usize = 60;

/// How an event was sent to the bus.
#[derive(Debug, Clone, Copy)]
pub(super) struct SendRecord<'a> {
    pub(super) node: &'a NodeName,
    /// When the event was decided.
    pub(super) at: Timestamp,
    /// The version of its key that the sender knew then.
    pub(super) known: Option<Version>,
    /// The version of its key that it demanded.
    pub(super) demanded: Option<Version>,
    /// The version that an earlier send of the same event demanded, if this one demands nothing.
    pub(super) given_up: Option<Version>,
    /// The whole batch.
    events: &'a [NewEvent],
    guards: &'a [Guard],
}

/// The events of a run.
#[derive(Debug, Default)]
pub(super) struct Writes<'a> {
    /// The log as it is in the end.
    pub(super) log: BTreeMap<Position, &'a Event>,
    /// The log, and also events that were only delivered, or have been lost since.
    shown: BTreeMap<Position, &'a Event>,
    /// For each event, the send that the bus received last before the event was durable.
    sendings: BTreeMap<&'a EventId, SendRecord<'a>>,
}

/// The events and guards that a frame asks the bus to write.
pub(super) fn batch(frame: &ToBus) -> (&[NewEvent], &[Guard]) {
    match frame {
        ToBus::Complete(complete) => (&complete.events, &complete.guards),
        ToBus::Publish(publish) => (&publish.events, &publish.guards),
        _ => (&[], &[]),
    }
}

/// The versions of keys that a frame shows.
fn shown_by(frame: &FromBus) -> Vec<(&Key, Version)> {
    match frame {
        FromBus::Deliver(deliver) => vec![(&deliver.event.key, deliver.event.version)],
        FromBus::Events(page) => {
            let heads = page.heads.iter().map(|head| (&head.key, head.version));
            page.events.iter().map(|event| (&event.key, event.version)).chain(heads).collect()
        }
        _ => Vec::new(),
    }
}

/// The version of a key that a batch demands. The batch's later events on that key build on its first.
pub(super) fn demanded(events: &[NewEvent], guards: &[Guard], key: &Key) -> Option<Version> {
    let expected = events.iter().filter(|event| event.key == *key).find_map(|event| match event.expectation {
        Expectation::Version(version) => Some(version),
        Expectation::Any => None,
    });
    expected.or_else(|| guards.iter().find(|guard| guard.key == *key).map(|guard| guard.version))
}

/// Converts an event that is not in the log yet, so that it can be described.
pub(super) fn as_event(event: &NewEvent) -> Event {
    let source = event.source.clone().unwrap_or_else(|| Source::of("unknown"));
    event.clone().with_source(source).accepted(Position::ZERO, Version(0), WallTime(0))
}

impl<'a> Writes<'a> {
    /// Programs do not record what they apply, so they are assumed to know whatever the bus has sent them.
    pub(super) fn of(records: &'a [Record], are_programs: bool) -> Self {
        let mut writes = Self::default();
        let mut known: BTreeMap<&NodeName, BTreeMap<&Key, Version>> = BTreeMap::new();
        // The time and the known versions at which each handler began. Its completion may be sent much later.
        let mut handled = BTreeMap::new();
        // Every send of each event, with its frame.
        let mut sent: BTreeMap<&EventId, Vec<(&ToBus, SendRecord<'_>)>> = BTreeMap::new();
        let mut received: BTreeMap<&EventId, SendRecord<'_>> = BTreeMap::new();
        for Record { node, at, what, .. } in records {
            match what {
                What::Applied { key, version, .. } => drop(known.entry(node).or_default().insert(key, *version)),
                What::Forgotten { key: Some(key), .. } => drop(known.entry(node).or_default().remove(key)),
                What::Forgotten { key: None, .. } | What::Started { .. } => drop(known.remove(node)),
                What::FrameReceived { frame: Frame::FromBus(frame), .. } if are_programs => {
                    for (key, version) in shown_by(frame) {
                        let known = known.entry(node).or_default().entry(key).or_default();
                        *known = version.max(*known);
                    }
                }
                What::HandlerBegun { position, .. } => {
                    handled.insert((node, *position), (*at, known.get(node).cloned().unwrap_or_default()));
                }
                What::FrameSent { frame: Frame::ToBus(frame), .. } => {
                    // Nothing is applied for a key without events, so a host that has read the key knows at least version 0.
                    if let ToBus::Read(Read { what: ReadWhat::Key { key, .. }, .. }) = &**frame {
                        known.entry(node).or_default().entry(key).or_default();
                    }
                    let begun = match &**frame {
                        ToBus::Complete(complete) => handled.remove(&(node, complete.position)),
                        _ => None,
                    };
                    let (at, known) = begun.as_ref().map_or((*at, known.get(node)), |(at, known)| (*at, Some(known)));
                    let (events, guards) = batch(frame);
                    for event in events {
                        let known = known.and_then(|it| it.get(&event.key)).copied();
                        let demanded = demanded(events, guards, &event.key);
                        let sending = SendRecord { node, at, known, demanded, given_up: None, events, guards };
                        let all = sent.entry(&event.id).or_default();
                        let prior = all.iter().rev().map(|(_, prior)| *prior).find(|prior| prior.node == node);
                        // If the handler has run again, this is a new decision. Otherwise it follows from the prior send.
                        let prior = prior.filter(|_| begun.is_none());
                        all.push((frame, prior.map_or(sending, |prior| sending.after(prior))));
                    }
                }
                What::FrameReceived { frame: Frame::ToBus(frame), .. } => {
                    // Finds the send whose frame this is.
                    for event in batch(frame).0 {
                        let mut all = sent.get(&event.id).into_iter().flatten();
                        received.extend(
                            all.find(|(other, _)| *other == &**frame).map(|(_, sending)| (&event.id, *sending)),
                        );
                    }
                }
                What::FrameSent { frame: Frame::FromBus(frame), .. } => {
                    if let FromBus::Deliver(deliver) = &**frame {
                        writes.shown.insert(deliver.event.position, &deliver.event);
                    }
                }
                What::CommitDurable { commit } | What::Found { commit } => {
                    for event in &commit.events {
                        writes.log.insert(event.position, event);
                        writes.shown.insert(event.position, event);
                        writes.sendings.extend(received.remove_entry(&event.id));
                    }
                }
                What::LogReplaced { position, .. } => writes.log.retain(|stored, _| stored <= position),
                _ => {}
            }
        }
        writes
    }

    pub(super) fn at(&self, position: Position) -> Option<&'a Event> {
        self.shown.get(&position).copied()
    }

    pub(super) fn sending(&self, event: &Event) -> Option<SendRecord<'a>> {
        self.sendings.get(&event.id).copied()
    }

    /// An event in the words of the scenario; without them, its type, key and data.
    pub(super) fn words(&self, scenario: &dyn Scenario, event: &Event) -> String {
        self.own_words(scenario, event).unwrap_or_else(|| match event.data.as_str() {
            "null" => format!("{} on {}", event.event_type, event.key),
            data => format!("{} {} on {}", event.event_type, clipped(data, DATA_CHARS_MAX), event.key),
        })
    }

    /// The scenario's own description of an event, if it has one.
    pub(super) fn own_words(&self, scenario: &dyn Scenario, event: &Event) -> Option<String> {
        let batch = self.sending(event).map_or(&[][..], |sending| sending.events);
        let together: Vec<Event> = batch.iter().filter(|other| other.id != event.id).map(as_event).collect();
        scenario.event_words(event, &together.iter().collect::<Vec<_>>())
    }
}

impl SendRecord<'_> {
    /// Combines this with an earlier send of the event by the same instance. A mere repeat was decided at the earlier time.
    fn after(self, previous: Self) -> Self {
        if self.events == previous.events && self.guards == previous.guards {
            return previous;
        }
        Self { given_up: previous.demanded.filter(|_| self.demanded.is_none()), ..self }
    }

    /// The version of the key on which the event was decided.
    pub(super) fn base_version(&self) -> Option<Version> {
        self.demanded.or(self.given_up).or(self.known)
    }

    /// How many earlier events of its batch have the same type and key as `event`.
    pub(super) fn alike_before(&self, event: &Event) -> usize {
        let before = self.events.iter().take_while(|own| own.id != event.id);
        before.filter(|own| own.event_type == event.event_type && own.key == event.key).count()
    }

    /// Whether `event` is in the same batch.
    pub(super) fn holds(&self, event: &Event) -> bool {
        self.events.iter().any(|own| own.id == event.id)
    }
}
