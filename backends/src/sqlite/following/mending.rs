//! Checking all files of a follower, and mending those that are damaged.
//!
//! * A damaged twin is removed. The next step copies the named file.
//! * A damaged named file is replaced by its twin, if that is sound and whole.
//! * Otherwise everything is copied from the bus again. The named files stay until that copy is whole, and the bus must
//!   still hold all that they hold.

use std::collections::BTreeSet;

use dacapo_core::store::StoreError;

use super::{
    damage,
    follower::{Follower, lacks_values},
    twins::Twins,
    values,
    wire::Cursor,
};
use crate::{
    personal::list,
    sqlite::{
        Db, error, values_beside,
        wal::spare::{beside, io_error},
    },
};

impl Follower {
    /// Reads all files whole, and mends them. Returns a sentence for each damage. After one, the backup is not current
    /// until a step says so.
    pub fn check(&mut self) -> Result<Vec<String>, StoreError> {
        self.refuse_store()?;
        self.evict_files();
        let difference = std::mem::take(&mut self.scrub).difference;
        let mut found = Vec::new();
        if self.backup.is_named {
            self.mend_named_files(difference, &mut found)?;
        }
        for twins in [&self.backup, &self.values] {
            if twins.is_named {
                twins.discard_first_copy()?;
            } else {
                keep_twin_if_sound(twins, damage::check_pages, &mut found)?;
            }
        }
        Ok(found)
    }

    fn mend_named_files(&mut self, difference: Option<String>, found: &mut Vec<String>) -> Result<(), StoreError> {
        let held = self.readable_cursor();
        if !self.mend_backup(found)? || !self.mend_values(found)? {
            return self.copy_again(held, found);
        }
        // Some rows have no checksum, so only the bus knows which copy is right.
        if let Some(difference) = difference.filter(|_| found.is_empty()) {
            found.push(format!("one of its copies is damaged ({difference})"));
            return self.copy_again(held, found);
        }
        if let Some(damage) = damage::told(&list::beside(&self.backup.path), self.check_list())? {
            self.write_list_of(&mut Db::new(self.backup.open_named()?))?;
            found.push(format!("{damage}; it is written again"));
        }
        Ok(())
    }

    /// Returns whether a sound copy has the name now.
    fn mend_backup(&mut self, found: &mut Vec<String>) -> Result<bool, StoreError> {
        let damage = damage::told(&self.backup.path, self.backup.open_named().and_then(damage::check_backup))?;
        if damage.is_some() && self.backup.has_free_twin() {
            // The last step can mostly still be read. If not, the bus sends it again.
            let _ = self.level_twin();
        }
        let has_twin = keep_twin_if_sound(&self.backup, damage::check_backup, found)?;
        let Some(damage) = damage else { return Ok(true) };
        let can_replace = has_twin && damage::is_whole(&self.backup.open_twin()?)?;
        replace_if(can_replace, &mut self.backup, damage, found)
    }

    /// Returns whether the values of the backup are sound now. The backup itself must be sound.
    fn mend_values(&mut self, found: &mut Vec<String>) -> Result<bool, StoreError> {
        if !self.values.is_named {
            return Ok(true);
        }
        let check = |file| damage::check_values(file, self.backup.open_named()?);
        let damage = damage::told(&self.values.path, self.values.open_named().and_then(check))?;
        if damage.is_some() && self.values.has_free_twin() {
            // If this fails, the twin's head shows it below.
            let _ = self.catch_up_values();
        }
        let has_twin = keep_twin_if_sound(&self.values, check, found)?;
        let Some(damage) = damage else { return Ok(true) };
        let can_replace = has_twin && {
            let head = values::head(&self.values.open_twin()?).map_err(error::map)?;
            !lacks_values(&self.backup.open_named()?, &head)?
        };
        replace_if(can_replace, &mut self.values, damage, found)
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
    fn copy_again(&mut self, held: Option<Cursor>, found: &mut Vec<String>) -> Result<(), StoreError> {
        found.push("everything is copied from the bus again".to_owned());
        if held.is_none() {
            let aside = beside(&self.backup.path, ".damaged");
            self.backup.keep_as(&aside)?;
            self.values.keep_as(&values_beside(&aside))?;
            found.push(format!(
                "nothing shows that the bus has the same log, so the damaged files stay as {}*; remove them if it has",
                aside.display()
            ));
        }
        self.replaces = held;
        self.backup.is_named = false;
        self.values.is_named = false;
        Ok(())
    }
}

/// Removes a damaged twin. Returns whether there is a sound one.
fn keep_twin_if_sound(
    twins: &Twins,
    check: impl FnOnce(rusqlite::Connection) -> Result<(), StoreError>,
    found: &mut Vec<String>,
) -> Result<bool, StoreError> {
    if !twins.has_twin() {
        return Ok(false);
    }
    let Some(damage) = damage::told(&twins.twin(), twins.open_twin().and_then(check))? else { return Ok(true) };
    twins.discard_twin()?;
    found.push(format!("{damage}; it is made again"));
    Ok(false)
}

/// Tells of a damaged named file. Returns whether its twin has taken its place.
fn replace_if(
    can_replace: bool,
    twins: &mut Twins,
    damage: String,
    found: &mut Vec<String>,
) -> Result<bool, StoreError> {
    if can_replace {
        twins.replace()?;
        found.push(format!("{damage}; its twin takes its place"));
    } else {
        found.push(damage);
    }
    Ok(can_replace)
}
