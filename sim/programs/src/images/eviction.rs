//! What leaves the cache of images.
//!
//! * An image that is in use stays as it is, and a layer stays while an image has it.
//! * Of the images of one name, only the one that was used last keeps its root. So an earlier build costs only its own layers.
//! * Beyond the bound, the images that were used longest ago are removed. A layer counts once.
//! * What killed processes have left is removed.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use super::{
    announce,
    store::{BOUND_VARIABLE, COMPLETE, IMAGE, LAYER, NAME, SIZE, Store, config_in, root_in},
};
use crate::cache;

impl Store {
    /// Applies the rules, unless another process is looking for an image or adding one. That one will apply them.
    pub(super) fn trim(&self) {
        let Ok(whole) = File::open(&self.folder) else { return };
        if whole.try_lock().is_err() {
            return;
        }
        let (layers, entries): (Vec<_>, Vec<_>) =
            cache::folders(&self.folder).into_iter().partition(|it| cache::is_named(it, LAYER));
        let (mut total, mut names, mut needed) = (0, BTreeSet::new(), BTreeSet::new());
        for entry in entries {
            if fs::read(entry.join(NAME)).is_ok_and(|name| !names.insert(name)) {
                // What is left is tried again later.
                let _ = remove_root_unless_used(&entry);
            }
            let is_leftover = cache::is_named(&entry, "old") || cache::is_named(&entry, "new");
            let Some(own) = size_of_entry(&entry).filter(|_| !is_leftover) else {
                cache::remove_unless_used(&self.folder, &entry);
                continue;
            };
            let mut further = self.layers_of_entry(&entry);
            further.retain(|layer| !needed.contains(layer));
            let size = own + further.iter().filter_map(|layer| size_of_entry(layer)).sum::<u64>();
            total += size;
            if total > self.bytes_max {
                cache::remove_unless_used(&self.folder, &entry);
            }
            if entry.exists() {
                needed.extend(further);
            } else {
                announce(&format!(
                    "removed an image of {} MB from the cache ({BOUND_VARIABLE})",
                    size.div_ceil(1_000_000)
                ));
            }
        }
        for layer in layers.iter().filter(|layer| !needed.contains(*layer)) {
            cache::remove_unless_used(&self.folder, layer);
        }
    }

    /// An entry of version 0.2 has none.
    fn layers_of_entry(&self, entry: &Path) -> Vec<PathBuf> {
        let config = config_in(entry).filter(|_| cache::is_named(entry, IMAGE));
        config.map(|config| self.layers(&config)).unwrap_or_default()
    }
}

fn size_of_entry(entry: &Path) -> Option<u64> {
    fs::read_to_string(entry.join(SIZE)).ok()?.parse().ok()
}

fn remove_root_unless_used(entry: &Path) -> io::Result<()> {
    let (folder, root) = (File::open(entry)?, root_in(entry));
    if !root.folder.exists() || folder.try_lock().is_err() {
        return Ok(());
    }
    let used = folder.metadata()?.modified()?;
    for file in [entry.join(COMPLETE), root.index].iter().filter(|file| file.exists()) {
        fs::remove_file(file)?;
    }
    // After a real power cut, half of a root must not count as complete.
    folder.sync_all()?;
    fs::remove_dir_all(root.folder)?;
    fs::write(entry.join(SIZE), "0")?;
    folder.set_modified(used)
}
