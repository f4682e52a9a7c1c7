//! Stores unpacked images in the user's cache, addressed by their content.
//!
//! A folder `layer-KEY` holds one layer, shared by all images whose layers are identical up to that one. A folder `image-KEY` holds
//! an image's configuration and root file system. A root that was removed is rebuilt from the layers. The folders `KEY-N` of version
//! 0.2 hold a root without layers, and serve only the plans that pin them.
//!
//! Looking up or adding an image locks the whole cache, so that nothing is removed meanwhile.

use std::{
    fs::{self, File},
    io::{self, IsTerminal as _, Write as _},
    path::{Path, PathBuf},
    time::Duration,
};

use dacapo_core::digest::digest_of;
use dacapo_harness::plans::plan::ImagePin;

use super::{
    Image, announce,
    archive::ArchiveImage,
    config::{Config, digest},
    layer::Layer,
    limits::{Budget, Limits},
    streams::TeeReader,
    tree::Tree,
};
use crate::{cache, root::Root};

pub(super) const BOUND_VARIABLE: &str = "DACAPO_IMAGE_CACHE_MB";

/// Room for the images of a few projects.
const BOUND_MB: u64 = 10_000;

/// The prefixes of the names of cache entries.
pub(super) const IMAGE: &str = "image-";
pub(super) const LAYER: &str = "layer-";

/// The files of an entry, besides its root. `NAME` holds the name under which the image was last used.
const CONFIG: &str = "config.json";
pub(super) const SIZE: &str = "bytes";
pub(super) const NAME: &str = "name";
/// This file exists while the root has all its files.
pub(super) const COMPLETE: &str = "complete";

pub(super) struct Store {
    pub(super) folder: PathBuf,
    pub(super) bytes_max: u64,
}

/// A temporary folder in the cache, removed on drop. If the process is killed, a later one removes it.
pub(super) struct Scratch {
    pub(super) folder: PathBuf,
    _lock: File,
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.folder);
    }
}

/// Returns a hexadecimal digest of everything that identifies an image.
pub(crate) fn key(pin: &ImagePin) -> String {
    short_digest(&format!("{} {} {}", pin.platform, pin.layers, pin.settings))
}

impl Store {
    pub(super) fn open() -> io::Result<Self> {
        let bound = std::env::var(BOUND_VARIABLE).map_or(Ok(BOUND_MB), |text| text.parse());
        let bound =
            bound.map_err(|_| io::Error::other(format!("{BOUND_VARIABLE} must be a number, such as {BOUND_MB}")))?;
        Ok(Self {
            folder: cache::directory("images", "images")?.canonicalize()?,
            bytes_max: bound.saturating_mul(1_000_000),
        })
    }

    pub(super) fn scratch(&self) -> io::Result<Scratch> {
        // Until the new folder is locked, it looks like a leftover.
        let _cache_lock = cache::hold(&self.folder)?;
        let folder = cache::new_folder(&self.folder, "new")?;
        Ok(Scratch { _lock: cache::hold(&folder)?, folder })
    }

    /// The image that a plan pins.
    pub(super) fn get(&self, pin: &ImagePin) -> Option<Image> {
        let config = config_in(&self.entry(pin)).and_then(|config| config.as_pinned(pin));
        config.and_then(|config| self.open_image(&config, &pin.name, None).ok()).or_else(|| self.legacy_image(pin))
    }

    /// Returns the image that `put` has stored under this id.
    pub(super) fn with_id(&self, id: &str, name: &str) -> Option<Image> {
        let mut entries = cache::folders(&self.folder).into_iter().filter(|it| cache::has_prefix(it, IMAGE));
        let config = entries.find_map(|entry| Config::read(fs::read(entry.join(id_file(id))).ok()?).ok())?;
        self.open_image(&config, name, None).ok()
    }

    /// Unpacks the layers of an image that the cache lacks. With an id, the image is later found without its archive.
    pub(super) fn put(&self, packed: &ArchiveImage, name: &str, id: Option<&str>) -> io::Result<Image> {
        let image = self.open_image(&packed.config, name, Some(packed))?;
        if let Some(id) = id {
            fs::write(self.entry(&image.pin).join(id_file(id)), &packed.config.text)?;
        }
        Ok(image)
    }

    /// Returns the time since the image with this name was last pulled.
    pub(super) fn since_pull(&self, name: &str) -> Option<Duration> {
        self.pull_marker(name).metadata().ok()?.modified().ok()?.elapsed().ok()
    }

    pub(super) fn record_pull(&self, name: &str) {
        // If the write fails, the image is only pulled again too early.
        let _ = fs::write(self.pull_marker(name), name);
    }

    /// Returns the folders for the layers of an image, from the lowest.
    pub(super) fn layers(&self, config: &Config) -> Vec<PathBuf> {
        let (mut key, mut folders) = (String::new(), Vec::new());
        for digest in &config.rootfs.diff_ids {
            key = short_digest(&format!("{key} {digest}"));
            folders.push(self.folder.join(format!("{LAYER}{key}")));
        }
        folders
    }

    fn entry(&self, pin: &ImagePin) -> PathBuf {
        self.folder.join(format!("{IMAGE}{}", key(pin)))
    }

    fn pull_marker(&self, name: &str) -> PathBuf {
        self.folder.join(format!("pulled-{}", short_digest(name)))
    }

    /// Locks an image in the cache, and assembles its root if that is missing.
    fn open_image(&self, config: &Config, name: &str, packed: Option<&ArchiveImage>) -> io::Result<Image> {
        let pin = config.pin(name);
        let _cache_lock = cache::hold(&self.folder)?;
        let _turn = cache::lock_key(&self.folder, digest_of(0, &key(&pin)))?;
        let entry = self.entry(&pin);
        fs::create_dir_all(&entry)?;
        let (lock, root) = (cache::hold(&entry)?, root_in(&entry));
        let is_complete = entry.join(COMPLETE).exists() && root.is_sealed();
        if !is_complete && let Err(error) = self.assemble(&entry, config, name, packed) {
            let _ = fs::remove_dir_all(&entry);
            return Err(error);
        }
        update(&entry.join(CONFIG), &config.text)?;
        update(&entry.join(NAME), name.as_bytes())?;
        Ok(Image { pin, settings: config.settings.clone(), root, _lock: lock })
    }

    /// Builds the root of an entry from its layers. Those that the cache lacks are unpacked from `packed`.
    fn assemble(&self, entry: &Path, config: &Config, name: &str, packed: Option<&ArchiveImage>) -> io::Result<()> {
        let (root, folders) = (root_in(entry), self.layers(config));
        // A killed process may have left a partial root.
        let _ = fs::remove_file(entry.join(COMPLETE));
        let _ = fs::remove_dir_all(&root.folder);
        let missing: Vec<usize> = (0..folders.len()).filter(|n| !folders[*n].exists()).collect();
        let mut unpacker = packed.map(|packed| Unpacker::begin(packed, &missing, name)).transpose()?;
        let (mut tree, mut budget) = (Tree::new(Limits::DEFAULT), Budget::new(Limits::DEFAULT));
        // Each new layer stays in a temporary folder until the whole root is written.
        let mut new = Vec::new();
        for (n, folder) in folders.iter().enumerate() {
            let Some(unpacker) = unpacker.as_mut().filter(|_| missing.contains(&n)) else {
                tree.add(&Layer::open(folder, &mut budget)?)?;
                continue;
            };
            let scratch = self.scratch()?;
            let layer = unpacker.unpack(n, &scratch.folder, &mut budget)?;
            fs::write(scratch.folder.join(SIZE), layer.bytes().to_string())?;
            tree.add(&layer)?;
            new.push((scratch, folder));
        }
        fs::write(entry.join(SIZE), tree.write(&root)?.to_string())?;
        // After a real power cut, a layer that has its final name and a root that is marked complete must have their files.
        #[cfg(target_os = "linux")]
        rustix::fs::syncfs(File::open(entry)?)?;
        for (mut scratch, folder) in new {
            match fs::rename(&scratch.folder, folder) {
                // Dropping must not remove the temporary name, which another thread may reuse.
                Ok(()) => scratch.folder.clear(),
                // Another image has added the same layer meanwhile.
                Err(_) if folder.exists() => {}
                Err(error) => return Err(error),
            }
        }
        fs::write(entry.join(COMPLETE), "")
    }

    fn legacy_image(&self, pin: &ImagePin) -> Option<Image> {
        let open = |entry: &PathBuf| {
            // Lock first: until then, the folder may be removed.
            let (lock, root) = (cache::hold(entry).ok()?, root_in(entry));
            let settings = config_in(entry)?.as_pinned(pin)?.settings;
            root.is_sealed().then(|| Image { pin: pin.clone(), settings, root, _lock: lock })
        };
        cache::folders(&self.folder).iter().filter(|it| cache::has_prefix(it, &key(pin))).find_map(open)
    }
}

pub(super) fn root_in(entry: &Path) -> Root {
    Root { folder: entry.join("root"), index: entry.join("index") }
}

pub(super) fn config_in(entry: &Path) -> Option<Config> {
    Config::read(fs::read(entry.join(CONFIG)).ok()?).ok()
}

/// The name of the file that holds the configuration for an id. Images with one pin may differ in the unpinned parts of that.
fn id_file(id: &str) -> String {
    format!("id-{}", id.trim_start_matches("sha256:"))
}

fn short_digest(text: &str) -> String {
    digest(text.as_bytes())["sha256:".len()..][..32].to_owned()
}

/// Replaces a file's content atomically, since others may be reading it.
fn update(file: &Path, content: &[u8]) -> io::Result<()> {
    if fs::read(file).is_ok_and(|old| old == content) {
        return Ok(());
    }
    let new = file.with_extension("new");
    fs::write(&new, content)?;
    fs::rename(new, file)
}

/// Unpacks some layers of an archive, and shows the progress.
struct Unpacker<'a> {
    packed: &'a ArchiveImage,
    total_bytes: u64,
    read_bytes: u64,
}

impl<'a> Unpacker<'a> {
    fn begin(packed: &'a ArchiveImage, wanted: &[usize], name: &str) -> io::Result<Self> {
        let (layers, digests) = (&packed.manifest_entry.layers, &packed.config.rootfs.diff_ids);
        if layers.len() != digests.len() {
            return Err(io::Error::other(format!("it has {} layers, and digests of {}", layers.len(), digests.len())));
        }
        // It begins at 1, since `percent` divides by it.
        let mut total_bytes = 1_u64;
        for n in wanted {
            total_bytes = total_bytes.saturating_add(packed.archive.open(&layers[*n])?.limit());
        }
        let amount = format!("unpacking {name}: {} MB", total_bytes.div_ceil(1_000_000));
        match wanted.len() {
            0 => {}
            all if all == layers.len() => announce(&amount),
            some => announce(&format!("{amount}, {some} of {} layers", layers.len())),
        }
        Ok(Self { packed, total_bytes, read_bytes: 0 })
    }

    fn unpack(&mut self, n: usize, folder: &Path, budget: &mut Budget) -> io::Result<Layer> {
        let (packed, is_terminal) = (self.packed, io::stderr().is_terminal());
        let show = |bytes: &[u8]| {
            let before = self.percent();
            self.read_bytes += bytes.len() as u64;
            if is_terminal && self.percent() > before {
                // The next line overwrites this one.
                let _ = write!(io::stderr(), "{:>3} %\r", self.percent());
            }
            Ok(())
        };
        let mut stream = TeeReader(packed.archive.open(&packed.manifest_entry.layers[n])?, show);
        Layer::unpack(&mut stream, &packed.config.rootfs.diff_ids[n], folder, budget)
    }

    fn percent(&self) -> u64 {
        self.read_bytes * 100 / self.total_bytes
    }
}
