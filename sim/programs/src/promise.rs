//! Defines properties by closures, which observe the responses, output and messages of programs.

use dacapo_core::{Event, NodeName};
use dacapo_harness::entry::simulation::{self, Always, Answer, Eventually, Observation};

/// An observation for the closures of a test, in the order in which things happen.
#[derive(Debug, Clone, Copy)]
pub enum Seen<'a> {
    /// A customer has received an answer. Attempts with unknown outcome (a time-out, a 5xx) are repeated; an
    /// [`Answer`] shows them, with times and headers.
    Answer(&'a Answer),
    /// A program has written a line: host and text.
    Said(&'a NodeName, &'a str),
    /// A program has sent a message to another: from, to, and its first line.
    Message(&'a NodeName, &'a NodeName, &'a str),
}

impl<'a> Seen<'a> {
    fn of(observation: Observation<'a>) -> Option<Self> {
        match observation {
            Observation::Answer(answer) => Some(Self::Answer(answer)),
            Observation::Said(host, text) => Some(Self::Said(host, text)),
            Observation::Message(from, to, text) => Some(Self::Message(from, to, text)),
            _ => None,
        }
    }
}

/// Starts the definition of a property: its name (`confirmed_is_there`), and one sentence that people can check.
pub fn promise(name: &'static str, sentence: &'static str) -> Promise {
    Promise(simulation::promise(name, sentence))
}

/// A property whose check is not defined yet.
#[derive(Debug, Clone, Copy)]
pub struct Promise(simulation::Promise);

impl Promise {
    /// Checks every step: `judge` collects what it sees in a state that starts as `start`, and returns an error with a
    /// sentence if the property is violated.
    pub fn always<S: Clone + Send + Sync + 'static>(
        self,
        start: S,
        judge: impl Fn(&mut S, Seen<'_>) -> Result<(), String> + Send + Sync + 'static,
    ) -> Always {
        self.0.all_sights(start, move |state, observation| {
            Seen::of(observation).map_or(Ok(()), |seen| judge(state, seen))
        })
    }

    /// Checks every prefix of the log, in a simulation with a bus: `judge` sees the events in order.
    pub fn events<S: Clone + Send + Sync + 'static>(
        self,
        start: S,
        judge: impl Fn(&mut S, &Event) -> Result<(), String> + Send + Sync + 'static,
    ) -> Always {
        self.0.events(start, judge)
    }

    /// Checks each answer with its times, its headers and the attempts before it, in the order in which answers come.
    pub fn exchanges<S: Clone + Send + Sync + 'static>(
        self,
        start: S,
        judge: impl Fn(&mut S, &Answer) -> Result<(), String> + Send + Sync + 'static,
    ) -> Always {
        self.0.exchanges(start, judge)
    }

    /// Checks all of them at the end, which is where an order of overlapping requests can be searched for.
    pub fn history(self, judge: impl Fn(&[Answer]) -> Result<(), String> + Send + Sync + 'static) -> Eventually {
        self.0.history(judge)
    }

    /// Checks at the end: `gather` collects what it sees in a state, and `judge` checks it when everything is done and
    /// [`inspect`](crate::Simulation::inspect) has its answers.
    pub fn at_the_end<S: Clone + Send + Sync + 'static>(
        self,
        start: S,
        gather: impl Fn(&mut S, Seen<'_>) + Send + Sync + 'static,
        judge: impl Fn(&S) -> Result<(), String> + Send + Sync + 'static,
    ) -> Eventually {
        let gather = move |state: &mut S, observation: Observation<'_>| {
            if let Some(seen) = Seen::of(observation) {
                gather(state, seen);
            }
        };
        self.0.all_sights_at_the_end(start, gather, judge)
    }
}
