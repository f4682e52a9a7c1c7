//! The role that each host has played in a run, judged by its traffic.

use std::collections::BTreeSet;

use dacapo_core::{NodeName, ServiceName};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct HostReport {
    pub(crate) name: NodeName,
    pub(crate) service: ServiceName,
    pub(crate) role: HostRole,
    /// The requests that caused a message to this host before their response.
    pub(crate) asked_by: BTreeSet<u32>,
    /// The hosts that have connected to it.
    pub(crate) callers: BTreeSet<NodeName>,
    /// How often it has started, and whether it runs at the end.
    pub(crate) starts: u64,
    pub(crate) is_running: bool,
    /// Whether it has run alongside the test, unlike a migration.
    pub(crate) is_lasting: bool,
    /// The last error that it has printed, or why it has ended.
    pub(crate) said: String,
}

/// Only a traced run can distinguish all of these.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum HostRole {
    /// It serves the test, or works for those that do.
    Application,
    /// It only forwards requests.
    Proxy,
    /// A database, cache or broker: applications call it, and it calls no database or provider itself.
    Store,
    /// A provider, a mail server, or a server that nobody calls.
    Other,
}
