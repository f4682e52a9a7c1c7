//! The options of a container runtime, apart from the image and its mounts.

use serde::{Deserialize, Serialize};

/// How a container is run. Its limits are shown to its programs, and not enforced.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RuntimeSpec {
    /// Whether an init process runs first. The command is then not process 1, so signals act on it as on any process.
    pub(crate) has_init: bool,
    pub(crate) has_terminal: bool,
    pub(crate) has_open_input: bool,
    pub(crate) memory_bytes: Option<u64>,
    /// The CPU limit, in thousandths of a processor.
    pub(crate) millicpus: Option<u64>,
    pub(crate) pids: Option<u64>,
}
