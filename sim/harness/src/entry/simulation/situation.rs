//! Situations that a test wants to reach: a campaign that never reached one has not tested it.

use std::sync::Arc;

use dacapo_core::{Event, trace::Record};
use dacapo_properties::{Property, Verdict};

use super::{
    promise::PropertyFactory,
    seen::{Eye, Seen},
};

/// A situation that must happen with some seeds. Created by [`situation`] or [`mark`].
#[derive(Clone)]
pub struct Sometimes {
    pub(super) name: &'static str,
    /// `None` for a mark, which the bus's own properties or the engine count.
    pub(super) make: Option<PropertyFactory>,
}

/// Starts the definition of a situation; its name says what happened, such as `a cancelled seat was sold again`.
pub fn situation(name: &'static str) -> Situation {
    Situation { name }
}

/// A coverage mark of the simulator, such as `conflict` or `redelivery`; see `dacapo list marks` or
/// [`marks`](crate::runs::marks::marks).
pub fn mark(name: &'static str) -> Sometimes {
    Sometimes { name, make: None }
}

/// A situation whose check is not defined yet.
#[derive(Debug, Clone, Copy)]
pub struct Situation {
    name: &'static str,
}

impl Situation {
    /// `met` sees the events of the log in order, collects them in a state that starts as `start`, and returns true
    /// when the situation happens.
    pub fn events<S: Clone + Send + Sync + 'static>(
        self,
        start: S,
        met: impl Fn(&mut S, &Event) -> bool + Send + Sync + 'static,
    ) -> Sometimes {
        self.events_and_answers(start, move |state, seen| match seen {
            Seen::Event(event) => met(state, event),
            Seen::Answer(_) => false,
        })
    }

    /// Like [`events`](Self::events), for events and the answers to customers.
    pub fn events_and_answers<S: Clone + Send + Sync + 'static>(
        self,
        start: S,
        met: impl Fn(&mut S, Seen<'_>) -> bool + Send + Sync + 'static,
    ) -> Sometimes {
        let met = Arc::new(met);
        let make: PropertyFactory = Arc::new(move || {
            let (state, met) = (start.clone(), Arc::clone(&met));
            let met = move |state: &mut S, seen: Seen<'_>| met(state, seen);
            Box::new(Counter { name: self.name, eye: Eye::default(), state, met, count: 0 })
        });
        Sometimes { name: self.name, make: Some(make) }
    }
}

/// Counts a situation in a run. It is a property that never fails.
struct Counter<S, M> {
    name: &'static str,
    eye: Eye,
    state: S,
    met: M,
    count: u64,
}

impl<S: Send, M: Fn(&mut S, Seen<'_>) -> bool + Send> Property for Counter<S, M> {
    fn name(&self) -> &'static str {
        self.name
    }

    fn sentence(&self) -> &'static str {
        "a situation that should be met now and then"
    }

    fn source(&self) -> &'static str {
        "the test itself"
    }

    fn observe(&mut self, record: &Record) -> Verdict {
        let Self { eye, state, met, count, .. } = self;
        let result = eye.look(record, |sight| {
            *count += u64::from(Seen::of(sight).is_some_and(|seen| met(state, seen)));
            Ok(())
        });
        result.expect("counting objects to nothing");
        Ok(())
    }

    fn checks(&self) -> u64 {
        self.count
    }

    fn sometimes(&self) -> Vec<(&'static str, u64)> {
        vec![(self.name, self.count)]
    }
}
