//! The name under which the simulator itself writes records.

use dacapo_core::NodeName;

/// Whose doing faults and healing are in the trace.
pub fn simulator() -> NodeName {
    NodeName::of("simulator")
}
