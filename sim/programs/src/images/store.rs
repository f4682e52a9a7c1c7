//! Unpacked images in the user's cache, by their content.
//!
//! A folder `layer-KEY` has one layer, for all images that have the same layers up to it. A folder `image-KEY` has the
//! configuration of an image, and its root. A root that was removed is made again of the layers. The folders `KEY-N` of version 0.2
//! have a root without layers, and serve only the plans that pin them.
//!
//! Whoever looks for an image or adds one holds the whole cache, so that nothing is removed meanwhile.

use std::{
    fs::{self, File},
    io::{self, IsTerminal as _, Write as _},
    path::{Path, PathBuf},
    time::Duration,
};

use dacapo_core::digest::digest_of;
use dacapo_harness::plan::ImagePin;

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

/// The names of entries begin with these.
pub(super) const IMAGE: &str = "image-";
pub(super) const LAYER: &str = "layer-";

/// The files of an entry, beside its root. The name is the one under which the image was used last.
const CONFIG: &str = "config.json";
pub(super) const SIZE: &str = "bytes";
pub(super) const NAME: &str = "name";
/// It is there while the root has all its files.
pub(super) const COMPLETE: &str = "complete";

pub(super) struct Store {
    pub(super) folder: PathBuf,
    pub(super) bytes_max: u64,
}

/// A folder in the cache that is removed with this value. What a killed process leaves is removed by a later one.
pub(super) struct Scratch {
    pub(super) folder: PathBuf,
    _held: File,
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.folder);
    }
}

/// One digest of all that identifies an image, in hexadecimal.
pub(crate) fn key(pin: &ImagePin) -> String {
    short_digest(&format!("{} {} {}", pin.platform, pin.layers, pin.settings))
}

impl Store {
    pub(super) fn of_user() -> io::Result<Self> {
        let bound = std::env::var(BOUND_VARIABLE).map_or(Ok(BOUND_MB), |text| text.parse());
        let bound =
            bound.map_err(|_| io::Error::other(format!("{BOUND_VARIABLE} must be a number, such as {BOUND_MB}")))?;
        Ok(Self {
            folder: cache::of_kind("images", "images")?.canonicalize()?,
            bytes_max: bound.saturating_mul(1_000_000),
        })
    }

    pub(super) fn scratch(&self) -> io::Result<Scratch> {
        // Until it is held, it looks like a leftover.
        let _whole = cache::hold(&self.folder)?;
        let folder = cache::new_folder(&self.folder, "new")?;
        Ok(Scratch { _held: cache::hold(&folder)?, folder })
    }

    /// The image that a plan pins.
    pub(super) fn get(&self, pin: &ImagePin) -> Option<Image> {
        let config = config_in(&self.entry(pin)).and_then(|config| config.as_pinned(pin));
        config.and_then(|config| self.image(&config, &pin.name, None).ok()).or_else(|| self.without_layers(pin))
    }

    /// The image that was put under this id before.
    pub(super) fn with_id(&self, id: &str, name: &str) -> Option<Image> {
        let mut entries = cache::folders(&self.folder).into_iter().filter(|it| cache::is_named(it, IMAGE));
        let config = entries.find_map(|entry| Config::read(fs::read(entry.join(mark(id))).ok()?).ok())?;
        self.image(&config, name, None).ok()
    }

    /// Unpacks the layers of an image that the cache lacks. With an id, the image is later found without its archive.
    pub(super) fn put(&self, packed: &ArchiveImage, name: &str, id: Option<&str>) -> io::Result<Image> {
        let image = self.image(&packed.config, name, Some(packed))?;
        if let Some(id) = id {
            fs::write(self.entry(&image.pin).join(mark(id)), &packed.config.text)?;
        }
        Ok(image)
    }

    /// How long ago [`note_pull`](Self::note_pull) was called for a name.
    pub(super) fn since_pull(&self, name: &str) -> Option<Duration> {
        self.mark_of_pull(name).metadata().ok()?.modified().ok()?.elapsed().ok()
    }

    pub(super) fn note_pull(&self, name: &str) {
        // Without the note it is only pulled too early.
        let _ = fs::write(self.mark_of_pull(name), name);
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

    fn mark_of_pull(&self, name: &str) -> PathBuf {
        self.folder.join(format!("pulled-{}", short_digest(name)))
    }

    /// Holds an image, and makes its root if there is none.
    fn image(&self, config: &Config, name: &str, packed: Option<&ArchiveImage>) -> io::Result<Image> {
        let pin = config.pin(name);
        let _whole = cache::hold(&self.folder)?;
        let _turn = cache::take_turn(&self.folder, digest_of(0, &key(&pin)))?;
        let entry = self.entry(&pin);
        fs::create_dir_all(&entry)?;
        let (held, root) = (cache::hold(&entry)?, root_in(&entry));
        if !(entry.join(COMPLETE).exists() && root.is_sealed())
            && let Err(error) = self.assemble(&entry, config, name, packed)
        {
            let _ = fs::remove_dir_all(&entry);
            return Err(error);
        }
        update(&entry.join(CONFIG), &config.text)?;
        update(&entry.join(NAME), name.as_bytes())?;
        Ok(Image { pin, settings: config.settings.clone(), root, _held: held })
    }

    fn assemble(&self, entry: &Path, config: &Config, name: &str, packed: Option<&ArchiveImage>) -> io::Result<()> {
        let (root, folders) = (root_in(entry), self.layers(config));
        // A killed process may have left a part.
        let _ = fs::remove_file(entry.join(COMPLETE));
        let _ = fs::remove_dir_all(&root.folder);
        let missing: Vec<usize> = (0..folders.len()).filter(|n| !folders[*n].exists()).collect();
        let mut unpacker = packed.map(|packed| Unpacker::begin(packed, &missing, name)).transpose()?;
        let (mut tree, mut budget, mut new) = (Tree::new(Limits::USUAL), Budget::new(Limits::USUAL), Vec::new());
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
        // After a real power cut, a layer that has its name and a root that is complete must have their files.
        #[cfg(target_os = "linux")]
        rustix::fs::syncfs(File::open(entry)?)?;
        for (mut scratch, folder) in new {
            match fs::rename(&scratch.folder, folder) {
                // Another thread may take the former name.
                Ok(()) => scratch.folder.clear(),
                // Another image has brought the same layer meanwhile.
                Err(_) if folder.exists() => {}
                Err(error) => return Err(error),
            }
        }
        fs::write(entry.join(COMPLETE), "")
    }

    fn without_layers(&self, pin: &ImagePin) -> Option<Image> {
        let open = |entry: &PathBuf| {
            // The lock comes first: the folder may be removed until then.
            let (held, root) = (cache::hold(entry).ok()?, root_in(entry));
            let settings = config_in(entry)?.as_pinned(pin)?.settings;
            root.is_sealed().then(|| Image { pin: pin.clone(), settings, root, _held: held })
        };
        cache::folders(&self.folder).iter().filter(|it| cache::is_named(it, &key(pin))).find_map(open)
    }
}

pub(super) fn root_in(entry: &Path) -> Root {
    Root { folder: entry.join("root"), index: entry.join("index") }
}

pub(super) fn config_in(entry: &Path) -> Option<Config> {
    Config::read(fs::read(entry.join(CONFIG)).ok()?).ok()
}

/// The file of an entry that has the configuration for an id. Images with one pin may differ in the rest of that.
fn mark(id: &str) -> String {
    format!("id-{}", id.trim_start_matches("sha256:"))
}

fn short_digest(text: &str) -> String {
    digest(text.as_bytes())["sha256:".len()..][..32].to_owned()
}

/// Gives a file this content at once, since others may be reading it.
fn update(file: &Path, content: &[u8]) -> io::Result<()> {
    if fs::read(file).is_ok_and(|old| old == content) {
        return Ok(());
    }
    let new = file.with_extension("new");
    fs::write(&new, content)?;
    fs::rename(new, file)
}

/// Unpacks some layers of an archive, and shows how far it is.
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
        let (packed, is_watched) = (self.packed, io::stderr().is_terminal());
        let show = |bytes: &[u8]| {
            let before = self.percent();
            self.read_bytes += bytes.len() as u64;
            if is_watched && self.percent() > before {
                // The next line covers it.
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
