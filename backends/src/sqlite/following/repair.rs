//! Checking all files of a follower, and repairing those that are damaged.
//!
//! No file is changed or removed until a sound one has the name that holds as much.
//!
//! * The damaged twin of a sound file is removed. The next step copies the named file.
//! * A damaged named file is replaced by its twin, if that is sound and lacks nothing.
//! * Otherwise a third copy is made: from the sound files, as far as they go, and then from the bus. The bus must still hold all
//!   that the damaged backup holds. If no file tells what that is, the follower stops.
//! * A bus that holds only what the twin does leads to a [retreat](super::retreat).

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
    /// Reads all files whole, and mends them. Returns a sentence for each damage. After one, the backup is not current
    /// until a step says so.
    pub fn check(&mut self) -> Result<Vec<String>, StoreError> {
        self.refuse_store()?;
        self.evict_files();
        let difference = std::mem::take(&mut self.scrub).difference;
        let mut found = Vec::new();
        if self.backup.is_named {
            self.repair_named_files(difference, &mut found)?;
        }
        for twins in [&self.backup, &self.values] {
            if twins.is_named {
                twins.discard_first_copy()?;
            } else if twins.has_twin()
                && let Some(damage) = damage::describe(&twins.twin(), twins.open_twin().and_then(damage::check_pages))?
            {
                twins.discard_twin()?;
                found.push(format!("{damage}; it is made again"));
            }
        }
        self.is_checked = true;
        Ok(found)
    }

    fn repair_named_files(&mut self, difference: Option<String>, found: &mut Vec<String>) -> Result<(), StoreError> {
        let backup = self.repair_backup(found)?;
        if !backup.named && !backup.twin {
            return self.copy_again(found);
        }
        let values = self.repair_values(backup, found)?;
        if !backup.named || (self.values.is_named && !values.named) {
            // The values may be ahead of their backup, but not behind it.
            let from_values =
                if values.named { Some(self.values.path.clone()) } else { values.twin.then(|| self.values.twin()) };
            let from_backup = if backup.twin { self.backup.twin() } else { self.backup.path.clone() };
            self.retreat = if backup.twin { self.plan_retreat()? } else { None };
            self.copy_again(found)?;
            return self.begin_copy_with(&from_backup, from_values.as_deref());
        }
        // Some rows have no checksum, so only the bus knows which copy is right.
        if let Some(difference) = difference.filter(|_| found.is_empty()) {
            found.push(format!("one of its copies is damaged ({difference})"));
            return self.copy_again(found);
        }
        if let Some(damage) = damage::describe(&list::beside(&self.backup.path), self.check_list())? {
            self.write_list_of(&mut Db::new(self.backup.open_named()?))?;
            found.push(format!("{damage}; it is written again"));
        }
        Ok(())
    }

    fn repair_backup(&mut self, found: &mut Vec<String>) -> Result<Soundness, StoreError> {
        let sound = examine(&self.backup, damage::check_backup, found)?;
        let is_level = || {
            let twin = self.backup.open_twin()?;
            Ok(damage::is_whole(&twin)? && Cursor::of(&self.backup.open_named()?)? == Cursor::of(&twin)?)
        };
        let can_replace = sound.twin && matches!(is_level(), Ok::<_, StoreError>(true));
        // It holds no more than its twin, so one is enough: a failing disk must not fill up with them.
        let is_first_damage = !sound.named && !self.backup.has_one_aside();
        if can_replace
            && is_first_damage
            && let Some(aside) = self.backup.keep_aside()?
        {
            found.push(format!("it is kept as {}", aside.display()));
        }
        replace_if(can_replace, &mut self.backup, sound, found)
    }

    /// One copy of the backup must be sound.
    fn repair_values(&mut self, backup: Soundness, found: &mut Vec<String>) -> Result<Soundness, StoreError> {
        if !self.values.is_named {
            return Ok(Soundness { named: false, twin: false });
        }
        let open_backup = || if backup.named { self.backup.open_named() } else { self.backup.open_twin() };
        let sound = examine(&self.values, |file| damage::check_values(file, open_backup()?), found)?;
        let head = |file: Result<Connection, StoreError>| values::head(&file.ok()?).ok();
        let can_replace = sound.twin && head(self.values.open_named()) == head(self.values.open_twin());
        replace_if(can_replace, &mut self.values, sound, found)
    }

    /// Checks that the list of the forgotten can be read, and has all entries of the backup.
    pub(super) fn check_list(&self) -> Result<(), StoreError> {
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

    /// Returns what the backup holds, as far as either copy still tells.
    fn readable_cursor(&self) -> Option<Cursor> {
        match self.backup.open_named().and_then(|named| Cursor::of(&named)) {
            Ok(cursor) => Some(cursor),
            Err(_) if self.backup.has_twin() => Cursor::of(&self.backup.open_twin().ok()?).ok(),
            Err(_) => None,
        }
    }

    /// Goes on as with a first copy, which then takes the place of the named files.
    fn copy_again(&mut self, found: &mut Vec<String>) -> Result<(), StoreError> {
        let Some(held) = self.readable_cursor() else {
            return Err(StoreError::NotAStore(format!(
                "{}; no copy tells which log it holds, so all are kept as they are. Check this disk, and follow into a new file",
                found.join("; ")
            )));
        };
        found.push("it is mended from the bus".to_owned());
        self.replaces = Some(held);
        self.backup.is_named = false;
        self.values.is_named = false;
        Ok(())
    }

    /// Lets that copy begin with sound files, unless an earlier start has begun it.
    fn begin_copy_with(&self, backup: &Path, values: Option<&Path>) -> Result<(), StoreError> {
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
fn examine(
    twins: &Twins,
    check: impl Fn(Connection) -> Result<(), StoreError>,
    found: &mut Vec<String>,
) -> Result<Soundness, StoreError> {
    let of_named = if twins.is_missing() {
        Some(damage::missing(&twins.path))
    } else {
        damage::describe(&twins.path, twins.open_named().and_then(&check))?
    };
    let of_twin =
        if twins.has_twin() { damage::describe(&twins.twin(), twins.open_twin().and_then(&check))? } else { None };
    let sound = Soundness { named: of_named.is_none(), twin: twins.has_twin() && of_twin.is_none() };
    found.extend(of_named);
    match of_twin {
        Some(damage) if sound.named => {
            twins.discard_twin()?;
            found.push(format!("{damage}; it is made again"));
        }
        damage => found.extend(damage),
    }
    Ok(sound)
}

/// Gives the name of a damaged file to its twin.
fn replace_if(
    can_replace: bool,
    twins: &mut Twins,
    sound: Soundness,
    found: &mut Vec<String>,
) -> Result<Soundness, StoreError> {
    if sound.named || !can_replace {
        return Ok(sound);
    }
    twins.replace()?;
    found.push("its twin takes its place".to_owned());
    Ok(Soundness { named: true, twin: false })
}
