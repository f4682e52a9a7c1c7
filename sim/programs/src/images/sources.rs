//! Finds images: in the cache, in the archives that the user has named, and then with a container tool.

use std::{
    cell::OnceCell,
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use dacapo_core::{digest::digest_of, readable::readable};
use dacapo_harness::plan::ImagePin;

use super::{
    Image,
    archive::{self, Packed},
    config::own_platform,
    export, name,
    store::{self, Store},
    tell,
    tool::{Build, Tool},
};

/// The archives in a folder end with one of these.
const ENDINGS: [&str; 4] = [".tar", ".tar.gz", ".tgz", ".tar.zst"];

/// Where images are looked for.
#[derive(Debug, Clone, Default)]
pub(crate) struct Places {
    /// Archives, layouts, and folders of those.
    pub(crate) archives: Vec<PathBuf>,
    /// The tool that the user has chosen, and the `PATH` in which tools are.
    pub(crate) tool: Option<String>,
    pub(crate) path: String,
}

/// An image as a compose file describes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Wanted {
    pub(crate) name: String,
    pub(crate) build: Option<Build>,
    pub(crate) may_pull: bool,
}

#[derive(Debug, Clone)]
pub(crate) struct Found {
    pub(crate) image: Arc<Image>,
    /// Such as `from podman`.
    pub(crate) origin: String,
}

/// Why there is no image.
#[derive(Debug)]
pub(crate) enum Lack {
    /// Nothing has it.
    Missing(String),
    /// It cannot be built or used.
    Broken(String),
}

/// The places, each of which is opened when it is first needed.
pub(crate) struct Sources {
    places: Places,
    store: Store,
    /// Each with the archive that has it.
    packed: OnceCell<Result<Vec<(PathBuf, Packed)>, String>>,
    tool: OnceCell<Result<Tool, String>>,
}

impl Sources {
    pub(crate) fn new(places: Places) -> io::Result<Self> {
        Ok(Self { places, store: Store::of_user()?, packed: OnceCell::new(), tool: OnceCell::new() })
    }

    /// The image that has this name now, or that is built now.
    pub(crate) fn current(&self, wanted: &Wanted) -> Result<Found, Lack> {
        let name = &wanted.name;
        if !name::is_valid(name) {
            return Err(Lack::Broken(format!("{name:?} is no name of an image; use one such as postgres:17")));
        }
        if let Some((path, packed)) = self.in_archives(name)? {
            let caveat = match wanted.build {
                Some(_) => ", not built",
                None if name.contains('@') => ", by its name alone",
                None => "",
            };
            return Ok(Found {
                image: self.unpack(packed, name)?.into(),
                origin: format!("from {}{caveat}", path.display()),
            });
        }
        let tool = self.tool()?;
        let references = if let Some(build) = &wanted.build {
            // The user's own tags stay as they are, and builds that run at once do not take each other's.
            let tag = format!(
                "localhost/dacapo-build:{:016x}",
                digest_of(0, &(&build.context, &build.inline, &build.options))
            );
            tell(&format!("building {name} with {}", tool.name));
            tool.build(build, &tag, &self.store.scratch().map_err(|error| self.unusable(name, &error))?.folder)
                .map_err(Lack::Broken)?;
            tool.references(&tag)
        } else {
            fetch(tool, name, wanted.may_pull)?
        };
        let references = references.ok_or_else(|| Lack::Missing(format!("{} does not have {name}", tool.name)))?;
        let id = &references[0];
        let mut image =
            self.store.with_id(id, name).map_or_else(|| self.unpack(&self.saved(tool, id, name)?, name), Ok)?;
        store::note_id(&image, id);
        image.pin.references = references;
        let how = if wanted.build.is_some() { "built by" } else { "from" };
        Ok(Found { image: image.into(), origin: format!("{how} {}", tool.name) })
    }

    /// The image with this content, whatever it is called now.
    pub(crate) fn pinned(&self, pin: &ImagePin) -> Result<Found, Lack> {
        check_platform(&pin.name, &pin.platform)?;
        let mut image = self.store.get(pin).map_or_else(|| self.unpack(&self.with_content(pin)?, &pin.name), Ok)?;
        image.pin.clone_from(pin);
        Ok(Found { image: image.into(), origin: "as the plan pins it".to_owned() })
    }

    /// Writes these images into a folder. The cache has no layers, so they come from where they came before.
    pub(crate) fn export<'a>(&self, pins: impl Iterator<Item = &'a ImagePin>, folder: &Path) -> io::Result<()> {
        let mut pins: Vec<_> = pins.collect();
        pins.sort_by_key(|pin| store::key(pin));
        pins.dedup_by_key(|pin| store::key(pin));
        let packed = |pin: &ImagePin| {
            let failed =
                |(Lack::Missing(why) | Lack::Broken(why))| format!("cannot get the image {} again: {why}", pin.name);
            self.with_content(pin).map_err(failed).map_err(io::Error::other)
        };
        export::write(&pins.into_iter().map(packed).collect::<io::Result<Vec<_>>>()?, folder)
    }

    /// Brings the cache within its bound. The images that were found, and are still held, stay.
    pub(crate) fn trim(&self) {
        self.store.trim();
    }

    /// What the archives have, by name.
    pub(crate) fn names(&self) -> Vec<String> {
        self.packed()
            .into_iter()
            .flatten()
            .flat_map(|(_, it)| &it.listed.repo_tags)
            .map(|it| readable(it).to_string())
            .collect()
    }

    fn with_content(&self, pin: &ImagePin) -> Result<Packed, Lack> {
        let difference = |packed: &Packed| pin.difference(&packed.config.pin(""));
        if let Some((_, packed)) = self.packed()?.iter().find(|(_, packed)| difference(packed).is_none()) {
            return Ok(packed.clone());
        }
        let mut why = "no archive and no container tool has it".to_owned();
        for reference in pin.references.iter().filter(|it| name::is_of_content(it)) {
            let Ok(tool) = self.tool() else { break };
            if let Ok(Some(references)) = fetch(tool, reference, reference.contains('@')) {
                let packed = self.saved(tool, &references[0], &pin.name)?;
                let Some(other) = difference(&packed) else { return Ok(packed) };
                why = format!("the one that {} gives has {other}", tool.name);
            }
        }
        if let Some((path, packed)) = self.in_archives(&pin.name)? {
            why = format!("the one in {} has {}", path.display(), difference(packed).unwrap_or_default());
        }
        Err(Lack::Missing(why))
    }

    fn in_archives(&self, wanted: &str) -> Result<Option<&(PathBuf, Packed)>, Lack> {
        let has_name = |(path, packed): &&(PathBuf, Packed)| {
            // A layout often has only tags, and an archive may have no names at all. Its own name is then that of its images.
            let file = path.file_name().unwrap_or_default().to_string_lossy();
            let own = ENDINGS.iter().find_map(|ending| file.strip_suffix(ending)).unwrap_or(&file);
            let tags = &packed.listed.repo_tags;
            tags.iter().any(|it| name::is_same(it, wanted) || name::is_same(&format!("{own}:{it}"), wanted))
                || tags.is_empty() && name::is_same(own, wanted)
        };
        Ok(self.packed()?.iter().filter(has_name).min_by_key(|(_, it)| it.config.platform.name() != own_platform()))
    }

    fn packed(&self) -> Result<&[(PathBuf, Packed)], Lack> {
        let read = || {
            let mut all = Vec::new();
            for path in self.places.archives.iter().flat_map(|path| archives_at(path)) {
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
        self.packed.get_or_init(read).as_deref().map_err(|why| Lack::Broken(why.clone()))
    }

    fn tool(&self) -> Result<&Tool, Lack> {
        let found = self.tool.get_or_init(|| Tool::find(self.places.tool.as_deref(), &self.places.path));
        found.as_ref().map_err(|why| Lack::Missing(why.clone()))
    }

    fn saved(&self, tool: &Tool, id: &str, name: &str) -> Result<Packed, Lack> {
        tell(&format!("reading {name} from {}", tool.name));
        let scratch = self.store.scratch().map_err(|error| self.unusable(name, &error))?;
        let file = scratch.folder.join("saved.tar");
        tool.save(id, &file).map_err(Lack::Broken)?;
        let all = archive::read(&file, Some(scratch), &self.store).map_err(|error| self.unusable(name, &error))?;
        let best = all.into_iter().min_by_key(|it| it.config.platform.name() != own_platform());
        best.ok_or_else(|| self.unusable(name, &io::Error::other("its archive has no image")))
    }

    fn unpack(&self, packed: &Packed, name: &str) -> Result<Image, Lack> {
        check_platform(name, &packed.config.platform.name())?;
        self.store.put(packed, name).map_err(|error| self.unusable(name, &error))
    }

    fn unusable(&self, name: &str, error: &io::Error) -> Lack {
        let advice = match error.kind() {
            io::ErrorKind::FileTooLarge => "use a smaller image".to_owned(),
            io::ErrorKind::InvalidFilename => "give its files shorter names".to_owned(),
            _ if error.raw_os_error().is_some() => {
                format!("check {}, or set XDG_CACHE_HOME to another directory", self.store.folder.display())
            }
            _ => "save or build it again".to_owned(),
        };
        Lack::Broken(readable(&format!("cannot unpack {name}: {error}; {advice}")).to_string())
    }
}

/// The references of an image, which is pulled if the tool lacks it.
fn fetch(tool: &Tool, name: &str, may_pull: bool) -> Result<Option<Vec<String>>, Lack> {
    match tool.references(name) {
        None if may_pull => tool.pull(name).map(|()| tool.references(&name::whole(name))).map_err(Lack::Missing),
        known => Ok(known),
    }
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

/// The archive at a path, or those in its folder.
fn archives_at(path: &Path) -> Vec<PathBuf> {
    let is_archive =
        |it: &PathBuf| archive::is_layout(it) || ENDINGS.iter().any(|ending| it.to_string_lossy().ends_with(ending));
    let mut inside: Vec<_> =
        fs::read_dir(path).into_iter().flatten().flatten().map(|it| it.path()).filter(is_archive).collect();
    inside.sort();
    if inside.is_empty() || archive::is_layout(path) { vec![path.to_owned()] } else { inside }
}
