//! Checks a SQLite store: whether it is undamaged and backed up, and whether only its owner may use it.

use std::{
    fs,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use dacapo_backends::{
    SqliteReader, backup_lag::LatestBackup, clock::SystemClock, personal::list, unfinished::UnfinishedRestore,
};
use dacapo_core::{duration, hooks::Clock as _};
use rustix::{
    fs::{Access, access, major, minor},
    io::Errno,
};

use super::{Finding, Health, disk::directory};
use crate::settings::Settings;

/// A file of at most this size is read completely; for a larger one that would take too long.
const CHECK_MIB_MAX: u64 = 256;

/// The mode bits that let users other than the owner and the group read or write.
const OTHERS_RW: u32 = 0o006;

pub(super) fn store(settings: &Settings) -> Finding {
    let Some(db) = &settings.db else {
        return Finding::new(
            "store",
            Health::Mind,
            "none is set; `serve` needs --db, DACAPO_DB, or `db` in the configuration file",
        );
    };
    let shown = db.display();
    // A store that cannot be read is reported below.
    if let Ok(Some(restore)) = UnfinishedRestore::of(db) {
        return Finding::new("store", Health::Bad, restore.refusal(&shown.to_string()));
    }
    // `serve` also treats an empty file as missing.
    let Some(metadata) = fs::metadata(db).ok().filter(|file| !file.is_file() || file.len() > 0) else {
        let log = format!("{shown}-wal");
        if fs::metadata(&log).is_ok_and(|log| log.len() > 0) {
            let sentence =
                format!("{shown} is missing or empty, but its write-ahead log {log} exists; put the file back");
            return Finding::new("store", Health::Bad, sentence);
        }
        if let Some(refusal) = settings.creation.refusal(db) {
            return Finding::new("store", Health::Bad, refusal.to_string());
        }
        let what = if db.exists() { "is empty" } else { "does not exist yet" };
        return Finding::new("store", Health::Good, format!("{shown} {what}; `serve` will create it"));
    };
    let mib = metadata.len() >> 20;
    let mut reader = match SqliteReader::open_read_only(db) {
        Ok(reader) => reader,
        Err(error) => return Finding::new("store", Health::Bad, error.to_string()),
    };
    if mib > CHECK_MIB_MAX {
        let sentence =
            format!("{shown} has {mib} MiB, and its end is undamaged; `dacapo verify --db {shown}` checks all of it");
        return Finding::new("store", Health::Good, sentence);
    }
    match reader.check() {
        Ok(()) => Finding::new("store", Health::Good, format!("{shown} has {mib} MiB, and is undamaged")),
        Err(error) => {
            let sentence = format!("{error}; do not change the file, and restore a backup");
            Finding::new("store", Health::Bad, sentence)
        }
    }
}

/// Checks the following backup. Returns `None` unless the store is an existing file.
pub(super) fn check_backup(settings: &Settings) -> Option<Finding> {
    let db = settings.db.as_deref().filter(|db| db.is_file())?;
    let Some(backup) = LatestBackup::of_store(db) else {
        let sentence =
            "no following backup has caught up with this store; run `dacapo backup --follow` on another disk";
        return Some(Finding::new("backup", Health::Mind, sentence));
    };
    let now = SystemClock::new().now().wall;
    let (name, lag, position) = (&backup.name, duration::show(backup.lag(now)), backup.position);
    let sentence = format!("{name} last held everything {lag} ago, up to position {position}");
    let mut warnings = Vec::new();
    if backup.is_behind(now) {
        warnings.push("if the bus runs, see the log of `dacapo backup --follow`");
    }
    if disk_of(Path::new(name)).is_some_and(|disk| Some(disk) == disk_of(db)) {
        warnings.push("it is on the same disk as the store, and would be lost with it; move it to another disk");
    }
    Some(if warnings.is_empty() {
        Finding::new("backup", Health::Good, sentence)
    } else {
        Finding::new("backup", Health::Mind, format!("{sentence}; {}", warnings.join("; ")))
    })
}

/// Names the device of a file; on Linux, the disk of a partition. None for a file of another machine.
fn disk_of(file: &Path) -> Option<PathBuf> {
    let device = match rustix::fs::stat(file) {
        Ok(file) => file.st_dev,
        // The follower's folder may be accessible only to its own user.
        Err(Errno::ACCESS) => rustix::fs::stat(file.parent()?).ok()?.st_dev,
        Err(_) => return None,
    };
    let link = PathBuf::from(format!("/sys/dev/block/{}:{}", major(device), minor(device)));
    let disk = if link.join("partition").exists() { link.join("..") } else { link };
    Some(fs::canonicalize(&disk).unwrap_or(disk))
}

pub(super) fn permissions(settings: &Settings) -> Finding {
    let directory = directory(settings);
    if access(&directory, Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK).is_err() {
        let sentence = format!(
            "this user may not create files in {}, which the store needs; change its owner",
            directory.display()
        );
        return Finding::new("permissions", Health::Bad, sentence);
    }
    if let Some(db) = settings.db.as_ref().filter(|db| db.exists())
        && access(db, Access::READ_OK | Access::WRITE_OK).is_err()
    {
        let sentence = format!("this user may not read and write {}; change its owner", db.display());
        return Finding::new("permissions", Health::Bad, sentence);
    }
    if let Some(list) = settings.db.as_deref().map(list::beside).filter(|list| list.symlink_metadata().is_ok()) {
        let is_unwritable = list.is_dir() || access(&list, Access::READ_OK | Access::WRITE_OK).is_err();
        // The list of forgotten persons may be a dangling link. That is fine only if its target's folder exists.
        let can_be_created =
            |target: PathBuf| !list.exists() && list.with_file_name(target).parent().is_some_and(Path::is_dir);
        if is_unwritable && !fs::read_link(&list).is_ok_and(can_be_created) {
            let sentence =
                format!("the list of the forgotten, {}, cannot be written; check it and its disk", list.display());
            return Finding::new("permissions", Health::Bad, sentence);
        }
    }
    let secret: Vec<&PathBuf> = settings.db.iter().chain(settings.tls.as_ref().map(|(_, key)| key)).collect();
    let is_exposed = |path: &&&PathBuf| fs::metadata(path).is_ok_and(|metadata| metadata.mode() & OTHERS_RW != 0);
    match secret.iter().find(is_exposed) {
        Some(path) => {
            let shown = path.display();
            let sentence = format!("every user of this machine can read {shown}; run `chmod o-rwx {shown}`");
            Finding::new("permissions", Health::Mind, sentence)
        }
        None => Finding::new("permissions", Health::Good, "only this user and group can use the store"),
    }
}
