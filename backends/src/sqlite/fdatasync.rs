//! A VFS (SQLite's file system interface) that makes a commit one write and one `fdatasync` of the write-ahead log.
//!
//! SQLite syncs with `fsync` unless it was compiled with `HAVE_FDATASYNC`, which a crate cannot pass to the build of
//! `libsqlite3-sys`. And it writes each page and its header with a system call each. So the connection that writes opens
//! its files through a VFS of ours. It is SQLite's own except for how a write-ahead log is written and synced.
//!
//! SQLite does not give away the log's descriptor, so the log is opened a second time. This would not do for the store
//! itself: closing any descriptor of a file drops all locks that the process has on it. Nobody locks a log.
#![expect(unsafe_code, reason = "SQLite's interface for file systems is C")]

use std::{
    cell::RefCell,
    ffi::{CStr, OsStr, c_int, c_void},
    fs::File,
    os::unix::ffi::OsStrExt as _,
    ptr, slice,
    sync::OnceLock,
};

use rusqlite::ffi;

use super::write_buffer::WriteBuffer;

/// The name of SQLite's own VFS for Unix, to which ours delegates.
const SYSTEM_VFS: &CStr = c"unix";

/// The name under which our VFS is registered.
const NAME: &CStr = c"dacapo-fdatasync";

/// A write-ahead log that is open. SQLite's file points to `methods`, which must stay the first field: that is how the
/// functions below find the rest.
#[repr(C)]
struct OpenLog {
    /// SQLite's methods, some of which are replaced by the functions below.
    methods: ffi::sqlite3_io_methods,
    system: *const ffi::sqlite3_io_methods,
    file: File,
    /// SQLite has synced the log once, and with it the log's directory.
    is_dir_synced: bool,
}

thread_local! {
    /// `None` unless a [`Gathering`] is alive.
    static BUFFER: RefCell<Option<WriteBuffer>> = const { RefCell::new(None) };
}

/// While this guard lives, this thread's writes to a log are buffered until the log is synced or read.
///
/// It must span exactly one `COMMIT` of a connection that syncs. SQLite shows a commit to others only after its sync, so
/// nobody misses the buffered bytes. Bytes that are still buffered at the end belong to a failed commit, and are dropped:
/// by then another process may be writing to that offset.
pub(super) struct Gathering(());

impl Gathering {
    pub(super) fn begin() -> Self {
        BUFFER.set(Some(WriteBuffer::default()));
        Self(())
    }
}

impl Drop for Gathering {
    fn drop(&mut self) {
        BUFFER.set(None);
    }
}

/// The name of the VFS for connections that write. `None` if SQLite refuses it; SQLite then syncs in its own way.
pub(super) fn vfs() -> Option<&'static str> {
    static IS_REGISTERED: OnceLock<bool> = OnceLock::new();
    IS_REGISTERED.get_or_init(register).then(|| NAME.to_str().expect("the name is ASCII"))
}

fn register() -> bool {
    // SAFETY: SQLite allows both calls at any time, and its own VFS is never freed. Ours is a copy of it, so that all
    // functions find what they look for, and is leaked.
    unsafe {
        let system = ffi::sqlite3_vfs_find(SYSTEM_VFS.as_ptr());
        if system.is_null() {
            return false;
        }
        let vfs = ffi::sqlite3_vfs { pNext: ptr::null_mut(), zName: NAME.as_ptr(), xOpen: Some(open), ..*system };
        ffi::sqlite3_vfs_register(Box::leak(Box::new(vfs)), 0) == ffi::SQLITE_OK
    }
}

unsafe extern "C" fn open(
    _vfs: *mut ffi::sqlite3_vfs,
    name: ffi::sqlite3_filename,
    file: *mut ffi::sqlite3_file,
    flags: c_int,
    out_flags: *mut c_int,
) -> c_int {
    // SAFETY: SQLite's own VFS was there when ours was registered, and nothing unregisters it. The arguments go on to
    // it unchanged, and `file` has its size, since ours copied `szOsFile`.
    let code = unsafe {
        let system = ffi::sqlite3_vfs_find(SYSTEM_VFS.as_ptr());
        let Some(open) = (*system).xOpen else { return ffi::SQLITE_CANTOPEN };
        open(system, name, file, flags, out_flags)
    };
    // Only a write-ahead log that was opened gets our methods.
    if code != ffi::SQLITE_OK || flags & ffi::SQLITE_OPEN_WAL == 0 || name.is_null() {
        return code;
    }
    // SAFETY: the name is not null, and SQLite ends it with a zero.
    let name = OsStr::from_bytes(unsafe { CStr::from_ptr(name) }.to_bytes());
    // Without a second descriptor the log keeps SQLite's methods, which are slower and just as safe.
    if let Ok(log) = File::open(name) {
        // SAFETY: the file was opened, so `pMethods` points to SQLite's methods. An `OpenLog` begins with a copy of
        // them, and lives until `close`.
        unsafe {
            let system = (*file).pMethods;
            let mut methods = ffi::sqlite3_io_methods { xClose: Some(close), xSync: Some(sync), ..*system };
            // Without this capability SQLite pads a sector after the sync, and that write would never be flushed.
            if methods.xDeviceCharacteristics.is_some_and(|of| of(file) & ffi::SQLITE_IOCAP_POWERSAFE_OVERWRITE != 0) {
                methods.xWrite = Some(write);
                methods.xRead = Some(read);
            }
            let log = Box::into_raw(Box::new(OpenLog { methods, system, file: log, is_dir_synced: false }));
            (*file).pMethods = log.cast();
        }
    }
    code
}

/// SQLite's own methods of a log.
///
/// # Safety
/// [`open`] must have given the file its methods, and the file must not be closed.
unsafe fn system(file: *mut ffi::sqlite3_file) -> &'static ffi::sqlite3_io_methods {
    // SAFETY: an `OpenLog` begins with those methods, and SQLite's own are constants.
    unsafe { &*(*(*file).pMethods.cast::<OpenLog>()).system }
}

/// Writes without buffering.
///
/// # Safety
/// [`open`] must have given the file its methods, and the file must not be closed.
unsafe fn write_now(file: *mut ffi::sqlite3_file, bytes: &[u8], offset: i64) -> c_int {
    #[cfg(test)]
    tests::WRITES.set(tests::WRITES.get() + 1);
    let (data, length) = (bytes.as_ptr().cast(), bytes.len() as c_int);
    // SAFETY: `pMethods` points to an `OpenLog`, and `data` to `length` bytes; SQLite reads no more.
    unsafe { system(file).xWrite.map_or(ffi::SQLITE_IOERR_WRITE, |write| write(file, data, length, offset)) }
}

/// Writes the buffered bytes, and calls `then` if that succeeds.
///
/// # Safety
/// [`open`] must have given the file its methods, and the file must not be closed.
unsafe fn flush_then(file: *mut ffi::sqlite3_file, then: impl FnOnce() -> c_int) -> c_int {
    let pending = BUFFER.with_borrow_mut(|buffer| buffer.as_mut().map(std::mem::take));
    for (offset, bytes) in pending.iter().flat_map(WriteBuffer::ranges) {
        // SAFETY: the file is an open log whose `pMethods` points to an `OpenLog`.
        let code = unsafe { write_now(file, bytes, offset) };
        if code != ffi::SQLITE_OK {
            return code;
        }
    }
    then()
}

/// Buffers the bytes and returns true, if buffering is on and they fit.
fn buffer(bytes: &[u8], offset: i64) -> bool {
    BUFFER.with_borrow_mut(|buffer| buffer.as_mut().is_some_and(|buffer| buffer.add(bytes, offset)))
}

unsafe extern "C" fn write(file: *mut ffi::sqlite3_file, data: *const c_void, length: c_int, offset: i64) -> c_int {
    // SAFETY: SQLite hands over `length` bytes, and only `open` gives this function to a file.
    unsafe {
        let bytes = slice::from_raw_parts(data.cast(), length as usize);
        if buffer(bytes, offset) {
            return ffi::SQLITE_OK;
        }
        flush_then(file, || if buffer(bytes, offset) { ffi::SQLITE_OK } else { write_now(file, bytes, offset) })
    }
}

unsafe extern "C" fn read(file: *mut ffi::sqlite3_file, to: *mut c_void, length: c_int, offset: i64) -> c_int {
    // SAFETY: only `open` gives this function to a file, and SQLite hands over a buffer of `length` bytes.
    unsafe {
        flush_then(file, || system(file).xRead.map_or(ffi::SQLITE_IOERR_READ, |read| read(file, to, length, offset)))
    }
}

unsafe extern "C" fn sync(file: *mut ffi::sqlite3_file, flags: c_int) -> c_int {
    // SAFETY: only `open` gives this function to a file, and SQLite calls it before `close`.
    unsafe { flush_then(file, || sync_now(file, flags)) }
}

/// Syncs what was written.
///
/// # Safety
/// [`open`] must have given the file its methods, and the file must not be closed.
unsafe fn sync_now(file: *mut ffi::sqlite3_file, flags: c_int) -> c_int {
    // SAFETY: an `OpenLog` begins with its methods; SQLite uses a file from one thread at a time.
    let log = unsafe { &mut *(*file).pMethods.cast_mut().cast::<OpenLog>() };
    if log.is_dir_synced {
        #[cfg(test)]
        tests::SYNCS.set(tests::SYNCS.get() + 1);
        return log.file.sync_data().map_or(ffi::SQLITE_IOERR_FSYNC, |()| ffi::SQLITE_OK);
    }
    // SAFETY: these are the methods with which SQLite opened the file.
    let code = unsafe { (*log.system).xSync.map_or(ffi::SQLITE_IOERR_FSYNC, |sync| sync(file, flags)) };
    log.is_dir_synced = code == ffi::SQLITE_OK;
    code
}

unsafe extern "C" fn close(file: *mut ffi::sqlite3_file) -> c_int {
    // SAFETY: only `open` gives this function to a file, with a `pMethods` from `Box::into_raw`. SQLite closes a file
    // once, and the file gets SQLite's methods back before the `OpenLog` is freed.
    unsafe {
        let log = Box::from_raw((*file).pMethods.cast_mut().cast::<OpenLog>());
        (*file).pMethods = log.system;
        (*log.system).xClose.map_or(ffi::SQLITE_IOERR_CLOSE, |close| close(file))
    }
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, fs, path::Path};

    use dacapo_core::{
        EventId, EventType, Key, NewEvent, Position, Version, WallTime,
        digest::digest_of,
        store::{Commit, Query, Reader as _, Store as _},
    };
    use rusqlite::Connection;

    use crate::sqlite::{Options, SqliteReader, SqliteStore, Synchronous};

    thread_local! {
        /// How often this thread has synced a log with `fdatasync`.
        pub(super) static SYNCS: Cell<u64> = const { Cell::new(0) };
        /// How often it has written to one.
        pub(super) static WRITES: Cell<u64> = const { Cell::new(0) };
    }

    /// Descriptors of this process for files in the directory.
    fn open_files(directory: &Path) -> usize {
        let files = fs::read_dir("/proc/self/fd").expect("Linux tells them");
        files.flatten().filter(|file| fs::read_link(file.path()).is_ok_and(|file| file.starts_with(directory))).count()
    }

    /// Makes commits of so many events, and returns how many writes each took. After each, a copy of the files, as a killed
    /// process would leave them, has to hold all of them.
    fn writes_of(name: &str, options: Options, sizes: &[u64]) -> Vec<u64> {
        let directory = dacapo_testkit::Scratch::new(name);
        let mut store = SqliteStore::open_with(directory.join("bus.db"), options).unwrap();
        let (term, mut end) = (store.recover().unwrap().term, 0);
        let event = |position: u64| {
            let name = digest_of(0, &position).to_string();
            let event = NewEvent::new(EventId::of(&*name), EventType::of("Noted"), Key::of(&*name), &name.repeat(20));
            event.accepted(Position(position), Version(1), WallTime(0)).into()
        };
        let commit = |size: &u64| {
            let (events, before) = ((end + 1..=end + size).map(event).collect(), WRITES.get());
            store.commit(&Commit { term, events, ..Commit::default() }).unwrap();
            end += size;
            for ending in ["db", "db-wal"] {
                fs::copy(directory.join(format!("bus.{ending}")), directory.join(format!("{end}.{ending}"))).unwrap();
            }
            let mut copy = SqliteReader::open_read_only(directory.join(format!("{end}.db"))).unwrap();
            assert_eq!((copy.check(), copy.query(&Query::default()).unwrap().read_at), (Ok(()), Position(end)));
            WRITES.get() - before
        };
        let writes = sizes.iter().map(commit).collect();
        drop(store);
        writes
    }

    #[test]
    fn a_usual_commit_is_one_write() {
        assert_eq!(writes_of("one-write", Options::default(), &[1, 32, 5]), [1; 3]);
    }

    #[test]
    fn commits_are_whole_that_outgrow_a_write_or_the_cache_or_are_not_synced() {
        let spilling = Options { writer_cache_kib: 64, checkpoint_pages: 300, ..Options::default() };
        let unsynced = Options { synchronous: Synchronous::Off, ..Options::default() };
        for options in [Options::default(), spilling, unsynced] {
            assert!(writes_of("many-writes", options, &[1_000, 1, 1_000, 3, 500])[0] > 1);
        }
    }

    #[test]
    fn every_commit_of_a_store_is_one_fdatasync_of_its_log() {
        let directory = dacapo_testkit::Scratch::new("fdatasync");
        let store = SqliteStore::open_with(directory.join("bank.db"), Options::default()).unwrap();
        let commit = |name: u32| {
            let before = SYNCS.get();
            let db = store.db.lock();
            db.connection.execute_batch(&format!("CREATE TABLE t{name} (x)")).unwrap();
            SYNCS.get() - before
        };
        // SQLite syncs the log and its directory first.
        commit(0);
        assert_eq!((1..=5).map(commit).collect::<Vec<_>>(), [1; 5]);
        drop(store);
        assert_eq!(open_files(&directory), 0, "the log's second descriptor is closed with the first");
        let tables = "SELECT count(*) FROM sqlite_schema WHERE name IN ('t0', 't5')";
        let connection = Connection::open(directory.join("bank.db")).unwrap();
        assert_eq!(connection.query_row(tables, [], |row| row.get(0)), Ok(2));
    }
}
