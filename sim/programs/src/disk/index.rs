//! The index of an unpacked image: owner, mode and time of each file. A file's real modification time encodes its entry number.
//! The library's [`lower`](dacapo_preload::files::lower) describes the format.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File, Metadata},
    io,
    os::unix::fs::{FileExt as _, MetadataExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
};

use dacapo_preload::{
    abi::S_IFMT,
    files::{
        lower::{Entry, FIRST_SECOND, FIRST_SHARED},
        owners::real_mode,
    },
};
use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, utimensat};

use super::owners::Owner;
use crate::root::{Attributes, Root, below};

/// The first entry begins with this magic number and the version of the format. Version 1 has no shared files.
const MAGIC: u32 = u32::from_le_bytes(*b"indx");
const VERSION: u32 = 2;

impl Root {
    /// Numbers the files, makes them accessible, and writes the index. A file without attributes belongs to root. Afterwards the
    /// folder and the index may be moved, or copied with their times.
    ///
    /// `shared` gives the slot of each real file that other images may have too. All must give it the same slot and attributes.
    pub(crate) fn seal(
        &self,
        shared: &BTreeMap<PathBuf, usize>,
        attributes: impl Fn(&Path) -> Option<Attributes>,
    ) -> io::Result<()> {
        let (mut entries, mut stack, mut linked) = (vec![Entry::default()], vec![PathBuf::from("/")], BTreeSet::new());
        let mut slots = vec![Entry::default(); shared.values().max().map_or(0, |last| last + 1)];
        while let Some(path) = stack.pop() {
            let real = below(&self.folder, &path);
            let found = real.symlink_metadata()?;
            let slot = shared.get(&path).copied();
            // A further hard link of a file has its entry already.
            if slot.is_none() && !found.is_dir() && found.nlink() > 1 && !linked.insert(found.ino()) {
                continue;
            }
            let mode = if found.is_dir() { 0o755 } else { found.mode() };
            let stated = attributes(&path).unwrap_or(Attributes { user: 0, group: 0, mode, modified: 0 });
            let mode = found.mode() & S_IFMT | if found.is_symlink() { 0o777 } else { stated.mode & 0o7777 };
            if !found.is_symlink() {
                fs::set_permissions(&real, fs::Permissions::from_mode(real_mode(mode) & !0o022))?;
            }
            if found.is_dir() {
                stack.extend(super::names_in(&real)?.into_iter().map(|name| path.join(name)));
            }
            // A shared file's time encodes its slot. The slot holds its entry number in this image, and its number of names.
            let mark = slot.map_or(entries.len() as u32, |slot| FIRST_SHARED + slot as u32);
            let time = Timespec { tv_sec: FIRST_SECOND + i64::from(mark), tv_nsec: 0 };
            let times = Timestamps { last_access: time, last_modification: time };
            utimensat(CWD, &real, &times, AtFlags::SYMLINK_NOFOLLOW)?;
            if let Some(slot) = slot {
                let [number, names, ..] = &mut slots[slot];
                *names += 1;
                if *names > 1 {
                    continue;
                }
                *number = entries.len() as u32;
            }
            entries.push([stated.user, stated.group, mode, stated.modified.clamp(0, u32::MAX.into()) as u32]);
        }
        // The third word says where the slots begin.
        entries[0] = [MAGIC, VERSION, entries.len() as u32, 0];
        entries.extend(slots);
        fs::write(&self.index, bytes(entries.as_flattened()))
    }

    /// Whether the image was sealed in a known format, and its files still have their times.
    pub(crate) fn is_sealed(&self) -> bool {
        matches!(self.entry(0), Ok([MAGIC, 1..=VERSION, ..]))
            && self.folder.metadata().is_ok_and(|top| top.mtime() == FIRST_SECOND + 1)
    }

    /// Returns the owner and the time of one of its files.
    pub(super) fn owner_and_time(&self, real: &Metadata) -> io::Result<(Owner, i64)> {
        let changed =
            |_| io::Error::other(format!("{} has changed since it was unpacked; remove it", self.folder.display()));
        let origin = self.number((real.mtime() - FIRST_SECOND) as u32).map_err(changed)?;
        let [user, group, mode, modified] = self.entry(origin).map_err(changed)?;
        Ok((Owner { user, group, mode, origin }, modified.into()))
    }

    /// Returns the entry number of the file whose real modification time encodes `mark`.
    fn number(&self, mark: u32) -> io::Result<u32> {
        let Some(slot) = mark.checked_sub(FIRST_SHARED) else { return Ok(mark) };
        let [_, _, first_slot, _] = self.entry(0)?;
        self.entry(first_slot.saturating_add(slot)).map(|[number, ..]| number)
    }

    fn entry(&self, number: u32) -> io::Result<Entry> {
        read_entry(&File::open(&self.index)?, number as usize * size_of::<Entry>())
    }
}

pub(super) fn read_entry(file: &File, at: usize) -> io::Result<Entry> {
    let mut words = [[0; 4]; 4];
    file.read_exact_at(words.as_flattened_mut(), at as u64)?;
    Ok(words.map(u32::from_ne_bytes))
}

pub(super) fn bytes(words: &[u32]) -> Vec<u8> {
    words.iter().flat_map(|word| word.to_ne_bytes()).collect()
}
