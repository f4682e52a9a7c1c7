//! Groups and sessions of processes.

use crate::{
    abi::{errno, nr},
    life::{life, own},
    raw::{Arguments, failed},
};

/// `getpgid`, `getpgrp`, `getsid`, `setpgid` and `setsid`
pub(crate) fn answer(number: usize, [pid, group, ..]: Arguments) -> isize {
    let is_own = pid as i32 == 0 || matches!(number, nr::GETPGRP | nr::SETSID);
    let Some(member) = (if is_own { Some(own()) } else { life().member(pid as i32) }) else {
        return failed(errno::ESRCH);
    };
    let process = member.number.get();
    match (number, group as i32) {
        (nr::GETSID, _) => member.session.get() as isize,
        // The first process leads its session from the start, but may call `setsid` nevertheless.
        (nr::SETSID, _) if member.group.get() == process && process != 1 => failed(errno::EPERM),
        (nr::SETSID, _) => {
            member.session.set(process);
            member.group.set(process);
            process as isize
        }
        (nr::SETPGID, ..0) => failed(errno::EINVAL),
        (nr::SETPGID, group) => {
            member.group.set(if group == 0 { process } else { group });
            0
        }
        _ => member.group.get() as isize,
    }
}
