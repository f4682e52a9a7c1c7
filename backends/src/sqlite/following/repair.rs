//! Checks all files of a follower, and repairs damaged ones. Each *named* file has a second copy, its *twin*.
//!
//! No file is changed or removed until a sound file that holds at least as much has its name.
//!
//! * The damaged twin of a sound file is removed. The next step copies the named file.
//! * A damaged named file is replaced by its twin, if that is sound and lacks nothing.
//! * Otherwise a third copy is made: from the sound files, as far as they go, and then from the bus. The bus must still hold all
//!   that the damaged backup holds. If no file shows what that is, the follower stops.
//! * If the bus holds only what the twin holds, the follower continues from the twin: a [retreat](super::retreat).

use std::{collections::BTreeSet, path::Path};

use dacapo_core::store::StoreError;
use rusqlite::Connection;

use super::{damage, follower::Follower, twins::Twins, values, wire::Cursor};
use crate::{
    personal::list,
    sqlite::{Db, wal::spare::io_error},
};

/// Which of two copies are sound.
#[derive(Clone, Copy)]
struct Soundness {
    named: bool,
    twin: bool,
}

impl Follower {
    /// Reads all files fully, and repairs them. Returns messages about the damage and the repairs. After any damage,
    /// the backup is not current until a step says so.
    pub fn check(&mut self) -> Result<Vec<String>, StoreError> {
        self.refuse_if_in_use()?;
        self.evict_files();
        let difference = std::mem::take(&mut self.scrub).difference;
        let mut report = Vec::new();
        if self.backup.is_named {
            self.repair_named_files(difference, &mut report)?;
        }
        for twins in [&self.backup, &self.values] {
            // A *first copy* is the one that is filled from the bus. It counts as the twin while no file is named.
            if twins.is_named {
                twins.discard_first_copy()?;
            } else if twins.has_twin()
                && let Some(damage) = damage::describe(&twins.twin(), twins.open_twin().and_then(damage::check_pages))?
            {
                twins.discard_twin()?;
                report.push(format!("{damage}; it is made again"));
            }
        }
        self.is_checked = true;
        Ok(report)
    }

    /// `difference` is where the background check has found two copies to differ.
    fn repair_named_files(&mut self, difference: Option<String>, report: &mut Vec<String>) -> Result<(), StoreError> {
        let backup = self.repair_backup(report)?;
        if !backup.named && !backup.twin {
            return self.restart_copy(report);
        }
        let values = self.repair_values(backup, report)?;
        let are_values_damaged = self.values.is_named && !values.named;
        if !backup.named || are_values_damaged {
            // Seed a third copy with sound files. The values may be ahead of their backup, but not behind it.
            let from_values =
                if values.named { Some(self.values.path.clone()) } else { values.twin.then(|| self.values.twin()) };
            let from_backup = if backup.twin { self.backup.twin() } else { self.backup.path.clone() };
            self.retreat = if backup.twin { self.plan_retreat()? } else { None };
            self.restart_copy(report)?;
            return self.seed_copy(&from_backup, from_values.as_deref());
        }
        // The copies differ, yet no damage was found. Some rows have no checksum, so only the bus knows which copy is right.
        if let Some(difference) = difference.filter(|_| report.is_empty()) {
            report.push(format!("one of its copies is damaged ({difference})"));
            return self.restart_copy(report);
        }
        if let Some(damage) = damage::describe(&list::beside(&self.backup.path), self.check_forgotten_list())? {
            self.write_forgotten_list(&mut Db::new(self.backup.open_named()?))?;
            report.push(format!("{damage}; it is written again"));
        }
        Ok(())
    }

    fn repair_backup(&mut self, report: &mut Vec<String>) -> Result<Soundness, StoreError> {
        let sound = check_both(&self.backup, damage::check_backup, report)?;
        let is_in_sync = || {
            let twin = self.backup.open_twin()?;
            Ok(damage::is_complete(&twin)? && Cursor::of(&self.backup.open_named()?)? == Cursor::of(&twin)?)
        };
        let can_replace = sound.twin && matches!(is_in_sync(), Ok::<_, StoreError>(true));
        // The damaged file holds no more than its twin, so keep only the first: a failing disk must not fill up with them.
        let is_first_damage = !sound.named && !self.backup.has_damaged_copy();
        if can_replace
            && is_first_damage
            && let Some(aside) = self.backup.keep_aside()?
        {
            report.push(format!("it is kept as {}", aside.display()));
        }
        replace_if(can_replace, &mut self.backup, sound, report)
    }

    /// Repairs the file of personal values. At least one copy of the backup must be sound.
    fn repair_values(&mut self, backup: Soundness, report: &mut Vec<String>) -> Result<Soundness, StoreError> {
        if !self.values.is_named {
            return Ok(Soundness { named: false, twin: false });
        }
        let open_backup = || if backup.named { self.backup.open_named() } else { self.backup.open_twin() };
        let sound = check_both(&self.values, |file| damage::check_values(file, open_backup()?), report)?;
        let head = |file: Result<Connection, StoreError>| values::head(&file.ok()?).ok();
        let can_replace = sound.twin && head(self.values.open_named()) == head(self.values.open_twin());
        replace_if(can_replace, &mut self.values, sound, report)
    }

    /// Checks that the list of forgotten persons can be read, and has all entries of the backup.
    pub(super) fn check_forgotten_list(&self) -> Result<(), StoreError> {
        let path = list::beside(&self.backup.path);
        let content = self.options.files().read(&path).map_err(|error| io_error(&path, &error))?;
        let mut listed = BTreeSet::new();
        for entry in list::read(&content.unwrap_or_default()) {
            listed.insert(entry.map_err(|line| StoreError::Damaged(format!("line {line} is no entry")))?.line());
        }
        let mut backup = Db::new(self.backup.open_named()?);
        let (entries, _) = backup.snapshot(|snapshot| list::of_log(|query| snapshot.query(query)))?;
        if entries.iter().all(|entry| listed.contains(&entry.line())) {
            return Ok(());
        }
        Err(StoreError::Damaged("it lacks an entry".to_owned()))
    }

    /// Returns the cursor of the backup, or of its twin if the backup's cannot be read.
    fn readable_cursor(&self) -> Option<Cursor> {
        match self.backup.open_named().and_then(|named| Cursor::of(&named)) {
            Ok(cursor) => Some(cursor),
            Err(_) if self.backup.has_twin() => Cursor::of(&self.backup.open_twin().ok()?).ok(),
            Err(_) => None,
        }
    }

    /// Starts a fresh copy from the bus, like a first copy. When complete, it replaces the named files.
    fn restart_copy(&mut self, report: &mut Vec<String>) -> Result<(), StoreError> {
        let Some(cursor) = self.readable_cursor() else {
            return Err(StoreError::NotAStore(format!(
                "{}; no copy tells which log it holds, so all are kept as they are. Check this disk, and follow into a new file",
                report.join("; ")
            )));
        };
        report.push("it is mended from the bus".to_owned());
        self.damaged_cursor = Some(cursor);
        self.backup.is_named = false;
        self.values.is_named = false;
        Ok(())
    }

    /// Seeds the fresh copy with sound files, unless an earlier start has already begun it.
    fn seed_copy(&self, backup: &Path, values: Option<&Path>) -> Result<(), StoreError> {
        if self.backup.has_twin() {
            return Ok(());
        }
        if let Some(values) = values {
            self.values.make_twin_from(values)?;
        }
        self.backup.make_twin_from(backup)
    }
}

/// Checks both copies, and removes the damaged twin of a sound one.
fn check_both(
    twins: &Twins,
    check: impl Fn(Connection) -> Result<(), StoreError>,
    report: &mut Vec<String>,
) -> Result<Soundness, StoreError> {
    let named_damage = if twins.is_missing() {
        Some(damage::describe_missing(&twins.path))
    } else {
        damage::describe(&twins.path, twins.open_named().and_then(&check))?
    };
    let twin_damage =
        if twins.has_twin() { damage::describe(&twins.twin(), twins.open_twin().and_then(&check))? } else { None };
    let sound = Soundness { named: named_damage.is_none(), twin: twins.has_twin() && twin_damage.is_none() };
    report.extend(named_damage);
    match twin_damage {
        Some(damage) if sound.named => {
            twins.discard_twin()?;
            report.push(format!("{damage}; it is made again"));
        }
        damage => report.extend(damage),
    }
    Ok(sound)
}

/// If the named file is damaged and `can_replace` is set, replaces it with its twin. Returns the new soundness.
fn replace_if(
    can_replace: bool,
    twins: &mut Twins,
    sound: Soundness,
    report: &mut Vec<String>,
) -> Result<Soundness, StoreError> {
    if sound.named || !can_replace {
        return Ok(sound);
    }
    twins.promote_twin()?;
    report.push("its twin takes its place".to_owned());
    Ok(Soundness { named: true, twin: false })
}
