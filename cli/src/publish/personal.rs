//! Carries an export's changes to personal data over to this log, once each: declarations of personal fields, forgettings
//! of persons, and liftings of forgettings.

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

/// A warning names at most this many persons.
const NAMED_MAX: usize = 10;

#[derive(Default)]
pub(super) struct PersonalChanges {
    /// This log's declarations and forgettings, as read up to `cursor`.
    book: Book,
    cursor: Option<Position>,
    /// For each change (as JSON), how many of its occurrences in this log no line has matched yet. A matched change is not
    /// repeated, because repeating a forgetting that was lifted would delete the values that came after it.
    unmatched: BTreeMap<String, u64>,
    /// The persons who are forgotten according to the lines so far, except for changes that only caused a warning.
    forgotten: BTreeSet<Key>,
}

impl PersonalChanges {
    /// Whether this log is known to have personal fields.
    pub(super) fn is_declared(&self) -> bool {
        !self.book.is_empty()
    }

    /// Carries `change` over, or returns a warning if it cannot. `imported` holds the positions of the lines before it.
    pub(super) async fn carry_over(
        &mut self,
        bus: &Client,
        change: &Change,
        imported: Option<RangeInclusive<Position>>,
    ) -> Result<Option<Warning>, ClientError> {
        let why = match self.commit(bus, change, imported).await {
            Ok(true) => return Ok(None),
            Ok(false) => "this log has personal values that are not from these lines".to_owned(),
            // A client error, or 501 Not Implemented, is a refusal that trying again would not change.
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
            Change::Forgotten(_) | Change::NewLog => {
                ("forgettings", forgetting_warning(&change.forgotten_names(), &why))
            }
            Change::Lifted(persons) => (
                "liftings",
                format!("the forgetting of {} is not lifted: {why}; see `dacapo forget --lift`", name_list(persons)),
            ),
        };
        Ok(Some(Warning { about, sentence }))
    }

    /// Returns a warning if this log stores values of persons who are forgotten at the end of the export.
    pub(super) fn finish(&mut self) -> Option<String> {
        for person in self.book.forgotten() {
            self.forgotten.remove(person);
        }
        let remaining = Vec::from_iter(std::mem::take(&mut self.forgotten));
        (!remaining.is_empty()).then(|| forgetting_warning(&remaining, "this log has lifted it"))
    }

    /// Applies `change` unless the log has it. Returns false if it could delete the values of another person with that key.
    async fn commit(
        &mut self,
        bus: &Client,
        change: &Change,
        imported: Option<RangeInclusive<Position>>,
    ) -> Result<bool, ClientError> {
        self.catch_up(bus).await?;
        // Two declarations may look alike but apply to different keys, so only the book shows whether one is needed.
        let log_has_it = !matches!(change, Change::Declared(_)) && self.take_match(change);
        if !log_has_it {
            match change {
                Change::Declared(rule) if self.book.covers(rule) => {}
                Change::Declared(rule) => {
                    _ = bus.call::<Value>(Method::Post, &["v1", "personal"], &json!(rule)).await?;
                }
                // Only a forgetting or its lifting gets this far.
                _ if self.has_other_values(bus, imported).await? => return Ok(false),
                // No search is needed, because the export names the copies that the original search found.
                Change::Forgotten(_) | Change::NewLog => {
                    let body = json!({ "persons": change.forgotten_names(), "search": false });
                    bus.call::<Value>(Method::Post, &["v1", "forgotten"], &body).await?;
                }
                Change::Lifted(persons) => self.lift(bus, persons).await?,
            }
            // The log now has the change, and this line is its match.
            self.catch_up(bus).await?;
            self.take_match(change);
        }
        // A *handle* stands for a copy of a person's values, and is no person.
        match change {
            Change::Declared(_) | Change::NewLog => {}
            Change::Forgotten(persons) => self.forgotten.extend(persons.iter().filter(|it| !is_handle(it)).cloned()),
            Change::Lifted(persons) => persons.iter().for_each(|person| _ = self.forgotten.remove(person)),
        }
        Ok(true)
    }

    /// The bus lifts a name with the person's other names. The longest goes first, since a bare id may mean several persons.
    async fn lift(&mut self, bus: &Client, names: &[Key]) -> Result<(), ClientError> {
        let mut names = names.to_vec();
        names.sort_by_key(|name| name.as_str().len());
        while let Some(name) = names.pop() {
            bus.call::<Value>(Method::Delete, &["v1", "forgotten", name.as_str()], &Value::Null).await?;
            self.catch_up(bus).await?;
            names.retain(|name| self.book.is_forgotten(name));
        }
        Ok(())
    }

    /// Consumes one unmatched occurrence of `change`. Returns false if there is none.
    fn take_match(&mut self, change: &Change) -> bool {
        let Some(count @ 1..) = self.unmatched.get_mut(&json!(change).to_string()) else { return false };
        *count -= 1;
        true
    }

    async fn catch_up(&mut self, bus: &Client) -> Result<(), ClientError> {
        loop {
            let page = bus.query(&Query { cursor: self.cursor, ..Book::query() }).await?;
            for change in page.events.into_iter().filter_map(|event| self.book.apply(&event.into())) {
                *self.unmatched.entry(json!(change).to_string()).or_default() += 1;
            }
            self.cursor = page.next.or(Some(page.position));
            if page.next.is_none() {
                return Ok(());
            }
        }
    }

    /// Whether this log has an event with personal fields before or after the positions of the imported lines.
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

fn forgetting_warning(persons: &[Key], why: &str) -> String {
    format!(
        "the forgetting of {} is not carried over: {why}; if it holds for this log too, run `dacapo forget`",
        name_list(persons)
    )
}

fn name_list(persons: &[Key]) -> String {
    let names: Vec<&str> = persons.iter().filter(|it| !is_handle(it)).map(Key::as_str).collect();
    match names.len() {
        0 => "the copies of a person's values".to_owned(),
        1..=NAMED_MAX => names.join(", "),
        all => format!("{} and {} more", names[..NAMED_MAX].join(", "), all - NAMED_MAX),
    }
}
