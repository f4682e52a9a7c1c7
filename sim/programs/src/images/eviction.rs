//! Evicts entries from the cache of images, by these rules:
//!
//! * An image that is in use stays as it is, and a layer stays while an image has it.
//! * Of the images with one name, only the most recently used keeps its root folder. So an earlier build costs only its own layers.
//! * Beyond the size limit, the least recently used images are removed. A shared layer counts once.
//! * The leftovers of killed processes are removed.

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
    /// Applies the rules, unless another process is looking up or adding an image. That process will apply them.
    pub(super) fn trim(&self) {
        let Ok(lock) = File::open(&self.folder) else { return };
        if lock.try_lock().is_err() {
            return;
        }
        let (layers, entries): (Vec<_>, Vec<_>) =
            cache::folders(&self.folder).into_iter().partition(|it| cache::has_prefix(it, LAYER));
        let (mut total, mut names, mut needed) = (0, BTreeSet::new(), BTreeSet::new());
        // The most recently used entry comes first.
        for entry in entries {
            let is_superseded = fs::read(entry.join(NAME)).is_ok_and(|name| !names.insert(name));
            if is_superseded {
                // After a failure, a later call tries again.
                let _ = remove_root_unless_used(&entry);
            }
            // A folder is called `new…` while it is being filled, and `old…` while it is being removed.
            let is_leftover = cache::has_prefix(&entry, "old") || cache::has_prefix(&entry, "new");
            let Some(own) = size_of_entry(&entry).filter(|_| !is_leftover) else {
                cache::remove_unless_used(&self.folder, &entry);
                continue;
            };
            let mut new_layers = self.layers_of_entry(&entry);
            new_layers.retain(|layer| !needed.contains(layer));
            let size = own + new_layers.iter().filter_map(|layer| size_of_entry(layer)).sum::<u64>();
            total += size;
            if total > self.bytes_max {
                cache::remove_unless_used(&self.folder, &entry);
            }
            // An image that is in use stays even beyond the limit.
            if entry.exists() {
                needed.extend(new_layers);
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

    /// Returns the layer folders of a cache entry. An entry written by version 0.2 has none.
    fn layers_of_entry(&self, entry: &Path) -> Vec<PathBuf> {
        let config = config_in(entry).filter(|_| cache::has_prefix(entry, IMAGE));
        config.map_or_default(|config| self.layers(&config))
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
    let last_used = folder.metadata()?.modified()?;
    for file in [entry.join(COMPLETE), root.index].iter().filter(|file| file.exists()) {
        fs::remove_file(file)?;
    }
    // After a real power cut, half of a root must not count as complete.
    folder.sync_all()?;
    fs::remove_dir_all(root.folder)?;
    fs::write(entry.join(SIZE), "0")?;
    folder.set_modified(last_used)
}
