//! Presents the log of the bus as tables: one for each type of event, with a row of key and data for each event.
//!
//! Positions, ids, times and the order of events are left out, since correct runs differ in them. So are the events that the bus
//! and its client libraries write for themselves, about connections and retries. In the response to a call, only `about`
//! counts: the rest depends on how many attempts it took, and the calls themselves are compared.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    Event,
    bookkeeping::{CALL_REQUESTED, is_bookkeeping},
};
use dacapo_harness::plans::plan::Trial;
use serde_json::Value;

use super::{ROWS_MAX, too_many_rows};
use crate::script::{Column, Reading, Role, Table};

const STORE: &str = "the log of the bus";

/// Adds the events of a log to a reading.
pub(crate) fn read<'a>(events: impl Iterator<Item = &'a Event>, reading: &mut Reading) {
    let mut by_type: BTreeMap<&str, Vec<Vec<Value>>> = BTreeMap::new();
    let mut calls = BTreeSet::new();
    for event in events {
        if is_bookkeeping(&event.event_type) {
            continue;
        }
        let mut data = event.data.to::<Value>().unwrap_or_else(|_| event.data.as_str().into());
        if event.event_type.as_str().starts_with(CALL_REQUESTED) {
            calls.insert(&event.id);
        } else if event.causation.as_ref().is_some_and(|cause| calls.contains(cause))
            && let Some(fields) = data.as_object_mut()
        {
            fields.retain(|name, _| name == "about");
        }
        by_type.entry(event.event_type.as_str()).or_default().push(vec![event.key.as_str().into(), data]);
    }
    for (event_type, added) in by_type {
        let name = Trial::table_of_events(event_type);
        if added.len() > ROWS_MAX {
            reading.unread.push((format!("{STORE}/{name}"), too_many_rows()));
            continue;
        }
        let columns = ["key", "data"].map(|name| Column { name: name.to_owned(), role: Role::Plain, is_key: false });
        reading.tables.push(Table {
            store: STORE.to_owned(),
            name,
            columns: columns.into(),
            added,
            removed: Vec::new(),
        });
    }
}
