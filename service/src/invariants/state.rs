//! Stores the state of a fold between two events, so that the cost of an event does not grow with the size of the state.
//!
//! * A small state is converted to JSON and measured after each event.
//! * A large one is measured only occasionally. Until then, a closure in Rust may keep it in its own type: it is *live*.
//! * A script converts only the [parts](super::parts) of a large state that it touches. Those keep count of their size.

use std::{any::Any, collections::BTreeMap, rc::Rc};

use serde::Serialize;
use serde_json::Value;

use super::{Entry, FoldState, Objection};

/// The most JSON values in one state. A state is read and written whole once in each batch of a check.
const VALUES_MAX: usize = 1_000_000;

const SMALL_VALUES_MAX: usize = 256;
/// A large state is measured again after (its values / `VALUES_PER_EVENT`) events, or `UNMEASURED_EVENTS_MAX` if that is less.
const VALUES_PER_EVENT: usize = 16;
const UNMEASURED_EVENTS_MAX: usize = 1_024;

/// A state in the type of its invariant. It is shared only while a rule runs.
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
pub struct LiveStates(pub(super) BTreeMap<(usize, String), Rc<dyn Live>>);

impl Entry {
    /// Called after each event. Measures the state if that is due. Converts `live` to JSON then, and whenever it must not stay live.
    pub(super) fn store_state(&mut self, live: &mut Option<Rc<dyn Live>>, keep_live: bool) -> Result<(), Objection> {
        let is_due = self.measure_in == 0 || matches!(self.state, FoldState::Split(_));
        if let Some(typed) = live.take_if(|_| is_due || !keep_live) {
            self.state = (*typed).to_json()?.into();
        }
        if !is_due {
            self.measure_in -= 1;
            return Ok(());
        }
        match self.state.value_count() {
            0..=SMALL_VALUES_MAX => Ok(()),
            values @ ..=VALUES_MAX => {
                self.measure_in = (values / VALUES_PER_EVENT).min(UNMEASURED_EVENTS_MAX);
                Ok(())
            }
            _ => {
                self.state = FoldState::default();
                Err(Objection::mistake(format!(
                    "one id has more than {VALUES_MAX} values; keep less in its state, or let `by` return finer ids"
                )))
            }
        }
    }
}
