//! The stacks of applications.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// A call that is under way.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct Frame {
    /// The file as the runtime names it. For Go, that is its path when it was compiled.
    pub(crate) path: String,
    /// The first line of a file is 1.
    pub(crate) line: u32,
    /// Such as `wallet` in Python, and `main.(*Shop).pay` in Go.
    pub(crate) function: String,
    /// The line at which the function begins, if the runtime knows it. In Python, that is the line of its first decorator.
    pub(crate) first_line: Option<u32>,
}

/// The frames that have led to a call, those of libraries too. The innermost is first. It is empty if they are not known.
pub(crate) type Stack = Arc<[Frame]>;
