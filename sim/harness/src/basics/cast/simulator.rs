//! The name under which the simulator itself writes records.

use dacapo_core::NodeName;

/// The host to which the trace attributes faults and healing.
pub fn simulator() -> NodeName {
    NodeName::of("simulator")
}
