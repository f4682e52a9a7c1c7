//! Queries of the journal about what applications do while they handle no request.

use super::{
    EventId,
    journal::{Entry, Journal, Target},
};
use crate::{observe::event::Operation, script::AccessKind};

impl Journal {
    /// Whether a host is neither a store nor a provider.
    pub(crate) fn is_application(&self, host: usize) -> bool {
        let program = &self.programs[host];
        !program.is_provider && (!program.is_server || self.fronts.contains(&host))
    }

    /// Returns the shape and time of each query that has found something, from the event `first` on.
    pub(crate) fn finds_since(&self, first: EventId) -> impl Iterator<Item = (u64, u64)> {
        let queries = self.events[first..].iter().filter(|event| matches!(event.target, Target::Database(_)));
        let finds = queries.filter(|event| event.kind == AccessKind::Read && !event.is_empty);
        finds.map(|event| (event.shape, event.stamp.at_ns))
    }

    /// Returns the shape and time of each write by an application, from the event `first` on. Writes to logs do not count.
    pub(crate) fn writes_since(&self, first: EventId) -> impl Iterator<Item = (u64, u64)> {
        let is_write = |event: &&Entry| {
            let may_be_log = event.target == Target::File(Operation::Change);
            self.is_application(event.host) && event.writes.iter().any(|it| !may_be_log || self.data_files.contains(it))
        };
        self.events[first..].iter().filter(is_write).map(|event| (event.shape, event.stamp.at_ns))
    }
}
