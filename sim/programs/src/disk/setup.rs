//! Puts a host's initial files and mounts on a disk, and builds its [`View`].

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use dacapo_preload::{
    abi::{S_IFDIR, S_IFLNK},
    files::{container, mounts::Options, owners::ANYBODY},
    shared_page::DIRECTORY_BYTES_MAX,
};

use super::{
    Disk,
    entry::Origin,
    metadata_below, mode_of_text,
    owners::Owner,
    tree::IN_MEMORY,
    view::{FILE, FOLDER, MEMORY, MOUNTED, Mount, PUT_AT, View},
};
use crate::{
    root::{MountSource, MountSpec, Root, below},
    system::HostSpec,
};

const TMP: &str = "/tmp";

/// Up to this size, a folder of an image is cheap to copy into a volume for each run. Each name counts as a page.
const SMALL_BYTES: u64 = 1 << 20;

/// Sets up the disk for one host.
pub(crate) struct Setup<'a> {
    disk: &'a mut Disk,
    host: &'a HostSpec,
    /// All hosts of its machine, including itself.
    neighbours: Vec<&'a HostSpec>,
    /// Whether the disk already has the host's files, as a preparation has left them.
    is_saved: bool,
    view: View,
}

impl<'a> Setup<'a> {
    pub(crate) fn new(disk: &'a mut Disk, host: &'a HostSpec, all: &'a [HostSpec], is_saved: bool) -> Self {
        let neighbours = all.iter().filter(|other| other.machine == host.machine).collect();
        Self { disk, host, neighbours, is_saved, view: View { image: host.root.clone(), ..View::default() } }
    }

    /// Does the set-up. Unless `may_have_own_tmp`, the installed programs of a machine share `/tmp` too.
    pub(crate) fn finish(mut self, may_have_own_tmp: bool) -> io::Result<View> {
        if let Some(long) = self.host.directory.as_ref().filter(|it| it.as_os_str().len() >= DIRECTORY_BYTES_MAX) {
            self.step(long, |_| Err(io::Error::other("the path is too long for a working directory")))?;
        }
        match &self.host.root {
            Some(image) => self.set_up_container(image)?,
            None => self.set_up_installed(may_have_own_tmp && self.host.has_own_tmp)?,
        }
        self.disk.check().map(|()| self.view)
    }

    fn set_up_container(&mut self, image: &Root) -> io::Result<()> {
        let (host, root) = (self.host, self.own_folder("root"));
        self.is_saved = self.disk.metadata(&root).is_some();
        if !self.is_saved {
            self.step(&image.folder, |it| {
                it.disk.make_owned(&root, image.owner_and_time(&image.folder.metadata()?)?, &[])
            })?;
        }
        let is_read_only = host.mounts.iter().any(|it| it.source == MountSource::Image && it.is_read_only);
        self.view.mounts.push(layer(Path::new("/"), root, is_read_only));
        if !self.is_saved {
            self.step(Path::new("/etc"), Self::put_engine_files)?;
        }
        self.mount_all()?;
        for path in container::FILES.into_iter().chain([IN_MEMORY]) {
            self.step(path.as_ref(), |it| {
                let target = it.view.resolve(it.disk, path.as_ref())?;
                let is_mounted = it.view.mounts.iter().any(|mount| mount.target == target);
                if is_mounted { Ok(()) } else { it.mount_memory(target, path == IN_MEMORY, false) }
            })?;
        }
        if let Some(directory) = &host.directory {
            self.step(directory, |it| {
                let directory = it.view.resolve(it.disk, directory)?;
                it.view.directory = Some(directory.clone());
                it.view.ensure(it.disk, &directory, true)
            })?;
        }
        if self.is_saved {
            return Ok(());
        }
        self.step(&image.folder, |it| it.view.put_pipes(it.disk, image, &host.mounts))?;
        for (path, source) in &host.copies {
            self.step(source, |it| it.new_name(path).and_then(|path| it.copy_bind(source, &path)))?;
        }
        for (path, text) in &host.files {
            self.step(path, |it| it.new_name(path).and_then(|path| it.put_text(&path, text)))?;
        }
        Ok(())
    }

    /// Creates the files that a container engine provides, whatever the image is.
    fn put_engine_files(&mut self) -> io::Result<()> {
        ["/dev", "/proc", "/sys"].iter().try_for_each(|folder| self.view.ensure(self.disk, folder.as_ref(), true))?;
        let link = Owner::of(0, S_IFLNK | 0o777);
        for (path, owner, text) in [("/.dockerenv", FILE, ""), ("/etc/mtab", link, "/proc/mounts")] {
            let path = self.new_name(path.as_ref())?;
            self.disk.make_owned(&path, (owner, PUT_AT), text.as_bytes())?;
        }
        Ok(())
    }

    fn set_up_installed(&mut self, has_own_tmp: bool) -> io::Result<()> {
        let host = self.host;
        if has_own_tmp {
            let own = self.own_folder("tmp");
            self.disk.create(&own, S_IFDIR | 0o1_777, &[])?;
            if self.is_saved {
                // Preparation steps share one `/tmp`, so what they have left there is copied.
                self.disk.load_again("tmp", &own)?;
            }
            self.view.add(self.disk, layer(TMP.as_ref(), own, false))?;
        }
        self.mount_all()?;
        // Its other mounts stay where the other installed programs of the machine find them.
        let folders = host.volumes.iter().chain(host.links.iter().map(|(_, target)| target));
        // So does the folder of a project that happens to lie below `/tmp`.
        let is_project =
            |it: &&PathBuf| has_own_tmp && it.parent().is_some_and(|above| above.starts_with(TMP)) && it.is_dir();
        let folders = host.directory.iter().filter(is_project).chain(folders);
        // The files and links, each as (path, whether it is a folder).
        let files =
            host.copies.iter().map(|it| (&it.0, it.1.is_dir())).chain(host.files.iter().map(|it| (&it.0, false)));
        let links = host.links.iter().map(|(path, _)| (path, false));
        for (path, is_folder) in folders.map(|path| (path, true)).chain(files).chain(links) {
            self.step(path, |it| {
                let path = it.view.resolve_folder(it.disk, path)?;
                // A path that another mount hides is mounted over that, onto itself.
                if it.view.on_disk(&path) == path {
                    return Ok(());
                }
                let is_folder = is_folder || it.view.mounts.iter().any(|mount| mount.target == path);
                it.view.add(it.disk, Mount { is_folder, ..layer(&path, path.clone(), false) })
            })?;
        }
        self.put_installed_files()
    }

    fn put_installed_files(&mut self) -> io::Result<()> {
        let (host, is_saved) = (self.host, self.is_saved);
        // Only the first of the instances that share their files puts them there. A saved disk lacks only those in memory.
        let is_first =
            self.neighbours.iter().find(|it| it.service == host.service).is_some_and(|it| it.name == host.name);
        let is_needed = |path: &Path| is_first && (!is_saved || path.starts_with(IN_MEMORY));
        // `whole` follows all links in a path. `named` does not follow a link in its last component.
        let whole = |it: &mut Self, path: &Path| it.view.resolve(it.disk, path);
        let named = |it: &mut Self, path: &Path| it.view.resolve_folder(it.disk, path);
        for folder in host.volumes.iter().filter(|folder| is_needed(folder)) {
            self.step(folder, |it| whole(it, folder).and_then(|path| it.disk.put_volume(&path)))?;
        }
        if let Some(directory) = &host.directory {
            self.view.directory = Some(directory.clone());
            self.step(directory, |it| {
                whole(it, directory).and_then(|path| it.disk.put_folder(&it.view.on_disk(&path)))
            })?;
        }
        for (path, source) in host.copies.iter().filter(|(path, _)| is_needed(path)) {
            let resolve = if source.is_dir() { whole } else { named };
            self.step(source, |it| {
                resolve(it, path).and_then(|path| it.disk.copy(source, &path, Origin::Real(host.uncopied.clone())))
            })?;
        }
        for (path, target) in host.links.iter().filter(|(path, _)| is_needed(path)) {
            self.step(path, |it| match whole(it, path)? {
                same if same == whole(it, target)? => Ok(()),
                path => it.disk.put_link(&path, target),
            })?;
        }
        for (path, content) in host.files.iter().filter(|(path, _)| is_needed(path)) {
            self.step(path, |it| named(it, path).and_then(|path| it.disk.put(&path, content)))?;
        }
        Ok(())
    }

    /// Mounts all of the host's mounts, the outer ones first.
    fn mount_all(&mut self) -> io::Result<()> {
        let mut all: Vec<_> = self.host.mounts.iter().collect();
        all.sort_by_cached_key(|mount| self.view.resolve(self.disk, &mount.target).ok());
        all.into_iter().try_for_each(|mount| self.step(&mount.target, |it| it.mount(mount)))
    }

    fn mount(&mut self, spec: &MountSpec) -> io::Result<()> {
        let target = self.view.resolve(self.disk, &spec.target)?;
        let index = self.host.mounts.iter().take_while(|other| *other != spec).count();
        let source = match &spec.source {
            MountSource::Image => return Ok(()),
            MountSource::Memory => return self.mount_memory(target, true, spec.is_read_only),
            MountSource::Anonymous | MountSource::Text(_) => self.own_folder(&index.to_string()),
            MountSource::Volume(name) => below(&Path::new(MOUNTED).join("volumes"), name),
            MountSource::Installed(path) => View::default().resolve(self.disk, path)?,
            MountSource::Bind(real) => self.bind(spec, real)?,
        };
        let mut options = Options::default();
        options.is_read_only = spec.is_read_only;
        match &spec.source {
            MountSource::Bind(_) => {}
            MountSource::Text(text) => self.put_text(&source, text.as_bytes())?,
            _ => options.shows_lower = self.put_volume(spec, &target, &source)?,
        }
        let found = self.disk.metadata(&source).filter(|found| !found.is_symlink());
        let is_folder =
            found.ok_or_else(|| io::Error::other("its source is a link; mount what that leads to"))?.is_dir();
        self.view.add(self.disk, Mount { target, source, options, is_folder })
    }

    fn mount_memory(&mut self, target: PathBuf, is_folder: bool, is_read_only: bool) -> io::Result<()> {
        let source = Path::new(MEMORY).join(self.host.name.as_str()).join(self.view.mounts.len().to_string());
        let mut options = Options::default();
        (options.is_in_memory, options.is_read_only) = (true, is_read_only);
        self.view.add(self.disk, Mount { target, source, options, is_folder })
    }

    /// Creates a volume. Returns whether the image is to show through it, which saves a large copy if nobody else mounts it.
    fn put_volume(&mut self, spec: &MountSpec, target: &Path, source: &Path) -> io::Result<bool> {
        let is_installed = matches!(spec.source, MountSource::Installed(_));
        match self.disk.metadata(source) {
            Some(found) if !found.is_dir() => return Ok(false),
            Some(_) => {}
            None if is_installed => self.disk.put_volume(source)?,
            None => self.disk.make_owned(source, (FOLDER, PUT_AT), &[])?,
        }
        let image = self.host.root.as_ref().filter(|_| spec.copies_image);
        let top = image.and_then(|image| metadata_below(&image.folder, target)).filter(fs::Metadata::is_dir);
        let Some((image, top)) = image.zip(top) else { return Ok(false) };
        let is_shared = is_installed || self.all_mounts().filter(|other| other.shares_with(spec)).count() > 1;
        let real = below(&image.folder, target);
        let is_copied = is_shared || is_small(&real)?;
        if self.is_saved || fs::read_dir(below(&self.disk.root, source))?.next().is_some() {
            return Ok(!is_copied);
        }
        if is_copied {
            self.disk.copy(&real, source, Origin::Image(image.clone()))?;
        } else {
            let (owner, seconds) = image.owner_and_time(&top)?;
            self.disk.make_owned(source, (Owner { origin: 0, ..owner }, seconds), &[])?;
        }
        Ok(!is_copied)
    }

    /// Returns where the disk has its copy of a bind mount: inside the copy of the outermost bind that shares files with it.
    fn bind(&mut self, spec: &MountSpec, real: &Path) -> io::Result<PathBuf> {
        let is_written = self.all_mounts().any(|other| other.shares_with(spec));
        // The binds around this one, as (real path, index among the mounts, path of this one within it).
        let around = self.all_mounts().enumerate().filter_map(|(n, other)| match &other.source {
            MountSource::Bind(outer) if is_written || other == spec => Some((outer, n, real.strip_prefix(outer).ok()?)),
            _ => None,
        });
        let (outer, n, rest) = around.min().ok_or_else(|| io::Error::other("the host is on no machine"))?;
        let folder = Path::new(MOUNTED).join(format!("binds/{n}"));
        let path = below(&folder, rest);
        for (real, path) in [(outer.as_path(), &folder), (real, &path)] {
            if self.disk.metadata(path).is_none() {
                self.copy_bind(real, path)?;
            }
        }
        Ok(path)
    }

    fn copy_bind(&mut self, real: &Path, path: &Path) -> io::Result<()> {
        // As in Docker, a bind of what does not exist is an empty folder.
        if !real.exists() {
            return self.disk.make_owned(path, (Owner::of(ANYBODY, FOLDER.mode), PUT_AT), &[]);
        }
        self.disk.copy(real, path, Origin::Bind(self.host.uncopied.clone()))
    }

    fn put_text(&mut self, path: &Path, text: &[u8]) -> io::Result<()> {
        self.disk.make_owned(path, (Owner::of(ANYBODY, mode_of_text(text)), PUT_AT), text)
    }

    /// Returns the path on the disk for a new file of the container, and creates the folders above it.
    fn new_name(&mut self, path: &Path) -> io::Result<PathBuf> {
        let name = self.view.resolve_folder(self.disk, path)?;
        name.parent().map_or(Ok(()), |folder| self.view.ensure(self.disk, folder, true))?;
        Ok(self.view.on_disk(&name))
    }

    fn own_folder(&self, name: &str) -> PathBuf {
        [MOUNTED, "hosts", self.host.name.as_str(), name].iter().collect()
    }

    fn all_mounts(&self) -> impl Iterator<Item = &'a MountSpec> {
        self.neighbours.iter().flat_map(|host| &host.mounts)
    }

    /// Runs `work`, and adds the path and the host to its error.
    fn step(&mut self, path: &Path, work: impl FnOnce(&mut Self) -> io::Result<()>) -> io::Result<()> {
        work(self).map_err(|error| {
            io::Error::new(error.kind(), format!("cannot give {} to {}: {error}", path.display(), self.host.name))
        })
    }
}

/// Returns the mount of a folder through which the lower files, of the image or the real machine, are visible.
fn layer(target: &Path, source: PathBuf, is_read_only: bool) -> Mount {
    let mut options = Options::default();
    (options.shows_lower, options.is_read_only) = (true, is_read_only);
    Mount { target: target.to_owned(), source, options, is_folder: true }
}

fn is_small(folder: &Path) -> io::Result<bool> {
    let (mut pending, mut bytes) = (vec![folder.to_owned()], 0);
    while let Some(folder) = pending.pop() {
        for entry in fs::read_dir(folder)? {
            let (found, path) = entry.and_then(|entry| Ok((entry.metadata()?, entry.path())))?;
            bytes += 4_096 + if found.is_file() { found.len() } else { 0 };
            if bytes > SMALL_BYTES {
                return Ok(false);
            }
            pending.extend(found.is_dir().then_some(path));
        }
    }
    Ok(true)
}
