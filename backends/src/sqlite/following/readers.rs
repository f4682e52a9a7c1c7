//! Detects whether another process is reading a file, so that a follower does not write into it meanwhile.
//!
//! On a local disk Linux reveals every reader, such as `cp`. Elsewhere only a restore is seen, by its lock; readers
//! that use SQLite are protected by SQLite's locks.

use std::{
    fs::{File, TryLockError},
    os::unix::fs::MetadataExt as _,
    path::Path,
};

/// Keeps a follower from writing into this backup, for as long as the result lives.
pub(in crate::sqlite) fn lock_shared(backup: &Path) -> Option<File> {
    let file = File::open(backup).ok()?;
    // Failure is harmless: a file system without locks has no follower, and a follower holds no lock on the named copy.
    file.try_lock_shared().ok()?;
    Some(file)
}

/// Whether the file has readers. This process must not have it open. A hard link counts too: it is somebody's dated backup.
pub(in crate::sqlite) fn exist(path: &Path) -> bool {
    let Ok(file) = File::open(path) else { return false };
    file.metadata().is_ok_and(|file| file.nlink() > 1)
        || matches!(file.try_lock(), Err(TryLockError::WouldBlock))
        || is_open_elsewhere(&file)
}

/// Linux grants a write lease only on a file that nobody else has open. The lease ends when the file is closed.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "neither the standard library nor rustix has leases")]
fn is_open_elsewhere(file: &File) -> bool {
    use std::{io, os::fd::AsRawFd as _};

    const F_SETSIG: libc::c_int = 10;
    /// The file system types NFS, CIFS and SMB2, which also refuse a lease for reasons of their own.
    const REMOTE: [u32; 3] = [0x6969, 0xFF53_4D42, 0xFE53_4D42];

    if rustix::fs::fstatfs(file).is_ok_and(|system| REMOTE.contains(&(system.f_type as u32))) {
        return false;
    }
    // SAFETY: the descriptor is open, and the commands below take a number.
    let set = |command: libc::c_int, value: libc::c_int| unsafe { libc::fcntl(file.as_raw_fd(), command, value) == 0 };
    // Opening a leased file sends its holder a signal. The default one would end the process; this one is ignored.
    let is_signal_set = set(F_SETSIG, libc::SIGURG);
    let is_lease_refused = is_signal_set && !set(libc::F_SETLEASE, libc::F_WRLCK);
    is_lease_refused && io::Error::last_os_error().kind() == io::ErrorKind::WouldBlock
}

#[cfg(not(target_os = "linux"))]
fn is_open_elsewhere(_: &File) -> bool {
    false
}
