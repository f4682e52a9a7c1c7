//! Derives from the store's answers why a bus has stopped. The server and the simulator's event engine both use it.

use dacapo_core::{Term, bus::Input, store::StoreError};

/// The store errors that one incarnation of a bus has received.
#[derive(Debug)]
pub struct StopCause {
    term: Term,
    taken_over: Option<StoreError>,
    found_no_space: bool,
}

impl StopCause {
    /// For the bus of this term.
    pub fn new(term: Term) -> Self {
        Self { term, taken_over: None, found_no_space: false }
    }

    /// Inspects an answer of the store on its way to the bus.
    pub fn note(&mut self, answer: &Input) {
        match answer {
            Input::CommitFailed { error: StoreError::Full(_), .. } => self.found_no_space = true,
            Input::CommitFailed { error: error @ StoreError::Fenced { .. }, .. } => {
                self.taken_over.get_or_insert_with(|| error.clone());
            }
            Input::TermIs { term: Ok(current) } if *current > self.term => {
                self.taken_over.get_or_insert(StoreError::Fenced { mine: self.term, current: *current });
            }
            _ => {}
        }
    }

    /// The error that showed a newer term, if any. Recovering again would take the store back from the newer bus.
    pub fn taken_over(&self) -> Option<StoreError> {
        self.taken_over.clone()
    }

    /// Whether a commit found no space. Then clients are throttled from the stop on, without trying to recover first.
    pub fn is_full_disk(&self) -> bool {
        self.found_no_space
    }
}
