//! Reads the stack of a thread that sends data or uses a file, from the memory of its stopped process.
//!
//! Reporting no frame is better than reporting a wrong one:
//!
//! * A runtime is read only in the versions whose memory layout is known.
//! * A stack that does not reach its proper end is dropped entirely. A bad pointer only makes a read fail.
//! * Frames that have merely started a server or an event loop are dropped.
//! * If a runtime sends later or from elsewhere, the stack is that of the one caller that is known to have requested the send.
//!
//! | module | content |
//! |---|---|
//! | `reader` | what is done at each stop of a thread |
//! | `memory`, `elf` | the memory of a process, and the files that it has loaded |
//! | `python`, `go` | the runtimes |
//! | `starters` | the frames that have merely started a server or an event loop |

#[cfg(all(target_os = "linux", not(elsewhere)))]
mod elf;
#[cfg(all(target_os = "linux", not(elsewhere)))]
mod go;
#[cfg(all(target_os = "linux", not(elsewhere)))]
mod memory;
#[cfg(all(target_os = "linux", not(elsewhere)))]
mod python;
#[cfg(all(target_os = "linux", not(elsewhere)))]
pub(crate) mod reader;
mod starters;

use std::sync::Arc;

use dacapo_picture::detail::meaning;

pub(crate) use crate::script::Frame;

/// A deeper stack is assumed to be a cycle of pointers. Python allows 1,000 frames by default.
const FRAMES_MAX: usize = 2_000;

/// The frames that led to a call, including those of libraries. The innermost is first.
pub(crate) type Stack = Arc<[Frame]>;

impl From<&Frame> for meaning::Frame {
    fn from(frame: &Frame) -> Self {
        Self::new(&frame.path, frame.line, &frame.function)
    }
}
