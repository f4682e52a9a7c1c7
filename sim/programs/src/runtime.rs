//! What a container runtime is asked for, besides an image and its mounts.

use serde::{Deserialize, Serialize};

/// How a container is run. Its limits are shown to its programs, and not enforced.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RuntimeSpec {
    /// Its command would not be process 1, so signals act on it as on any process.
    pub(crate) has_init: bool,
    pub(crate) has_terminal: bool,
    pub(crate) has_open_input: bool,
    pub(crate) memory_bytes: Option<u64>,
    /// Thousandths of a processor.
    pub(crate) millicpus: Option<u64>,
    pub(crate) pids: Option<u64>,
}
