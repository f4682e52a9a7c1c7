//! The state of the links between hosts, computed from the active faults and cached until a fault begins or ends.

use std::sync::Arc;

use dacapo_core::NodeName;
use dacapo_harness::runs::engine::faults::{FaultTable, LinkState};

use super::network::HostId;

/// One direction of a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Link {
    pub(crate) latency_us: u64,
    pub(crate) state: LinkState,
}

/// The latency of a link without faults, in microseconds.
pub(crate) type BaseLatency = Box<dyn Fn(&NodeName, &NodeName) -> u64 + Send>;

/// All links.
pub(crate) struct Links {
    names: Arc<[NodeName]>,
    base: BaseLatency,
    /// By (from, to): what was computed last, and the fault table's count of changes then.
    cache: Vec<Option<(u64, Link)>>,
}

impl Links {
    pub(crate) fn new(names: &Arc<[NodeName]>, base: BaseLatency) -> Self {
        Self { names: Arc::clone(names), base, cache: vec![None; names.len() * names.len()] }
    }

    /// How many hosts there are.
    pub(crate) fn hosts(&self) -> usize {
        self.names.len()
    }

    pub(crate) fn link(&mut self, faults: &FaultTable, from: HostId, to: HostId) -> Link {
        let cached = &mut self.cache[from.0 * self.names.len() + to.0];
        if let Some((changes, link)) = cached
            && *changes == faults.changes()
        {
            return *link;
        }
        let (one, other) = (&self.names[from.0], &self.names[to.0]);
        let latency_us = (self.base)(one, other) + faults.extra_latency_us(one, other);
        let link = Link { latency_us, state: faults.link_state(one, other) };
        *cached = Some((faults.changes(), link));
        link
    }
}
