//! Finds images: in the cache, in the archives that the user has named, and then with a container tool.

use std::{
    cell::{OnceCell, RefCell},
    fs, io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use dacapo_core::{digest::digest_of, readable::readable};
use dacapo_harness::plans::plan::ImagePin;

use super::{
    Image, announce,
    archive::{self, ArchiveImage},
    config::own_platform,
    export, name,
    store::{self, Store},
    tool::{Build, Tool},
};

/// The file extensions of the archives in a folder.
const ENDINGS: [&str; 4] = [".tar", ".tar.gz", ".tgz", ".tar.zst"];

/// Where images are looked for.
#[derive(Debug, Clone, Default)]
pub(crate) struct Locations {
    /// Archives, layouts, and folders of those.
    pub(crate) archives: Vec<PathBuf>,
    /// The container tool that the user has chosen, and the `PATH` in which to search for tools.
    pub(crate) tool: Option<String>,
    pub(crate) path: String,
}

/// An image as a compose file describes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ImageSpec {
    pub(crate) name: String,
    pub(crate) build: Option<Build>,
    pub(crate) pull: Pull,
}

/// When an image is pulled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pull {
    Never,
    IfMissing,
    /// The image is also pulled if its last pull was at least this long ago.
    After(Duration),
}

#[derive(Debug, Clone)]
pub(crate) struct ResolvedImage {
    pub(crate) image: Arc<Image>,
    /// Such as `from podman`.
    pub(crate) origin: String,
    /// Why a required pull failed. The image is then the one that the tool already had.
    pub(crate) failed_pull: Option<String>,
}

/// Why an image is not available.
#[derive(Debug)]
pub(crate) enum Lack {
    /// No cache, archive or container tool has it.
    Missing(String),
    /// It cannot be built or used.
    Broken(String),
}

/// The sources of images. Each is opened when it is first needed.
pub(crate) struct Sources {
    locations: Locations,
    store: Store,
    /// The images in all archives, each with the path of its archive.
    archived: OnceCell<Result<Vec<(PathBuf, ArchiveImage)>, String>>,
    tool: OnceCell<Result<Tool, String>>,
    /// The builds that have been done, each with the id of its image.
    built: RefCell<Vec<(Build, String)>>,
}

impl Sources {
    pub(crate) fn new(locations: Locations) -> io::Result<Self> {
        Ok(Self {
            locations,
            store: Store::open()?,
            archived: OnceCell::new(),
            tool: OnceCell::new(),
            built: RefCell::default(),
        })
    }

    /// Returns the image that currently has this name, or builds it.
    pub(crate) fn current(&self, spec: &ImageSpec) -> Result<ResolvedImage, Lack> {
        let name = &spec.name;
        if !name::is_valid(name) {
            return Err(Lack::Broken(format!("{name:?} is no name of an image; use one such as postgres:17")));
        }
        if let Some((path, image)) = self.unpacked_from_archives(name)? {
            let caveat = match spec.build {
                Some(_) => ", not built",
                None if name.contains('@') => ", by its name alone",
                None => "",
            };
            let origin = format!("from {}{caveat}", path.display());
            return Ok(ResolvedImage { image: image.into(), origin, failed_pull: None });
        }
        let tool = self.tool()?;
        let ToolImage { references, failed_pull } = match &spec.build {
            Some(build) => ToolImage { references: vec![self.build(tool, build, name)?], failed_pull: None },
            None => self.fetch(tool, name, spec.pull)?,
        };
        let id = &references[0];
        let mut image = match self.store.with_id(id, name) {
            Some(image) => image,
            None => self.unpack(&self.read_from_tool(tool, id, name)?, name, Some(id))?,
        };
        image.pin.references = references;
        let how = if spec.build.is_some() { "built by" } else { "from" };
        Ok(ResolvedImage { image: image.into(), origin: format!("{how} {}", tool.name()), failed_pull })
    }

    /// Returns the image with the pinned content, whatever its current name.
    pub(crate) fn pinned(&self, pin: &ImagePin) -> Result<ResolvedImage, Lack> {
        check_platform(&pin.name, &pin.platform)?;
        let mut image =
            self.store.get(pin).map_or_else(|| self.unpack(&self.find_pinned(pin)?, &pin.name, None), Ok)?;
        image.pin.clone_from(pin);
        Ok(ResolvedImage { image: image.into(), origin: "as the plan pins it".to_owned(), failed_pull: None })
    }

    /// Writes these images into a folder. The cache keeps no tar files, so they are read again from their original sources.
    pub(crate) fn export<'a>(&self, pins: impl Iterator<Item = &'a ImagePin>, folder: &Path) -> io::Result<()> {
        let mut pins: Vec<_> = pins.collect();
        pins.sort_by_key(|pin| store::key(pin));
        pins.dedup_by_key(|pin| store::key(pin));
        let packed = |pin: &ImagePin| {
            let failed =
                |(Lack::Missing(why) | Lack::Broken(why))| format!("cannot get the image {} again: {why}", pin.name);
            self.find_pinned(pin).map_err(failed).map_err(io::Error::other)
        };
        export::write(&pins.into_iter().map(packed).collect::<io::Result<Vec<_>>>()?, folder)
    }

    /// Shrinks the cache to its size limit. Images that are still in use stay.
    pub(crate) fn trim(&self) {
        self.store.trim();
    }

    /// Returns the names of the images in the archives.
    pub(crate) fn names(&self) -> Vec<String> {
        self.archived()
            .into_iter()
            .flatten()
            .flat_map(|(_, it)| &it.manifest_entry.repo_tags)
            .map(|it| readable(it).to_string())
            .collect()
    }

    /// Builds an image after its bases, each once. Returns its id.
    fn build(&self, tool: &Tool, build: &Build, name: &str) -> Result<String, Lack> {
        if let Some((_, id)) = self.built.borrow().iter().find(|(other, _)| other == build) {
            return Ok(id.clone());
        }
        for base in &build.bases {
            let id = self.build(tool, &base.build, &base.name)?;
            if !base.is_context {
                // Compose tags it too. Not every builder has another way to learn which image a name means.
                tool.tag(&id, &base.name).map_err(Lack::Broken)?;
            }
        }
        announce(&format!("building {name} with {}", tool.name()));
        let scratch = self.store.scratch().map_err(|error| self.unusable(name, &error))?;
        let id = tool.build(build, &scratch.folder).map_err(Lack::Broken)?;
        self.built.borrow_mut().push((build.clone(), id.clone()));
        Ok(id)
    }

    /// Asks the tool for an image, after pulling it if the `pull` policy requires that.
    fn fetch(&self, tool: &Tool, name: &str, pull: Pull) -> Result<ToolImage, Lack> {
        let mut references = tool.references(name);
        let mut failed_pull = None;
        let full = name::qualified(name);
        let must_pull = match pull {
            Pull::Never => false,
            Pull::After(period) if references.is_some() && !name::is_immutable(name) => {
                self.store.since_pull(&full).is_none_or(|age| age >= period)
            }
            Pull::IfMissing | Pull::After(_) => references.is_none(),
        };
        if must_pull {
            failed_pull = tool.pull(name).err();
            if failed_pull.is_none() {
                self.store.record_pull(&full);
                references = tool.references(&full);
            }
        }
        match references {
            Some(references) => Ok(ToolImage { references, failed_pull }),
            None => Err(Lack::Missing(failed_pull.unwrap_or_else(|| format!("{} does not have {name}", tool.name())))),
        }
    }

    /// Returns the image with this name, and its archive. Unchanged archives are not opened again, since they may be compressed.
    fn unpacked_from_archives(&self, name: &str) -> Result<Option<(PathBuf, Image)>, Lack> {
        let paths: Vec<PathBuf> = self.locations.archives.iter().flat_map(|path| archives_at(path)).collect();
        let stamps: Option<Vec<u64>> = paths.iter().map(|path| stamp_of_file(path)).collect();
        // The cache knows an image by this id for as long as no archive changes. There is none if any archive is a folder.
        let id = |path: &Path| Some(format!("{:016x}", digest_of(0, &(stamps.as_ref()?, path, name))));
        for path in paths {
            if let Some(image) = id(&path).and_then(|id| self.store.with_id(&id, name)) {
                return Ok(Some((path, image)));
            }
        }
        let Some((path, packed)) = self.find_by_name(name)? else { return Ok(None) };
        Ok(Some((path.clone(), self.unpack(packed, name, id(path).as_deref())?)))
    }

    /// Finds the image with the pinned content in the archives, or gets it from the container tool.
    fn find_pinned(&self, pin: &ImagePin) -> Result<ArchiveImage, Lack> {
        let difference = |packed: &ArchiveImage| pin.difference(&packed.config.pin("")).unwrap_or_default();
        let as_pinned =
            |packed: &ArchiveImage| Some(ArchiveImage { config: packed.config.as_pinned(pin)?, ..packed.clone() });
        if let Some(packed) = self.archived()?.iter().find_map(|(_, packed)| as_pinned(packed)) {
            return Ok(packed);
        }
        let mut reason = "no archive and no container tool has it".to_owned();
        for reference in pin.references.iter().filter(|it| name::is_immutable(it)) {
            let Ok(tool) = self.tool() else { break };
            // `NAME@DIGEST` can be pulled, but a bare id cannot.
            let pull = if reference.contains('@') { Pull::IfMissing } else { Pull::Never };
            if let Ok(ToolImage { references, .. }) = self.fetch(tool, reference, pull) {
                let packed = self.read_from_tool(tool, &references[0], &pin.name)?;
                if let Some(packed) = as_pinned(&packed) {
                    return Ok(packed);
                }
                reason = format!("the one that {} gives has {}", tool.name(), difference(&packed));
            }
        }
        if let Some((path, packed)) = self.find_by_name(&pin.name)? {
            reason = format!("the one in {} has {}", path.display(), difference(packed));
        }
        Err(Lack::Missing(reason))
    }

    /// Finds an image of this name in the archives. One for this machine's platform is preferred.
    fn find_by_name(&self, wanted: &str) -> Result<Option<&(PathBuf, ArchiveImage)>, Lack> {
        let has_name = |(path, packed): &&(PathBuf, ArchiveImage)| {
            // A layout often has only tags, and an archive may have no names at all. The file's name then names its images.
            let file = path.file_name().unwrap_or_default().to_string_lossy();
            let own = ENDINGS.iter().find_map(|ending| file.strip_suffix(ending)).unwrap_or(&file);
            let tags = &packed.manifest_entry.repo_tags;
            let is_tagged =
                tags.iter().any(|it| name::is_same(it, wanted) || name::is_same(&format!("{own}:{it}"), wanted));
            is_tagged || (tags.is_empty() && name::is_same(own, wanted))
        };
        Ok(self.archived()?.iter().filter(has_name).min_by_key(|(_, it)| it.config.platform() != own_platform()))
    }

    fn archived(&self) -> Result<&[(PathBuf, ArchiveImage)], Lack> {
        let read = || {
            let mut all = Vec::new();
            for path in self.locations.archives.iter().flat_map(|path| archives_at(path)) {
                let images = archive::read(&path, None, &self.store).map_err(|error| {
                    let (path, error) = (path.display(), error.to_string());
                    format!(
                        "cannot read the images in {path}: {}; name a file of `docker save`, or an OCI layout",
                        readable(&error)
                    )
                })?;
                all.extend(images.into_iter().map(|image| (path.clone(), image)));
            }
            Ok(all)
        };
        self.archived.get_or_init(read).as_deref().map_err(|why| Lack::Broken(why.clone()))
    }

    fn tool(&self) -> Result<&Tool, Lack> {
        let found = self.tool.get_or_init(|| Tool::find(self.locations.tool.as_deref(), &self.locations.path));
        found.as_ref().map_err(|why| Lack::Missing(why.clone()))
    }

    fn read_from_tool(&self, tool: &Tool, id: &str, name: &str) -> Result<ArchiveImage, Lack> {
        announce(&format!("reading {name} from {}", tool.name()));
        let scratch = self.store.scratch().map_err(|error| self.unusable(name, &error))?;
        let file = scratch.folder.join("saved.tar");
        tool.save(id, &file).map_err(Lack::Broken)?;
        let all = archive::read(&file, Some(scratch), &self.store).map_err(|error| self.unusable(name, &error))?;
        let best = all.into_iter().min_by_key(|it| it.config.platform() != own_platform());
        best.ok_or_else(|| self.unusable(name, &io::Error::other("its archive has no image")))
    }

    fn unpack(&self, packed: &ArchiveImage, name: &str, id: Option<&str>) -> Result<Image, Lack> {
        check_platform(name, &packed.config.platform())?;
        self.store.put(packed, name, id).map_err(|error| self.unusable(name, &error))
    }

    fn unusable(&self, name: &str, error: &io::Error) -> Lack {
        let advice = match error.kind() {
            io::ErrorKind::FileTooLarge => "use a smaller image".to_owned(),
            io::ErrorKind::InvalidFilename => "give its files shorter names".to_owned(),
            _ if error.raw_os_error().is_some() => {
                format!("check or delete {}, or set XDG_CACHE_HOME to another directory", self.store.folder.display())
            }
            // containerd's store can list an image whose original files it does not have.
            io::ErrorKind::NotFound => "remove it from the container tool, and pull or build it again".to_owned(),
            _ => "save or build it again".to_owned(),
        };
        Lack::Broken(readable(&format!("cannot unpack {name}: {error}; {advice}")).to_string())
    }
}

/// What a container tool knows about an image.
struct ToolImage {
    /// The image's id, followed by its other references.
    references: Vec<String>,
    failed_pull: Option<String>,
}

/// A digest that changes whenever the file does. A folder has none.
fn stamp_of_file(path: &Path) -> Option<u64> {
    let file = path.metadata().ok().filter(fs::Metadata::is_file)?;
    Some(digest_of(0, &(file.dev(), file.ino(), file.len(), file.ctime(), file.ctime_nsec())))
}

fn check_platform(name: &str, platform: &str) -> Result<(), Lack> {
    let own = own_platform();
    if platform == own {
        return Ok(());
    }
    let why =
        format!("{name} is for {platform}, and no processor is emulated; use an image for {own}, or another machine");
    Err(Lack::Broken(readable(&why).to_string()))
}

/// Returns the archive at `path`, or the archives inside it if it is a folder of archives.
fn archives_at(path: &Path) -> Vec<PathBuf> {
    let is_archive =
        |it: &PathBuf| archive::is_layout(it) || ENDINGS.iter().any(|ending| it.to_string_lossy().ends_with(ending));
    let mut inside: Vec<_> =
        fs::read_dir(path).into_iter().flatten().flatten().map(|it| it.path()).filter(is_archive).collect();
    inside.sort();
    if inside.is_empty() || archive::is_layout(path) { vec![path.to_owned()] } else { inside }
}
