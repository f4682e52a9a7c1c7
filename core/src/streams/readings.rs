//! Tracks who last read each event type. A server keeps this in memory, and now and then writes the public part to the log.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{Data, Event, EventType, Expectation, Key, Position, WallTime, limits::READINGS_MAX, store::SystemEvent};

/// The type of the event that lists the readings. The newest one has all.
pub const READINGS_NOTED: &str = "$ReadingsNoted";

/// A known reader causes at most one event in the log in this time: 15 minutes.
const WRITE_INTERVAL_US: u64 = 15 * 60 * 1_000_000;

/// How far a reader has come in one type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Reading {
    /// `token partner`, `service reports`, or `anonymous`.
    pub reader: String,
    /// The type.
    #[serde(rename = "type")]
    pub event_type: EventType,
    /// The newest event that it was shown.
    pub position: Position,
    /// When it last asked.
    pub time: WallTime,
    /// It stays out of the log.
    #[serde(skip)]
    is_private: bool,
}

impl Reading {
    /// Records that it was read at `time`. If it is public and no write to the log is planned, this plans one in `write_at`.
    fn renew(&mut self, time: WallTime, write_at: &mut Option<WallTime>) {
        self.time = time;
        if !self.is_private {
            write_at.get_or_insert(WallTime(time.0.saturating_add(WRITE_INTERVAL_US)));
        }
    }
}

#[derive(Serialize, Deserialize)]
struct ReadingList {
    readings: Vec<Reading>,
}

/// The latest reading of each reader and type, at most `READINGS_MAX`. The oldest are evicted, private types first.
#[derive(Debug, Clone, Default)]
pub struct Readings {
    all: BTreeMap<(String, EventType), Reading>,
    /// When they are next written to the log; `None` if the log is up to date.
    write_at: Option<WallTime>,
}

impl Readings {
    /// Takes in what an event of [`READINGS_NOTED`] lists, unless something newer is known.
    pub fn apply(&mut self, event: &Event) {
        for reading in event.data.to::<ReadingList>().into_iter().flat_map(|list| list.readings) {
            let known = self.all.entry((reading.reader.clone(), reading.event_type.clone())).or_insert(reading.clone());
            (known.position, known.time) = (known.position.max(reading.position), known.time.max(reading.time));
        }
        self.evict_oldest();
    }

    /// A reader was shown an event.
    pub fn shown(&mut self, reader: &str, event: &Event, time: WallTime, is_public: bool) {
        let (has_room, position) = (self.all.len() < READINGS_MAX, event.position);
        let reading = self.all.entry((reader.to_owned(), event.event_type.clone())).or_insert_with(|| {
            // A new reader is written to the log at once.
            if is_public && has_room {
                self.write_at = Some(WallTime(0));
            }
            let (reader, event_type) = (reader.to_owned(), event.event_type.clone());
            Reading { reader, event_type, position, time, is_private: !is_public }
        });
        reading.position = reading.position.max(position);
        reading.renew(time, &mut self.write_at);
        self.evict_oldest();
    }

    /// A reader has asked for these types, or for all. That counts as reading also if there was nothing new.
    pub fn asked(&mut self, reader: &str, types: &[EventType], time: WallTime) {
        let is_asked = |it: &&mut Reading| it.reader == reader && (types.is_empty() || types.contains(&it.event_type));
        for reading in self.all.values_mut().filter(is_asked) {
            reading.renew(time, &mut self.write_at);
        }
    }

    /// By reader and type.
    pub fn all(&self) -> impl Iterator<Item = &Reading> {
        self.all.values()
    }

    /// The event that writes them to the log, if it is time for one.
    pub fn note(&mut self, now: WallTime) -> Option<SystemEvent> {
        self.write_at.take_if(|due| *due <= now)?;
        Some(SystemEvent {
            key: Key::of(super::KEY),
            event_type: EventType::of(READINGS_NOTED),
            expectation: Expectation::Any,
            data: Data::of(&ReadingList { readings: self.all().filter(|it| !it.is_private).cloned().collect() }),
        })
    }

    fn evict_oldest(&mut self) {
        while self.all.len() > READINGS_MAX
            && let Some((oldest, _)) = self.all.iter().min_by_key(|(_, it)| (!it.is_private, it.time))
        {
            self.all.remove(&oldest.clone());
        }
    }
}
