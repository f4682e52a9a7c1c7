//! Checkers: properties that judge the history of a run's clients when it is over.
//! An operation's *function* `f` says what it does, such as `read`. `succeeded()` is the step at which it succeeded, or
//! else `None`, which is less than any step.
//!
//! | module | content |
//! |---|---|
//! | `set`, `queue`, `bank` | the rules of each of these checkers |
//! | `register` | the operations of each key, and the few of them that contradict each other |
//! | `linearizable` | the search for an order of operations |
//! | `lines`, `value` | parsing of the entries that a client prints, and a canonical form for each value |
//! | `amount`, `delays` | exact sums; the latest time at which an abandoned request may still arrive |

mod amount;
mod bank;
#[cfg(test)]
mod brute_force;
mod delays;
mod linearizable;
pub(crate) mod lines;
mod queue;
mod register;
mod set;
#[cfg(test)]
mod tests;
mod value;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    str::FromStr,
};

use dacapo_core::trace::{
    Record,
    history::{EntryType, History, NULL, Operation, told},
};
use dacapo_harness::{entry::simulation::Eventually, runs::engine::phases::beyond_limits};
use dacapo_properties::{Property, Verdict, Violation};

use self::delays::Delays;
use crate::{swarm::USUAL_RUN_US, warning::Warning};

/// A property of the history that [clients](crate::Program::client) print. Each key is judged by itself.
///
/// ```no_run
/// use dacapo_programs::{Checker, prelude::*};
///
/// Simulation::of_programs([executable("store", 3, "./store"), executable("client", 4, "./client").client()])
///     .eventually(Checker::Register)
///     .check(seeds(100));
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Checker {
    /// `add` and `read`: the last read of each process has what was added or seen, and nothing that failed.
    Set,
    /// `read`, `write` and `cas` are linearizable. A register begins as null.
    Register,
    /// `enqueue`, `dequeue` and `drain`: what was enqueued comes out, and nothing else.
    Queue,
    /// Nothing comes out of a queue twice.
    QueueOnce,
    /// Nothing overtakes what was in a queue before it.
    QueueOrdered,
    /// `transfer` and `read`: all reads have the same total, and no negative balance.
    Bank,
}

impl Checker {
    const ALL: [Self; 6] = [Self::Set, Self::Register, Self::Queue, Self::QueueOnce, Self::QueueOrdered, Self::Bank];

    /// Its name as a property, and its sentence.
    fn words(self) -> (&'static str, &'static str) {
        match self {
            Self::Set => ("set", "what was added is there in the end, and nothing that failed"),
            Self::Register => {
                ("register", "the operations on each key have an order that fits their times and results")
            }
            Self::Queue => ("queue", "what was enqueued comes out, and nothing else"),
            Self::QueueOnce => ("queue_once", "nothing comes out twice"),
            Self::QueueOrdered => ("queue_ordered", "nothing overtakes what was enqueued before it"),
            Self::Bank => ("bank", "the total never changes, and no balance is negative"),
        }
    }

    /// The functions that this checker understands: the values of `"f"` in a history.
    fn functions(self) -> &'static [&'static str] {
        match self {
            Self::Set => &["add", "read"],
            Self::Register => &["read", "write", "cas"],
            Self::Queue | Self::QueueOnce | Self::QueueOrdered => &["enqueue", "dequeue", "drain"],
            Self::Bank => &["transfer", "read"],
        }
    }

    /// The situation that must occur in some run. Otherwise the checker has checked nothing.
    fn situation(self) -> &'static str {
        match self {
            Self::Set => "an add that succeeds before the last read of its set",
            Self::Register => "a read or cas that succeeds, of a register that is written",
            Self::Queue | Self::QueueOnce | Self::QueueOrdered => "an element that goes through a queue",
            Self::Bank => "a read of balances before a transfer, and one after it",
        }
    }

    pub(crate) fn property(self) -> Box<dyn Property> {
        Box::new(CheckerRun::new(self))
    }

    fn knows(self, operation: &Operation) -> bool {
        self.functions().iter().any(|f| operation.is(f))
    }

    /// Lists up to three functions of these operations that this checker does not know.
    fn unknown<'a>(self, operations: impl Iterator<Item = &'a Operation>) -> Option<String> {
        let names: BTreeSet<&str> = operations.filter(|it| !self.knows(it)).map(|it| it.invoked.f.as_str()).collect();
        names.into_iter().take(3).map(|f| format!("{:?}", told(f))).reduce(|all, next| format!("{all}, {next}"))
    }

    /// Judges one key. Returns the number of checks that could have failed.
    fn judge(self, key: &Key<'_>) -> Result<u64, Flaw> {
        let judged = match self {
            Self::Set => set::judge(key),
            Self::Register => register::judge(key),
            Self::Queue => queue::loses_nothing(key),
            Self::QueueOnce => queue::doubles_nothing(key),
            Self::QueueOrdered => queue::keeps_order(key),
            Self::Bank => bank::judge(key),
        };
        // An element that was put in without a value cannot be followed.
        let mut puts = key.succeeded("add").chain(key.succeeded("enqueue")).filter(|it| self.knows(it));
        if let (Ok(_), Some(unnamed)) = (&judged, puts.find(|it| it.argument() == NULL)) {
            return Err(Flaw::malformed(unnamed, "given, in its `invoke` or its `ok`"));
        }
        let Err(Flaw::Violated(message, steps)) = &judged else { return judged };
        let is_written = self.functions().iter().any(|f| *f != "read" && key.has(f));
        // An unknown operation such as `put` or `remove` may explain the violation. But if the key has writes that this checker
        // knows, then operations of other checkers are about something else, and so are those without a value, such as a login.
        let may_explain = |it: &&Operation| {
            let may_have_acted = it.outcome() != EntryType::Fail && Some(&it.began.step) < steps.last();
            let is_about_something_else =
                is_written && (it.argument() == NULL || Self::ALL.iter().any(|other| other.knows(it)));
            may_have_acted && !is_about_something_else
        };
        let Some(unknown) = self.unknown(key.operations.iter().copied().filter(may_explain)) else { return judged };
        Err(Flaw::Undecided(format!(
            "{message}, but it does not know what {unknown} does; use one of {} as \"f\", or give other operations a key of \
             their own",
            self.functions().join(", ")
        )))
    }
}

/// Formats the checker as `--check` takes it: `set`, `queue-once`.
impl fmt::Display for Checker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.words().0.replace('_', "-"))
    }
}

impl FromStr for Checker {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        Self::ALL.into_iter().find(|checker| checker.words().0 == name.trim().replace('-', "_")).ok_or_else(|| {
            format!("there is no check {name:?}; use one of: {}", Self::ALL.map(|it| it.to_string()).join(", "))
        })
    }
}

impl From<Checker> for Eventually {
    fn from(checker: Checker) -> Self {
        Self::from(move || CheckerRun::new(checker))
    }
}

/// The operations on one key, in the order in which they began.
struct Key<'a> {
    /// The text that names the key in messages, such as ` of "a"`. It is empty if the operations name no key.
    label: String,
    operations: Vec<&'a Operation>,
    /// The step at which the faults were over.
    healed: u64,
    /// Whether the run has [`Warning::EarlyRead`], and this key was read early. The other runs of its campaign judge losses.
    has_read_early: bool,
    delays: &'a Delays,
}

impl<'a> Key<'a> {
    fn all(&self, f: &str) -> impl DoubleEndedIterator<Item = &'a Operation> {
        self.operations.iter().copied().filter(move |operation| operation.is(f))
    }

    fn succeeded(&self, f: &str) -> impl DoubleEndedIterator<Item = &'a Operation> {
        self.all(f).filter(|operation| operation.succeeded().is_some())
    }

    fn has(&self, f: &str) -> bool {
        self.all(f).next().is_some()
    }

    /// Groups the operations of a function that have not failed by their arguments.
    fn not_failed(&self, f: &str) -> BTreeMap<&'a str, Vec<&'a Operation>> {
        let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for operation in self.all(f).filter(|it| it.outcome() != EntryType::Fail) {
            all.entry(operation.argument()).or_default().push(operation);
        }
        all
    }

    /// Finds an element that no operation of the function `f` can have put in. `shown` pairs each element with the operation that
    /// first returned it. The result is such a pair, plus a failed operation that tried to put the element in, if there is one.
    fn unexplained(
        &self,
        f: &str,
        shown: impl IntoIterator<Item = (&'a str, &'a Operation)>,
    ) -> Option<(&'a str, &'a Operation, Option<&'a Operation>)> {
        let sources = self.not_failed(f);
        let mut shown: Vec<_> = shown.into_iter().collect();
        shown.sort_by_key(|(_, operation)| operation.succeeded());
        // If the server chooses the id, an operation without a response has no value. Each of these explains one element.
        let mut unnamed = sources.get(NULL).into_iter().flatten();
        let (element, operation) = shown.into_iter().find(|(element, operation)| {
            let is_in_time = |source: &&Operation| Some(source.began.step) < operation.succeeded();
            let has_named_source = sources.get(element).is_some_and(|all| all.iter().any(is_in_time));
            let is_explained = has_named_source || unnamed.next().is_some_and(is_in_time);
            !is_explained
        })?;
        Some((element, operation, self.all(f).find(|it| it.argument() == element && it.outcome() == EntryType::Fail)))
    }
}

/// Why a history does not pass.
#[derive(Debug)]
enum Flaw {
    /// What is wrong, and the steps of the operations that contradict each other.
    Violated(String, Vec<u64>),
    /// Why the history cannot be judged, and what to do about it.
    Undecided(String),
}

impl Flaw {
    fn violated<'a>(message: String, operations: impl IntoIterator<Item = &'a Operation>) -> Self {
        let mut steps: Vec<u64> = operations.into_iter().flat_map(Operation::steps).collect();
        steps.sort_unstable();
        steps.dedup();
        Self::Violated(message, steps)
    }

    fn malformed(operation: &Operation, wanted: &str) -> Self {
        Self::Undecided(format!(
            "the value of {}'s `{operation}` is not {wanted}; correct the client",
            operation.client
        ))
    }
}

/// The items of the list that an operation has returned. Null is an empty list.
fn items(operation: &Operation) -> Result<Vec<&str>, Flaw> {
    match operation.result() {
        NULL => Ok(Vec::new()),
        list => value::list(list).ok_or_else(|| Flaw::malformed(operation, "a list")),
    }
}

/// The state of a checker during one run.
struct CheckerRun {
    checker: Checker,
    history: History,
    delays: Delays,
    has_read_early: bool,
    checks: u64,
}

impl CheckerRun {
    fn new(checker: Checker) -> Self {
        Self { checker, history: History::default(), delays: Delays::default(), has_read_early: false, checks: 0 }
    }

    /// Returns the number of checks that could have failed. A violation on one key takes precedence over an undecided key.
    fn judge(&self) -> Result<u64, Flaw> {
        let Self { checker, history, delays, .. } = self;
        if !history.operations.iter().any(|operation| checker.knows(operation)) {
            let others = checker.unknown(history.operations.iter()).map_or_default(|it| format!(", only {it}"));
            return Err(Flaw::Undecided(format!(
                "no client has printed an operation that it knows ({}){others}; print one JSON object a line, such as \
                 {{\"process\":0,\"type\":\"invoke\",\"f\":\"{}\",\"value\":3}}",
                checker.functions().join(", "),
                checker.functions()[0]
            )));
        }
        let mut keys: BTreeMap<Option<&str>, Vec<&Operation>> = BTreeMap::new();
        history.operations.iter().for_each(|it| keys.entry(it.invoked.key.as_deref()).or_default().push(it));
        let (mut checks, mut first_undecided) = (0, None);
        for (name, operations) in keys {
            let label = name.map_or_default(|name| format!(" of {}", told(name)));
            let healed_step = history.healed.unwrap_or(u64::MAX);
            let last_read = operations.iter().rfind(|it| ["read", "dequeue", "drain"].iter().any(|f| it.is(f)));
            // The client has waited as long as a usual run lasts, but the faults of this run have lasted longer.
            let is_early =
                last_read.is_some_and(|read| read.began.at.0 >= USUAL_RUN_US && read.began.step < healed_step);
            let has_read_early = self.has_read_early && is_early;
            match checker.judge(&Key { label, operations, healed: healed_step, has_read_early, delays }) {
                Ok(more) => checks += more,
                Err(undecided @ Flaw::Undecided(_)) => first_undecided = first_undecided.or(Some(undecided)),
                Err(violated) => return Err(violated),
            }
        }
        first_undecided.map_or(Ok(checks), Err)
    }
}

impl Property for CheckerRun {
    fn name(&self) -> &'static str {
        self.checker.words().0
    }

    fn sentence(&self) -> &'static str {
        self.checker.words().1
    }

    fn source(&self) -> &'static str {
        "docs/guides/programs.md"
    }

    fn observe(&mut self, record: &Record) -> Verdict {
        self.history.observe(record);
        self.delays.observe(record);
        self.has_read_early |= Warning::EarlyRead.text_in(record).is_some();
        Ok(())
    }

    fn finish(&mut self) -> Verdict {
        let (property, sentence) = self.checker.words();
        self.checks = self.judge().map_err(|flaw| match flaw {
            Flaw::Violated(message, steps) => Violation { property, sentence, step: 0, message, steps },
            Flaw::Undecided(reason) => {
                beyond_limits(0, format!("the check `{}` cannot judge this run: {reason}", self.checker))
            }
        })?;
        Ok(())
    }

    fn checks(&self) -> u64 {
        self.checks
    }

    fn sometimes(&self) -> Vec<(&'static str, u64)> {
        vec![(self.checker.situation(), self.checks)]
    }

    fn functions(&self) -> &'static [&'static str] {
        self.checker.functions()
    }
}
