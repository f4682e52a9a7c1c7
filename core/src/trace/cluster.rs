//! The trace records of several buses on a replicated database. The simulator writes them, and trusts no bus's own claims.

use std::{fmt, sync::Arc};

use serde::{Deserialize, Serialize};

use crate::{Event, NodeName, Position, Term};

/// What happened in a cluster.
#[derive(Debug, Clone, PartialEq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum InCluster {
    /// A write of this node has entered the primary. It is not replicated yet.
    Wrote {
        /// Counts the writes of a run from 1, also those that are lost later.
        number: u64,
        /// What it does.
        kind: WriteKind,
        /// The term that its writer named.
        term: Term,
    },
    /// This node has learnt that its commit or takeover is durable.
    Acknowledged {
        /// Which write.
        number: u64,
    },
    /// A replica has become the primary.
    FailedOver {
        /// The last write that it has.
        kept: u64,
        /// How many durable writes it lacks: none in an honest database.
        lost: u64,
        /// The end of its log.
        position: Position,
    },
    /// No fault keeps this bus from leading.
    Unhindered {},
    /// A fault may keep this bus from leading.
    Hindered {
        /// Which.
        reason: String,
    },
    /// A reader has got a part of the log over HTTP.
    Read {
        /// From which bus.
        bus: NodeName,
        /// The last step before it asked.
        asked: u64,
        /// It wanted the events after this position.
        after: Position,
        /// It demanded a log that reaches this position.
        at_least: Position,
        /// What it got.
        events: Vec<Arc<Event>>,
        /// How far the log was said to reach.
        end: Position,
    },
}

/// What a write does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum WriteKind {
    /// A bus takes the lead.
    Takeover,
    /// The leader adds to the log.
    Commit,
    /// The leader shows that it is alive.
    Beat,
    /// The leader gives up the lead.
    Handover,
    /// A bus has noticed a loss, and stops all.
    Halt,
    /// An operator accepts the loss.
    Acceptance,
}

impl InCluster {
    /// Whether it happens all the time, also without faults.
    pub fn is_routine(&self) -> bool {
        matches!(
            self,
            Self::Wrote { kind: WriteKind::Commit | WriteKind::Beat, .. }
                | Self::Acknowledged { .. }
                | Self::Read { .. }
        )
    }
}

impl fmt::Display for InCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Wrote { number, kind, term } => write!(f, "writes {kind} in term {term} (write {number})"),
            Self::Acknowledged { number } => write!(f, "hears that write {number} is durable"),
            Self::FailedOver { kept, lost, position } => write!(
                f,
                "fails over to a replica that ends with write {kept} at position {position}, and lacks {lost} durable \
                 writes"
            ),
            Self::Unhindered {} => f.write_str("could lead"),
            Self::Hindered { reason } => write!(f, "is hindered: {reason}"),
            Self::Read { bus, after, events, end, .. } => {
                write!(f, "reads {} events after position {after} from {bus}, which shows up to {end}", events.len())
            }
        }
    }
}

impl fmt::Display for WriteKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Takeover => "a takeover",
            Self::Commit => "a commit",
            Self::Beat => "a beat",
            Self::Handover => "a handover",
            Self::Halt => "a halt",
            Self::Acceptance => "the acceptance of a loss",
        })
    }
}
