//! One form for the file calls that the preloaded library reports, whether cheaply for trials or in full for stories.

use std::borrow::Cow;

use dacapo_preload::observed::{
    Call, Verb,
    steps::{StepCall, StepKind},
};

use super::event::{Event, Operation, Outcome};
use crate::script::Resource;

pub(super) struct FileCall<'a> {
    pub(super) verb: Verb,
    pub(super) path: Cow<'a, str>,
    /// A count of bytes, or a negated `errno`.
    pub(super) result: i64,
    pub(super) offset: Option<u64>,
    /// The first bytes that are read or written, or a second path.
    pub(super) data: &'a [u8],
    /// Whether this is known to be the first lock of an SQLite transaction. The cheap reports for trials include no other lock.
    pub(super) is_first_lock: bool,
}

impl<'a> FileCall<'a> {
    pub(super) fn from_call(&Call { verb, path, result, offset, data, .. }: &Call<'a>) -> Self {
        Self { verb, path: String::from_utf8_lossy(path), result, offset, data, is_first_lock: false }
    }

    pub(super) fn from_step(&StepCall { kind, path, result, offset, data, .. }: &StepCall<'a>) -> Self {
        let verb = match kind {
            StepKind::Open => Verb::Open,
            StepKind::Read => Verb::Read,
            StepKind::Create => Verb::Create,
            StepKind::Write => Verb::Write,
            StepKind::Sync => Verb::Sync,
            StepKind::Rename => Verb::Rename,
            StepKind::Delete => Verb::Delete,
            StepKind::Lock => Verb::LockShared,
            StepKind::Unlock => Verb::Unlock,
            _ => Verb::Wake,
        };
        Self { verb, path: String::from_utf8_lossy(path), result, offset, data, is_first_lock: kind == StepKind::Lock }
    }

    /// Whether the call failed to open a file.
    pub(super) fn is_miss(&self) -> bool {
        self.verb == Verb::Open && self.result < 0
    }

    /// The path that the file has afterwards.
    pub(super) fn target(&self) -> Cow<'a, str> {
        if matches!(self.verb, Verb::Rename | Verb::Link) {
            String::from_utf8_lossy(self.data)
        } else {
            self.path.clone()
        }
    }

    /// Returns the event for this call, if the file is an ordinary one.
    pub(super) fn event(&self) -> Event {
        let operation = match self.verb {
            Verb::Open => Operation::Open,
            Verb::Read => Operation::Read,
            Verb::Create | Verb::MakeFolder => Operation::Insert,
            Verb::Write => Operation::Change,
            Verb::Truncate => Operation::Truncate,
            Verb::Rename => Operation::Rename,
            Verb::Link => Operation::Link,
            Verb::Delete => Operation::Delete,
            _ => return Event { operation: Operation::Upkeep, ..Event::default() },
        };
        let outcome = if self.result < 0 { Outcome::Failed } else { Outcome::Done };
        let mut event = Event::on(Resource::File(self.path.to_string()), operation, outcome);
        if matches!(operation, Operation::Rename | Operation::Link) && outcome == Outcome::Done {
            event.writes.push(Resource::File(self.target().into_owned()));
        }
        event
    }
}
