//! An *exchange* is a request with its response. Also has the size limits of a recording.

use dacapo_core::ServiceName;

use super::{Context, InProcess};
use crate::observe::protocols::http::Message;

/// The most requests of a recording, the largest body, and the most bytes of all bodies.
pub(crate) const REQUESTS_MAX: usize = 5_000;
pub(crate) const BODY_BYTES_MAX: usize = 8 << 20;
pub(crate) const BYTES_MAX: usize = 256 << 20;

/// A recorded request with its response, whose body is not compressed.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Exchange {
    pub(crate) service: ServiceName,
    pub(crate) port: u16,
    pub(crate) request: Message,
    pub(crate) answer: Message,
    /// The times of the request and of the response, since the recording began.
    pub(crate) sent_us: u64,
    pub(crate) answered_us: u64,
    pub(crate) context: Context,
}

impl Exchange {
    /// Creates an exchange that the test has served itself. Its service is found later.
    pub(super) fn in_process(
        [request, answer]: [Message; 2],
        [sent_us, answered_us]: [u64; 2],
        client: InProcess,
    ) -> Self {
        let context = Context { client: Some(client), ..Context::default() };
        Self { service: ServiceName::of("test"), port: 0, request, answer, sent_us, answered_us, context }
    }
}

impl Message {
    /// Whether its body cannot be recorded.
    pub(crate) const fn is_too_large(&self) -> bool {
        self.body_bytes > BODY_BYTES_MAX as u64
    }
}

/// Fails if a recording with this many requests and bytes exceeds a limit.
pub(crate) fn check_size(requests: usize, bytes: usize) -> Result<(), String> {
    let limit = if requests > REQUESTS_MAX {
        format!("more than {REQUESTS_MAX} requests")
    } else if bytes > BYTES_MAX {
        format!("more than {} MiB of bodies", BYTES_MAX >> 20)
    } else {
        return Ok(());
    };
    Err(format!("the test has {limit}, which is the limit; name a part of it, such as one file of the suite"))
}
