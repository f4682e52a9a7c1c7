//! Reports which thread sends, reads and answers a request, so that a trial knows whether two requests have overlapped.
//!
//! A request is recognised by its first bytes, on any stream socket. It may be HTTP/1, or what a web server makes of it for
//! `FastCGI` or uwsgi. So it is followed through proxies, also over Unix sockets.

use super::{
    parts,
    steps::{StepKind, report},
};
use crate::{abi::nr, raw::Arguments, sockets, threads::mix};

/// The mark of all `FastCGI` and uwsgi requests, whose first bytes do not identify them.
pub const GATEWAY: u32 = 0;

const METHOD_BYTES_MAX: usize = 10;

/// If these bytes begin a request, returns its *mark*: a hash of its method and of the last segment of its path. A proxy may
/// change the other segments.
pub fn mark_of(bytes: &[u8]) -> Option<u32> {
    // These are the `BEGIN_REQUEST` record of `FastCGI`, and a header of uwsgi with the name of its first variable.
    if matches!(bytes, [1, 1, _, _, 0, 8, ..] | [0, _, _, 0, _, 0, b'A'..=b'Z', b'A'..=b'Z', ..]) {
        return Some(GATEWAY);
    }
    let letters = bytes.iter().take(METHOD_BYTES_MAX).take_while(|byte| byte.is_ascii_uppercase()).count();
    let (method, rest) = bytes.split_at(letters);
    let path = rest.strip_prefix(b" /").filter(|_| letters > 0)?.split(|byte| matches!(byte, b' ' | b'?')).next()?;
    let segment = path.rsplit(|byte| *byte == b'/').find(|segment| !segment.is_empty()).unwrap_or_default();
    // The lowest bit keeps the mark from being `GATEWAY`.
    Some(method.iter().chain(segment).fold(0, |digest, byte| mix(digest ^ u64::from(*byte))) as u32 | 1)
}

/// Whether the bytes begin an HTTP/1 response with a status from 200 on, or a `STDOUT` record of `FastCGI`.
const fn is_final_response(bytes: &[u8]) -> bool {
    matches!(bytes, [b'H', b'T', b'T', b'P', b'/', _, _, _, b' ', b'2'..=b'5', ..] | [1, 6, _, _, _, _, _, 0, ..])
}

/// Called after a simulated call. Reports it if its bytes begin a request or a final response.
///
/// # Safety
/// The pointers among `arguments` are still valid for that call.
#[inline(never)]
pub(crate) unsafe fn after(number: usize, arguments: Arguments, result: isize) {
    let is_peek = |flags: usize| flags as i32 & crate::abi::MSG_PEEK != 0;
    let is_read = match number {
        nr::READ | nr::READV => true,
        nr::RECVFROM if !is_peek(arguments[3]) && arguments[1] != 0 => true,
        nr::RECVMSG if !is_peek(arguments[2]) => true,
        nr::WRITE | nr::WRITEV | nr::SENDTO | nr::SENDMSG => false,
        _ => return,
    };
    // SAFETY: the call has just read or written these bytes.
    let Some(bytes) = unsafe { parts(number, arguments, result) }.next() else { return };
    let (kind, mark) = match mark_of(bytes) {
        Some(mark) if is_read => (StepKind::ReadsRequest, mark),
        Some(mark) => (StepKind::SendsRequest, mark),
        None if !is_read && is_final_response(bytes) => (StepKind::Responds, 0),
        None => return,
    };
    let fd = arguments[0] as i32;
    if sockets::is_stream(fd) {
        report(kind, mark as isize, fd.into(), &[], &[]);
    }
}
