//! Stores the state of a fold between two events, so that the cost of an event does not grow with the size of the state.
//!
//! * A small state is converted to JSON and measured after each event.
//! * A large one is measured only occasionally. Until then, a closure in Rust may keep it in its own type: it is *live*.
//! * A script converts only the parts of a large state that it touches.

use std::{any::Any, collections::BTreeMap};

use serde::Serialize;
use serde_json::Value;

use super::{Entry, Objection};

/// The most JSON values in one state. A state is read and written whole once in each batch of a check.
const VALUES_MAX: usize = 1_000_000;
/// A string counts as one more value per this many bytes.
const VALUE_BYTES: usize = 100;

const SMALL_VALUES_MAX: usize = 256;
/// A large state is measured again after (its values / `VALUES_PER_EVENT`) events, or `UNMEASURED_EVENTS_MAX` if that is less.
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
    /// Called after each event. Measures the state if that is due. Converts `live` to JSON then, and whenever it must not stay live.
    pub(super) fn store_state(&mut self, live: &mut Option<Box<dyn Live>>, keep_live: bool) -> Result<(), Objection> {
        let is_due = self.measure_in == 0;
        if let Some(typed) = live.take_if(|_| is_due || !keep_live) {
            self.state = (*typed).to_json()?;
        }
        if !is_due {
            self.measure_in -= 1;
            return Ok(());
        }
        match value_count(&self.state) {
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

fn value_count(state: &Value) -> usize {
    1 + match state {
        Value::Array(items) => items.iter().map(value_count).sum(),
        Value::Object(fields) => fields.iter().map(|(name, field)| name.len() / VALUE_BYTES + value_count(field)).sum(),
        Value::String(text) => text.len() / VALUE_BYTES,
        _ => 0,
    }
}
