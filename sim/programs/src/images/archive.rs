//! Reads images from the output of `docker save`, or from an OCI layout. Either can be a folder or a tar file, even compressed.

use std::{
    cell::Cell,
    collections::BTreeMap,
    fs::File,
    io::{self, BufReader, Read as _, Seek as _, SeekFrom, Take},
    path::{Path, PathBuf},
    rc::Rc,
};

use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{
    config::{Config, digest, or_default},
    json,
    limits::Limits,
    store::{Scratch, Store},
    streams::{Compression, HEADER_BYTES_MAX, TeeReader, decompressed, spend},
};
use crate::root::normalise;

pub(super) const DOCKER_INDEX: &str = "manifest.json";
const OCI_INDEX: &str = "index.json";

/// Registries accept no larger manifests.
const JSON_BYTES_MAX: u64 = 4 << 20;

/// These limits bound memory, and stop the reading of an index that refers to itself.
const MANIFESTS_MAX: usize = 1_000;
const MEMBERS_MAX: usize = 100_000;
const NAME_BYTES_MAX: usize = 1_000;

/// The length of a SHA-256 digest in hexadecimal.
const DIGEST_CHARS: usize = 64;

/// The annotations in which layouts store the name of an image.
const NAME_KEYS: [&str; 2] = ["io.containerd.image.name", "org.opencontainers.image.ref.name"];

/// An image in an archive.
#[derive(Clone)]
pub(super) struct ArchiveImage {
    pub(super) archive: Rc<Archive>,
    pub(super) manifest_entry: ManifestEntry,
    pub(super) config: Config,
}

/// The files of an image, as Docker lists them.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct ManifestEntry {
    pub(super) config: PathBuf,
    #[serde(default, deserialize_with = "or_default")]
    pub(super) repo_tags: Vec<String>,
    #[serde(deserialize_with = "or_default")]
    pub(super) layers: Vec<PathBuf>,
}

/// An index or a manifest of OCI.
#[derive(Deserialize)]
struct Manifest {
    #[serde(default, deserialize_with = "or_default")]
    manifests: Vec<Descriptor>,
    config: Option<Descriptor>,
    #[serde(default, deserialize_with = "or_default")]
    layers: Vec<Descriptor>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Descriptor {
    #[serde(default)]
    media_type: String,
    digest: String,
    #[serde(default, deserialize_with = "or_default")]
    annotations: BTreeMap<String, String>,
}

impl Descriptor {
    fn path(&self) -> PathBuf {
        Path::new("blobs").join(self.digest.replace(':', "/"))
    }
}

pub(super) struct Archive {
    path: PathBuf,
    /// The offset and length of each file in the tar file. `None` if the archive is a folder.
    members: Option<BTreeMap<PathBuf, (u64, u64)>>,
    /// Keeps the file at `path` from being deleted, if it is temporary.
    _scratch: Option<Scratch>,
}

/// Whether a folder is one archive, and not a folder of archives.
pub(super) fn is_layout(folder: &Path) -> bool {
    [DOCKER_INDEX, OCI_INDEX].iter().any(|index| folder.join(index).is_file())
}

/// Lists the images in an archive, which may lie in `scratch`.
pub(super) fn read(path: &Path, mut scratch: Option<Scratch>, store: &Store) -> io::Result<Vec<ArchiveImage>> {
    let mut path = path.canonicalize()?;
    if path.is_file() && Compression::detect(&mut BufReader::new(File::open(&path)?))? != Compression::None {
        let mut plain = decompressed(File::open(&path)?)?.take(Limits::DEFAULT.bytes + 1);
        path = scratch.insert(store.scratch()?).folder.join("plain.tar");
        Limits::DEFAULT.check_bytes(io::copy(&mut plain, &mut File::create(&path)?)?)?;
    }
    let members = path.is_file().then(|| members(&path)).transpose()?;
    let archive = Rc::new(Archive { path, members, _scratch: scratch });
    let [has_docker_index, has_oci_index] = [DOCKER_INDEX, OCI_INDEX].map(|index| archive.open(index.as_ref()).is_ok());
    let entries: Vec<ManifestEntry> = if has_docker_index {
        archive.json(DOCKER_INDEX.as_ref())?
    } else if has_oci_index {
        archive.oci_entries()?
    } else {
        return Err(io::Error::other(format!("it has neither {DOCKER_INDEX} nor {OCI_INDEX}")));
    };
    check_count(entries.len())?;
    let to_image = |manifest_entry: ManifestEntry| {
        let config = Config::read(archive.bytes(&manifest_entry.config)?)
            .map_err(|error| malformed(&manifest_entry.config, &error))?;
        Ok(ArchiveImage { config, archive: Rc::clone(&archive), manifest_entry })
    };
    entries.into_iter().map(to_image).collect()
}

impl Archive {
    pub(super) fn open(&self, name: &Path) -> io::Result<Take<File>> {
        let missing = || io::Error::new(io::ErrorKind::NotFound, format!("it has no file {}", name.display()));
        let (path, offset, length) = if let Some(members) = &self.members {
            let (offset, length) = members.get(&plain(name)).ok_or_else(missing)?;
            (self.path.clone(), *offset, *length)
        } else {
            let path = self.path.join(name).canonicalize().ok();
            let path = path.filter(|path| path.starts_with(&self.path) && path.is_file()).ok_or_else(missing)?;
            let length = path.metadata()?.len();
            (path, 0, length)
        };
        let mut file = File::open(path)?;
        file.seek(SeekFrom::Start(offset))?;
        Ok(file.take(length))
    }

    /// Reads a small file. If the file is named after a digest, its content must match that digest.
    fn bytes(&self, name: &Path) -> io::Result<Vec<u8>> {
        let (mut file, mut bytes) = (self.open(name)?, Vec::new());
        if file.limit() > JSON_BYTES_MAX {
            return Err(io::Error::other(format!("its {} has more than 4 MiB", name.display())));
        }
        file.read_to_end(&mut bytes)?;
        let stem = name.file_stem().unwrap_or_default().to_string_lossy();
        if stem.len() == DIGEST_CHARS && !digest(&bytes).ends_with(&*stem) {
            return Err(io::Error::other(format!("its {} does not fit its digest", name.display())));
        }
        Ok(bytes)
    }

    fn json<T: DeserializeOwned>(&self, name: &Path) -> io::Result<T> {
        json::read(&self.bytes(name)?).map_err(|error| malformed(name, &error))
    }

    /// Follows the indices of an OCI layout down to its images. Each gets the outermost name on the way to it.
    fn oci_entries(&self) -> io::Result<Vec<ManifestEntry>> {
        let (mut pending, mut found, mut count) = (vec![(PathBuf::from(OCI_INDEX), None)], Vec::new(), 0);
        while let Some((path, name)) = pending.pop() {
            let manifest: Manifest = self.json(&path)?;
            count += manifest.manifests.len();
            check_count(count)?;
            // A layout often has the files of one platform only.
            for inner in manifest.manifests.iter().filter(|inner| self.open(&inner.path()).is_ok()) {
                let own = || NAME_KEYS.iter().find_map(|key| inner.annotations.get(*key).cloned());
                pending.push((inner.path(), name.clone().or_else(own)));
            }
            // Signatures and other artifacts have manifests, too.
            if let Some(config) = manifest.config.filter(|config| config.media_type.contains(".image.")) {
                let layers = manifest.layers.iter().map(Descriptor::path).collect();
                found.push(ManifestEntry { config: config.path(), repo_tags: name.into_iter().collect(), layers });
            }
        }
        Ok(found)
    }
}

fn malformed(name: &Path, error: &serde_json::Error) -> io::Error {
    io::Error::other(format!("{}: {error}", name.display()))
}

fn check_count(manifests: usize) -> io::Result<()> {
    if manifests > MANIFESTS_MAX {
        Err(io::Error::other(format!("it has more than {MANIFESTS_MAX} manifests")))
    } else {
        Ok(())
    }
}

/// Returns the offset and length of each file in a tar file.
fn members(path: &Path) -> io::Result<BTreeMap<PathBuf, (u64, u64)>> {
    // This limits the bytes that are read for one member's headers. Contents are skipped by seeking.
    let left = Cell::new(HEADER_BYTES_MAX);
    let mut tar = tar::Archive::new(TeeReader(File::open(path)?, |read: &[u8]| spend(&left, read)));
    let (mut files, mut links) = (BTreeMap::new(), Vec::new());
    for (n, entry) in tar.entries_with_seek()?.enumerate() {
        // The `tar` crate's own message would quote raw bytes of the file.
        let entry = entry.map_err(|_| io::Error::other("it is no tar file, or a damaged one"))?;
        left.set(HEADER_BYTES_MAX);
        let name_bytes = || entry.path_bytes().len() + entry.link_name_bytes().map_or(0, |it| it.len());
        if n >= MEMBERS_MAX || name_bytes() > NAME_BYTES_MAX {
            return Err(io::Error::other(format!("it has more than {MEMBERS_MAX} files, or too long a name")));
        }
        let name = plain(&entry.path()?);
        // Docker writes a layer that occurs twice as a link.
        match entry.link_name()? {
            Some(target) if entry.header().entry_type().is_hard_link() => links.push((plain(&target), name)),
            Some(target) => links.push((plain(&name.join("..").join(target)), name)),
            None => _ = files.insert(name, (entry.raw_file_position(), entry.size())),
        }
    }
    for (target, name) in links {
        files.extend(files.get(&target).map(|range| (name, *range)));
    }
    Ok(files)
}

/// Returns a relative path without `.` and `..`. A `..` cannot lead above the root.
pub(super) fn plain(path: &Path) -> PathBuf {
    normalise(&Path::new("/").join(path)).iter().skip(1).collect()
}
