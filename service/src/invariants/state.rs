//! The state of a fold between two events. An event must not pay for the size of its state.
//!
//! * A small state is JSON after each event, and is measured then.
//! * A large one is measured now and then. Until then, a closure in Rust may keep it in its own type: it is *live*.
//! * A script converts only the parts of a large state that it touches.

use std::{any::Any, collections::BTreeMap};

use serde::Serialize;
use serde_json::Value;

use super::{Entry, Objection};

/// A state is read and written whole once in each batch of a check.
const VALUES_MAX: usize = 1_000_000;
/// A text counts as one further value for so many bytes.
const VALUE_BYTES: usize = 100;

const SMALL_VALUES_MAX: usize = 256;
/// A large state is measured after one event for so many of its values, but at least once in so many events.
const VALUES_PER_EVENT: usize = 16;
const UNMEASURED_EVENTS_MAX: usize = 1_024;

/// A state in the type of its invariant.
pub(crate) trait Live: Any {
    fn to_json(&self) -> serde_json::Result<Value>;
}

impl<S: Serialize + 'static> Live for S {
    fn to_json(&self) -> serde_json::Result<Value> {
        serde_json::to_value(self)
    }
}

/// The states that are newer than the JSON in their entries, by declaration and id.
#[derive(Default)]
pub struct LiveStates(pub(super) BTreeMap<(usize, String), Box<dyn Live>>);

impl Entry {
    /// Is called after each event. It leaves `live` as it is only if that `may_stay`.
    pub(super) fn keep_state(&mut self, live: &mut Option<Box<dyn Live>>, may_stay: bool) -> Result<(), Objection> {
        let is_due = self.measure_in == 0;
        if let Some(typed) = live.take_if(|_| is_due || !may_stay) {
            self.state = (*typed).to_json()?;
        }
        if !is_due {
            self.measure_in -= 1;
            return Ok(());
        }
        match values_in(&self.state) {
            0..=SMALL_VALUES_MAX => Ok(()),
            values @ ..=VALUES_MAX => {
                self.measure_in = (values / VALUES_PER_EVENT).min(UNMEASURED_EVENTS_MAX);
                Ok(())
            }
            _ => {
                self.state = Value::Null;
                Err(Objection::mistake(format!(
                    "one id has more than {VALUES_MAX} values; keep less in its state, or let `by` return finer ids"
                )))
            }
        }
    }
}

fn values_in(state: &Value) -> usize {
    1 + match state {
        Value::Array(items) => items.iter().map(values_in).sum(),
        Value::Object(fields) => fields.iter().map(|(name, field)| name.len() / VALUE_BYTES + values_in(field)).sum(),
        Value::String(text) => text.len() / VALUE_BYTES,
        _ => 0,
    }
}
