//! Who wrote each event, which version of its key they knew, and which versions they demanded.

use std::collections::BTreeMap;

use dacapo_core::{
    Event, EventId, Expectation, Guard, Key, NewEvent, NodeName, Position, Source, Timestamp, Version, WallTime,
    trace::{Frame, Record, What},
    wire::{FromBus, Read, ReadWhat, ToBus},
};
use dacapo_picture::words::clipped;
use dacapo_properties::Scenario;

/// Of the data of an event that the scenario has no words for.
const DATA_CHARS_MAX: usize = 60;

/// How an event was sent to the bus.
#[derive(Debug, Clone, Copy)]
pub(super) struct SendRecord<'a> {
    pub(super) node: &'a NodeName,
    /// When it was decided.
    pub(super) at: Timestamp,
    /// The version of its key that the sender knew then.
    pub(super) known: Option<Version>,
    /// The version of its key that it demanded.
    pub(super) demanded: Option<Version>,
    /// What an earlier sending of the same event demanded, if this one demands nothing.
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
    /// Also what was only delivered, or is gone since.
    shown: BTreeMap<Position, &'a Event>,
    /// The sending that the bus received last before the event was durable.
    sendings: BTreeMap<&'a EventId, SendRecord<'a>>,
}

/// What a frame wants to be written.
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

/// The version of a key that a batch demands. Its later events on the key rest on the first.
pub(super) fn demanded(events: &[NewEvent], guards: &[Guard], key: &Key) -> Option<Version> {
    let expected = events.iter().filter(|event| event.key == *key).find_map(|event| match event.expectation {
        Expectation::Version(version) => Some(version),
        Expectation::Any => None,
    });
    expected.or_else(|| guards.iter().find(|guard| guard.key == *key).map(|guard| guard.version))
}

/// An event that has no place in the log yet, for those who put it into words.
pub(super) fn as_event(event: &NewEvent) -> Event {
    let source = event.source.clone().unwrap_or_else(|| Source::of("unknown"));
    event.clone().with_source(source).accepted(Position::ZERO, Version(0), WallTime(0))
}

impl<'a> Writes<'a> {
    /// Programs do not record what they apply, so they are taken to know what the bus has shown them.
    pub(super) fn of(records: &'a [Record], are_programs: bool) -> Self {
        let mut writes = Self::default();
        let mut known: BTreeMap<&NodeName, BTreeMap<&Key, Version>> = BTreeMap::new();
        // A completion may be sent long after its handler has looked.
        let mut handled = BTreeMap::new();
        // Until an event is durable: each of its sendings, with the frame.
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
                    // Of a key without events nothing is applied: whoever has read it knows version 0.
                    if let ToBus::Read(Read { what: ReadWhat::Key { key, .. }, .. }) = &**frame {
                        known.entry(node).or_default().entry(key).or_default();
                    }
                    let then = match &**frame {
                        ToBus::Complete(complete) => handled.remove(&(node, complete.position)),
                        _ => None,
                    };
                    let (at, known) = then.as_ref().map_or((*at, known.get(node)), |(at, known)| (*at, Some(known)));
                    let (events, guards) = batch(frame);
                    for event in events {
                        let (demanded, known) =
                            (demanded(events, guards, &event.key), known.and_then(|it| it.get(&event.key)));
                        let sending =
                            SendRecord { node, at, known: known.copied(), demanded, given_up: None, events, guards };
                        let all = sent.entry(&event.id).or_default();
                        let former = all.iter().rev().map(|(_, former)| *former).find(|former| former.node == node);
                        all.push((
                            frame,
                            former.filter(|_| then.is_none()).map_or(sending, |former| sending.after(former)),
                        ));
                    }
                }
                What::FrameReceived { frame: Frame::ToBus(frame), .. } => {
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
                What::LogReplaced { position, .. } => writes.log.retain(|kept, _| kept <= position),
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

    /// The words that the scenario has for an event.
    pub(super) fn own_words(&self, scenario: &dyn Scenario, event: &Event) -> Option<String> {
        let batch = self.sending(event).map_or(&[][..], |sending| sending.events);
        let together: Vec<Event> = batch.iter().filter(|other| other.id != event.id).map(as_event).collect();
        scenario.tell(event, &together.iter().collect::<Vec<_>>())
    }
}

impl SendRecord<'_> {
    /// Joins an earlier send of this event by the same instance. What is only sent again was decided then.
    fn after(self, former: Self) -> Self {
        if self.events == former.events && self.guards == former.guards {
            return former;
        }
        Self { given_up: former.demanded.filter(|_| self.demanded.is_none()), ..self }
    }

    /// The version of the key on which it was decided.
    pub(super) fn ground(&self) -> Option<Version> {
        self.demanded.or(self.given_up).or(self.known)
    }

    /// How many events of its batch have the type and the key of this one, and come before it.
    pub(super) fn alike_before(&self, event: &Event) -> usize {
        let before = self.events.iter().take_while(|own| own.id != event.id);
        before.filter(|own| own.event_type == event.event_type && own.key == event.key).count()
    }

    /// Whether this event was sent with it.
    pub(super) fn holds(&self, event: &Event) -> bool {
        self.events.iter().any(|own| own.id == event.id)
    }
}
