//! Whether the real machine knows a user by name. A container that is started with `--user 1234` does not.

use crate::{
    abi,
    files::system::{self, Mapping},
    raw,
};

const BYTES_MAX: usize = 1 << 20;

/// Whether there is an `/etc/passwd`, and it has no entry for this user.
pub(crate) fn lacks(user: u32) -> bool {
    let Some(mut text) = Mapping::new(BYTES_MAX) else { return false };
    let fd = system::open(c"/etc/passwd", abi::CLOEXEC, 0) as i32;
    let length = system::read(fd, &mut text).max(0) as usize;
    raw::close(fd);
    let uid_of = |line: &[u8]| core::str::from_utf8(line.split(|byte| *byte == b':').nth(2)?).ok()?.parse::<u32>().ok();
    // A file that fills the buffer may have more entries.
    let is_read_whole = (1..BYTES_MAX).contains(&length);
    is_read_whole && text[..length].split(|byte| *byte == b'\n').all(|line| uid_of(line) != Some(user))
}
