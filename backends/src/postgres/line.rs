//! Decodes *lines*, the result rows of the stored functions. All have one shape (a kind, numbers, texts and a hash), so
//! that one statement can return both the log's control row and the answer.
//! `number` indexes the numbers; `name`, `optional` and `json` index the texts. `sql::reads` writes both in the same order.

use std::{collections::BTreeMap, fmt::Display, str::FromStr, sync::Arc};

use dacapo_core::{
    Data, Event, EventType, Key, Position, ServiceName, Term, Version, WallTime, digest, personal,
    store::{Completion, Ended, KeyHead, LaneRecord, ServiceRecord, StoreError},
    wire::Produced,
};
use serde::de::DeserializeOwned;
use tokio_postgres::types::FromSql;

use crate::cluster::{Extent, Row, Tenure};

/// What a line holds. The stored functions use these numbers, so new kinds go at the end.
#[derive(Debug, Clone, Copy)]
pub(super) enum Kind {
    Lead,
    LastRow,
    Event,
    Head,
    Version,
    Produced,
    Completion,
    Service,
    Lane,
    Totals,
    Type,
}

pub(super) struct Line<'a> {
    numbers: Vec<Option<i64>>,
    texts: Vec<Option<&'a str>>,
    hash: Option<&'a [u8]>,
}

/// Decodes a column of a row. A missing row is an error.
pub(super) fn column<'a, T: FromSql<'a>>(row: Option<&'a tokio_postgres::Row>, index: usize) -> Result<T, StoreError> {
    row.ok_or_else(|| damaged("it is missing"))?.try_get(index).map_err(damaged)
}

fn damaged(why: impl Display) -> StoreError {
    StoreError::Damaged(format!("a row cannot be decoded ({why})"))
}

impl<'a> Line<'a> {
    pub(super) fn decode(row: Option<&'a tokio_postgres::Row>) -> Result<Self, StoreError> {
        Ok(Self { numbers: column(row, 1)?, texts: column(row, 2)?, hash: column(row, 3)? })
    }

    /// The number at `index`, or 0 for a null.
    pub(super) fn number(&self, index: usize) -> u64 {
        self.numbers.get(index).copied().flatten().unwrap_or_default() as u64
    }

    pub(super) fn hash(&self) -> Result<[u8; 32], StoreError> {
        self.hash.unwrap_or_default().try_into().map_err(|_| damaged("its hash does not have 32 bytes"))
    }

    pub(super) fn name<T: FromStr<Err: Display>>(&self, index: usize) -> Result<T, StoreError> {
        self.text(index).unwrap_or_default().parse().map_err(damaged)
    }

    fn optional<T: FromStr<Err: Display>>(&self, index: usize) -> Result<Option<T>, StoreError> {
        self.text(index).map(str::parse).transpose().map_err(damaged)
    }

    fn json<T: DeserializeOwned + Default>(&self, index: usize) -> Result<T, StoreError> {
        self.text(index).map_or_else(|| Ok(T::default()), serde_json::from_str).map_err(damaged)
    }

    fn text(&self, index: usize) -> Option<&'a str> {
        self.texts.get(index).copied().flatten()
    }

    pub(super) fn row(&self) -> Result<Row, StoreError> {
        let extent = |index| Extent { commits: self.number(index), position: Position(self.number(index + 1)) };
        Ok(Row {
            tenure: Tenure { term: Term(self.number(0)), holder: self.number(1) },
            writes: self.number(2),
            end: extent(3),
            shown: extent(5),
            generation: self.number(7),
            leader: self.optional(0)?,
            lost: self.json(1)?,
        })
    }

    /// Only for a `Kind::Lead` line.
    pub(super) fn is_being_copied(&self) -> bool {
        self.number(8) != 0
    }

    /// Whether a replica has answered. Only for a `Kind::Lead` line.
    pub(super) fn is_from_replica(&self) -> bool {
        self.number(9) != 0
    }

    pub(super) fn event(&self) -> Result<Arc<Event>, StoreError> {
        let position = Position(self.number(0));
        let event = Event {
            position,
            version: Version(self.number(1)),
            time: WallTime(self.number(2)),
            id: self.name(0)?,
            event_type: self.name(1)?,
            key: self.name(2)?,
            correlation: self.name(3)?,
            causation: self.optional(4)?,
            source: self.name(5)?,
            data: Data::from_text(self.text(6).unwrap_or_default()).map_err(damaged)?,
            attributes: self.text(7).map(personal::stored_attributes).transpose().map_err(damaged)?.unwrap_or_default(),
        };
        if digest::checksum(&event) != self.number(3) {
            return Err(StoreError::Damaged(format!("the event at position {position} does not match its checksum")));
        }
        personal::shown(event, self.json::<BTreeMap<u16, String>>(8)?).map(Arc::new)
    }

    /// The previous version on the event's key that the service takes. Only for the line of an unhandled event.
    pub(super) fn previous(&self) -> Version {
        Version(self.number(4))
    }

    pub(super) fn version(&self) -> Result<(Key, Version), StoreError> {
        Ok((self.name(0)?, Version(self.number(0))))
    }

    pub(super) fn head(&self) -> Result<(Key, KeyHead), StoreError> {
        let (key, version) = self.version()?;
        let by_type: BTreeMap<EventType, Version> = self.json(2)?;
        Ok((key, KeyHead { version, id: self.optional(1)?, by_type: Arc::new(by_type.into_iter().collect()) }))
    }

    /// A completion, and one of the events that it produced, if it produced any.
    pub(super) fn produced(&self) -> Result<((ServiceName, Position), Option<Produced>), StoreError> {
        let produced = self.optional(1)?.zip(self.optional(2)?).map(|(id, key)| Produced {
            id,
            key,
            position: Position(self.number(1)),
            version: Version(self.number(2)),
            time: WallTime(self.number(3)),
        });
        Ok(((self.name(0)?, Position(self.number(0))), produced))
    }

    pub(super) fn completion(&self) -> Result<Completion, StoreError> {
        Ok(Completion {
            position: Position(self.number(0)),
            version: Version(self.number(1)),
            ended: if self.number(2) == 0 { Ended::Completed } else { Ended::Skipped },
            epoch: self.number(3),
            attempt: self.number(4) as u32,
            time: WallTime(self.number(5)),
            produced: (6..self.numbers.len()).map(|index| Position(self.number(index))).collect(),
            service: self.name(0)?,
            key: self.name(1)?,
            instance: self.optional(2)?,
        })
    }

    pub(super) fn service(&self) -> Result<ServiceRecord, StoreError> {
        Ok(ServiceRecord { name: self.name(0)?, types: self.json(1)?, frontier: Position(self.number(0)) })
    }

    pub(super) fn lane(&self) -> Result<LaneRecord, StoreError> {
        Ok(LaneRecord {
            service: self.name(0)?,
            key: self.name(1)?,
            parked: self.json(2)?,
            next_version: Version(self.number(0)),
            failures: self.number(1) as u32,
        })
    }
}
