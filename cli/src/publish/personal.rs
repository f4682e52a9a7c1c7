//! Carries the declarations, forgettings and liftings of an export over to this log, once each.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

use dacapo_core::{
    Key, Position,
    personal::{Book, Change, is_handle},
    store::Query,
};
use dacapo_service::{Client, ClientError, Method};
use serde_json::{Value, json};

use super::warnings::Warning;

/// Persons that a warning names.
const NAMED_MAX: usize = 10;

#[derive(Default)]
pub(super) struct Personal {
    /// That of this log, and how far it is read.
    book: Book,
    read: Option<Position>,
    /// How often this log has each change, as JSON, beyond the lines so far. To repeat a forgetting that was lifted would
    /// delete the values that came after it.
    unmatched: BTreeMap<String, u64>,
    /// Those who are forgotten after the lines so far, unless there was a warning.
    forgotten: BTreeSet<Key>,
}

impl Personal {
    /// Whether this log is known to have personal fields.
    pub(super) fn is_declared(&self) -> bool {
        !self.book.is_empty()
    }

    /// Returns a warning if it is not carried over. The lines before it are at the positions `imported`.
    pub(super) async fn carry(
        &mut self,
        bus: &Client,
        change: &Change,
        imported: Option<RangeInclusive<Position>>,
    ) -> Result<Option<Warning>, ClientError> {
        let why = match self.commit(bus, change, imported).await {
            Ok(true) => return Ok(None),
            Ok(false) => "this log has personal values that are not from these lines".to_owned(),
            Err(ClientError::Answered { status, detail, .. }) if status < 500 || status == 501 => detail,
            Err(error) => return Err(error),
        };
        let (about, sentence) = match change {
            Change::Declared(rule) => (
                "declarations",
                format!(
                    "the personal fields of {} ({}) are not declared: {why}; unless this log has declared them, their \
                     values stay in clear, where `forget` does not reach them; run this again with a token that may \
                     administer, then `dacapo fork --personal`",
                    rule.event_type,
                    rule.fields.join(", ")
                ),
            ),
            Change::Forgotten(persons) => ("forgettings", not_forgotten(persons, &why)),
            Change::Lifted(persons) => (
                "liftings",
                format!("the forgetting of {} is not lifted: {why}; see `dacapo forget --lift`", named(persons)),
            ),
        };
        Ok(Some(Warning { about, sentence }))
    }

    /// Says so if this log stores values of persons who are forgotten at the end of the export.
    pub(super) fn finish(&mut self) -> Option<String> {
        for person in self.book.forgotten() {
            self.forgotten.remove(person);
        }
        let left = Vec::from_iter(std::mem::take(&mut self.forgotten));
        (!left.is_empty()).then(|| not_forgotten(&left, "this log has lifted it"))
    }

    /// Returns false if it could delete the values of a namesake.
    async fn commit(
        &mut self,
        bus: &Client,
        change: &Change,
        imported: Option<RangeInclusive<Position>>,
    ) -> Result<bool, ClientError> {
        self.read_on(bus).await?;
        // Two declarations may look alike and hold on other keys, so only the book tells whether one is needed.
        if matches!(change, Change::Declared(_)) || !self.take_match(change) {
            match change {
                Change::Declared(rule) if self.book.covers(rule) => {}
                Change::Declared(rule) => {
                    _ = bus.call::<Value>(Method::Post, &["v1", "personal"], &json!(rule)).await?;
                }
                _ if self.has_other_values(bus, imported).await? => return Ok(false),
                // The export names the copies that its search has found.
                Change::Forgotten(persons) => {
                    let asked = json!({ "persons": persons, "search": false });
                    bus.call::<Value>(Method::Post, &["v1", "forgotten"], &asked).await?;
                }
                Change::Lifted(persons) => {
                    for person in persons {
                        bus.call::<Value>(Method::Delete, &["v1", "forgotten", person.as_str()], &Value::Null).await?;
                    }
                }
            }
            self.read_on(bus).await?;
            self.take_match(change);
        }
        match change {
            Change::Declared(_) => {}
            Change::Forgotten(persons) => self.forgotten.extend(persons.iter().filter(|it| !is_handle(it)).cloned()),
            Change::Lifted(persons) => persons.iter().for_each(|person| _ = self.forgotten.remove(person)),
        }
        Ok(true)
    }

    fn take_match(&mut self, change: &Change) -> bool {
        let Some(times @ 1..) = self.unmatched.get_mut(&json!(change).to_string()) else { return false };
        *times -= 1;
        true
    }

    async fn read_on(&mut self, bus: &Client) -> Result<(), ClientError> {
        loop {
            let page = bus.query(&Query { cursor: self.read, ..Book::query() }).await?;
            for change in page.events.into_iter().filter_map(|event| self.book.apply(&event.into())) {
                *self.unmatched.entry(json!(change).to_string()).or_default() += 1;
            }
            self.read = page.next.or(Some(page.position));
            if page.next.is_none() {
                return Ok(());
            }
        }
    }

    /// Whether an event with personal fields stands before or behind those of the lines.
    async fn has_other_values(
        &self,
        bus: &Client,
        imported: Option<RangeInclusive<Position>>,
    ) -> Result<bool, ClientError> {
        let types: BTreeSet<_> = self.book.types();
        for (event_type, newest_first) in types.iter().flat_map(|it| [(it, false), (it, true)]) {
            let query = Query { types: vec![event_type.clone()], newest_first, limit: 1, ..Query::default() };
            if let Some(outermost) = bus.query(&query).await?.events.first()
                && imported.as_ref().is_none_or(|imported| !imported.contains(&outermost.position))
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

fn not_forgotten(persons: &[Key], why: &str) -> String {
    format!(
        "the forgetting of {} is not carried over: {why}; if it holds for this log too, run `dacapo forget`",
        named(persons)
    )
}

fn named(persons: &[Key]) -> String {
    let names: Vec<&str> = persons.iter().filter(|it| !is_handle(it)).map(Key::as_str).collect();
    match names.len() {
        0 => "the copies of a person's values".to_owned(),
        1..=NAMED_MAX => names.join(", "),
        all => format!("{} and {} more", names[..NAMED_MAX].join(", "), all - NAMED_MAX),
    }
}
