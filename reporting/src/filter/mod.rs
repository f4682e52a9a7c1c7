//! The filter language: `type:Transfer* key:acc-7 -source:users pence>1000 "free text"`.
//!
//! The viewer and the command line use the same language. [`Filter::parse`] reads a filter, and `Display` prints one
//! that parses to the same. The store answers what its indexes can ([`Filter::query`]); the rest is checked here
//! ([`Filter::matches`]). There are no parentheses: for complex conditions, use `dacapo events --json` with another
//! tool.

mod clock;
mod matching;
mod parse;
mod pattern;
mod print;
mod query;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use dacapo_core::{NameError, Position, WallTime};

pub use self::pattern::Pattern;

/// For `--help`, and for the viewer's page of help.
pub const HELP: &str = "\
Filters:
  key:acc-7          events on this key
  type:Transfer*     events of this type
  source:accounts    events published by this source
  service:accounts   events that this service handles
  corr:4f2a          events of this correlation, that is of one request
  cause:9c1b         events caused by the event with this id
  id:9c1b            the event with this id
  status:parked      events in this state: completed, redelivered, skipped,
                     parked, pending; in a recorded run also conflict
  pence>1000         a field of the payload, compared with = != > >= < <=
  after:, before:    a position (120), a time since the first event (12.5s), a
                     time today (18:04), or a date (2026-11-21,
                     2026-11-21T08:15, in UTC unless a zone follows); after:
                     includes the time, but not the position
  18:04              events of that minute today, in UTC; in another zone:
                     18:04+01:00
  ada, \"free text\"   events whose type, key or payload contains this text, in
                     capitals or not

A space means \"and\", a comma \"or\", a minus sign before a condition \"not\",
and * stands for any text. Between quotation marks, a space or a comma is itself,
and so is any character after a backslash.";

/// A filter: every term must hold.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Filter {
    /// In the order in which they were given.
    pub terms: Vec<Term>,
}

/// A condition, or its opposite.
#[derive(Debug, Clone, PartialEq)]
pub struct Term {
    /// It must not hold.
    pub negated: bool,
    /// The condition.
    pub what: What,
}

/// The condition of a term.
#[derive(Debug, Clone, PartialEq)]
pub enum What {
    /// A part of the event; one of the patterns must match.
    Field(Field, Vec<Pattern>),
    /// A service has handled the event, or is to handle it, and one of the patterns matches that service's name.
    Service(Vec<Pattern>),
    /// The event has one of these statuses with some service.
    Status(Vec<Status>),
    /// At or after a time, or after a position.
    After(Bound),
    /// Before a time or position.
    Before(Bound),
    /// A field of the payload.
    Payload {
        /// Its name; dots lead into objects.
        path: String,
        /// How it is compared.
        comparison: Comparison,
        /// `!=` must hold for all of these values, and any other comparison for one.
        values: Vec<Pattern>,
    },
    /// The type, the key or the payload contains one of these texts, ignoring case.
    Text(Vec<Pattern>),
}

/// A part of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Field {
    /// `key:`
    Key,
    /// `type:`
    Type,
    /// `corr:`
    Correlation,
    /// `cause:`
    Causation,
    /// `source:`
    Source,
    /// `id:`
    Id,
}

impl Field {
    /// All of them.
    pub(crate) const ALL: [Self; 6] =
        [Self::Key, Self::Type, Self::Correlation, Self::Causation, Self::Source, Self::Id];

    /// Its name in a filter.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Key => "key",
            Self::Type => "type",
            Self::Correlation => "corr",
            Self::Causation => "cause",
            Self::Source => "source",
            Self::Id => "id",
        }
    }
}

/// How far a service has come with an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Status {
    /// The service has handled the event.
    Completed,
    /// The service has handled the event, but not at the first attempt.
    Redelivered,
    /// The service was told to skip the event.
    Skipped,
    /// The service's lane is parked at the event.
    Parked,
    /// The service takes the event, and has not ended it.
    Pending,
    /// What the event depends on had changed: a completion of it got a conflict, or a publish of it failed before it
    /// entered the log. Only a trace shows this.
    Conflict,
}

impl Status {
    /// All of them.
    pub(crate) const ALL: [Self; 6] =
        [Self::Completed, Self::Redelivered, Self::Skipped, Self::Parked, Self::Pending, Self::Conflict];

    /// Its name in a filter.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Completed => "completed",
            Self::Redelivered => "redelivered",
            Self::Skipped => "skipped",
            Self::Parked => "parked",
            Self::Pending => "pending",
            Self::Conflict => "conflict",
        }
    }
}

/// A point in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bound {
    /// By number.
    Position(Position),
    /// By the wall clock.
    Time(WallTime),
    /// In microseconds since the log's first event; becomes a time in [`Filter::resolve`].
    Since(u64),
}

/// How a field of the payload is compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Comparison {
    /// `=`
    Equal,
    /// `!=`
    Different,
    /// `>`
    Greater,
    /// `>=`
    AtLeast,
    /// `<`
    Less,
    /// `<=`
    AtMost,
}

impl Comparison {
    /// Longer signs come first, so that the first match is the right one.
    const ALL: [Self; 6] = [Self::AtLeast, Self::AtMost, Self::Different, Self::Equal, Self::Greater, Self::Less];

    /// Its sign in a filter.
    pub(crate) const fn sign(self) -> &'static str {
        match self {
            Self::Equal => "=",
            Self::Different => "!=",
            Self::Greater => ">",
            Self::AtLeast => ">=",
            Self::Less => "<",
            Self::AtMost => "<=",
        }
    }
}

/// What a filter needs to know about an event besides its content.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EventOutcomes {
    /// The services that take it.
    pub services: BTreeSet<String>,
    /// The statuses of the event with those services.
    pub statuses: BTreeSet<Status>,
}

/// Why a text is not a valid filter.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoFilter {
    /// There is no such field.
    #[error(
        "there is no field {0:?} to filter by; use key, type, corr, cause, source, id, service, status, after or before"
    )]
    Field(String),
    /// There is no value after the colon.
    #[error("{0:?} has no value; write for example key:acc-7")]
    Empty(String),
    /// A bound is neither a position nor a time.
    #[error(
        "{0:?} is not a place in the log; use a position (120), a time since the first event (12.5s), a time today \
         (18:04), or a date (2026-11-21T08:15:00Z)"
    )]
    Bound(String),
    /// There is no such status.
    #[error("there is no status {0:?}; use completed, redelivered, skipped, parked, pending or conflict")]
    Status(String),
    /// The filter asks for conflicts, but the log has no trace.
    #[error(
        "status:conflict needs a recorded run, since a store does not record conflicts; record one with \
         `dacapo replay SEED --view`"
    )]
    Conflict,
    /// Larger or smaller than something that is not a number.
    #[error("{0:?} does not compare with a number; write for example pence>1000")]
    Number(String),
    /// Digits with commas may be one number, or several.
    #[error("{0:?} does not compare with a number; write pence=1000 for one, or pence=\"1\",\"2\" for either of two")]
    Grouped(String),
    /// An open quotation mark.
    #[error("the closing quotation mark is missing")]
    Quote,
    /// A value is not a valid name.
    #[error("{0}")]
    Name(#[from] NameError),
}

impl Filter {
    /// A filter for one exact value.
    pub(crate) fn of(field: Field, value: &str) -> Self {
        Self { terms: vec![Term { negated: false, what: What::Field(field, vec![Pattern::exact(value)]) }] }
    }

    /// A filter for the events that contain a text.
    pub(crate) fn of_text(text: &str) -> Self {
        Self { terms: vec![Term { negated: false, what: What::Text(vec![Pattern::exact(text)]) }] }
    }

    /// Whether a bound counts from the log's first event.
    pub fn needs_first(&self) -> bool {
        let since = |what: &What| matches!(what, What::After(Bound::Since(_)) | What::Before(Bound::Since(_)));
        self.terms.iter().any(|term| since(&term.what))
    }

    /// Whether it asks how services processed events, which only a store knows.
    pub fn needs_outcomes(&self) -> bool {
        self.terms.iter().any(|term| matches!(term.what, What::Status(_) | What::Service(_)))
    }

    /// Whether it asks what only a trace can tell.
    pub(crate) fn needs_trace(&self) -> bool {
        let conflict = |what: &What| matches!(what, What::Status(statuses) if statuses.contains(&Status::Conflict));
        self.terms.iter().any(|term| conflict(&term.what))
    }

    /// Turns the bounds that count from the log's first event into wall times.
    pub fn resolve(&mut self, first: WallTime) {
        for term in &mut self.terms {
            if let What::After(bound) | What::Before(bound) = &mut term.what
                && let Bound::Since(since) = *bound
            {
                *bound = Bound::Time(WallTime(first.0.saturating_add(since)));
            }
        }
    }
}
