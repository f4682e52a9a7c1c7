//! Saves and restores the metadata of copied files, which programs can see but the artifact stores of CI lose.
//!
//! Such a store gives all files one mode and a new time, drops empty folders, and drops links or replaces them with copies.
//! So a report records all that, and a replay restores it. Restoring never follows a link, leaves the copy, or removes
//! anything edited. Hidden files that a store has dropped stay lost, since it drops them to protect secrets.
//!
//! A link may point anywhere, since its target is a path in a container. So none is created where Dacapo itself writes.

use std::{
    collections::BTreeMap,
    fs::{self, File, Permissions},
    io,
    os::unix::fs::{PermissionsExt as _, symlink},
    path::{Path, PathBuf},
    time::SystemTime,
};

use serde::{Deserialize, Serialize};

use super::{digest_of_file, with_copy_path};

/// The mode bits that are restored. Setuid and setgid are left out, so that no download can set them.
const MODE_BITS: u32 = 0o1777;

/// The metadata of a copy. All keys are paths in the copy.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Layout {
    /// When each file was modified, with a digest of its content.
    times: BTreeMap<String, (SystemTime, u64)>,
    /// The modes of the files.
    modes: BTreeMap<String, u32>,
    /// The folders in bind mounts, with their modes.
    folders: BTreeMap<String, u32>,
    /// The target of each symbolic link.
    links: BTreeMap<String, String>,
}

impl Layout {
    /// Records the metadata of `file`, whose path in the copy is `path`.
    pub(super) fn record_file(&mut self, file: &Path, path: &Path) -> io::Result<()> {
        let (metadata, path) = (file.metadata()?, path.display().to_string());
        self.modes.insert(path.clone(), metadata.permissions().mode() & MODE_BITS);
        self.times.insert(path, (metadata.modified()?, digest_of_file(file)));
        Ok(())
    }

    pub(super) fn record_link_or_folder(&mut self, path: &Path) -> io::Result<()> {
        let name = path.display().to_string();
        let Ok(target) = path.read_link() else {
            self.folders.insert(name, path.metadata()?.permissions().mode() & MODE_BITS);
            return Ok(());
        };
        let own = name.trim_start_matches("./");
        let is_below = |file: &String| {
            file.trim_start_matches("./").strip_prefix(own).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        // A file that was read through a link, such as `.env`, was copied to the link's path, so no link is recorded.
        if !self.times.keys().any(is_below) {
            self.links.insert(name, target.display().to_string());
        }
        Ok(())
    }

    /// Applies the metadata to a new copy. A link that dangles or leaves the copy waits for the replay: uploads follow links.
    pub(super) fn apply_to_new_copy(&self, directory: &Path) -> io::Result<()> {
        for folder in self.folders.keys().filter_map(|path| resolve(directory, path)) {
            fs::create_dir_all(folder)?;
        }
        let root = directory.canonicalize()?;
        for (path, target) in &self.links {
            let Some(link) = resolve_link(directory, path).filter(|link| !link.exists()) else { continue };
            if link.with_file_name(target).canonicalize().is_ok_and(|end| end.starts_with(&root)) {
                symlink(target, link)?;
            }
        }
        self.times.keys().try_for_each(|path| self.restore_file(directory, path))
    }

    /// Restores as much as it can, and returns the first error.
    pub(crate) fn restore(&self, directory: &Path) -> Result<(), String> {
        let mut results = Vec::new();
        results.extend(self.folders.iter().map(|(path, mode)| (path, restore_folder(directory, path, *mode))));
        results.extend(self.times.keys().map(|path| (path, self.restore_file(directory, path))));
        results.extend(self.links.iter().map(|(path, target)| (path, self.restore_link(directory, path, target))));
        results.into_iter().try_for_each(|(path, result)| result.map_err(|error| format!("{path}: {error}")))
    }

    /// All files, links and folders of a copy.
    pub(crate) fn paths(&self) -> impl Iterator<Item = PathBuf> {
        let files = self.times.keys().chain(self.modes.keys());
        files.chain(self.links.keys()).chain(self.folders.keys()).map(PathBuf::from)
    }

    /// The hidden files that a copy lacks.
    pub(crate) fn lost_hidden_files(&self, directory: &Path) -> Vec<String> {
        let is_hidden = |path: &str| path.split('/').any(|name| name.starts_with('.') && name != ".");
        let lost = self.times.keys().filter(|path| is_hidden(path) && !directory.join(path).exists());
        lost.map(|path| path.trim_start_matches("./").to_owned()).collect()
    }

    fn restore_file(&self, directory: &Path, path: &str) -> io::Result<()> {
        let Some(file) = resolve(directory, path).filter(|file| file.is_file()) else { return Ok(()) };
        if let Some(mode) = self.modes.get(path) {
            // The owner must be able to read the file.
            set_mode(&file, mode | 0o400)?;
        }
        let (time, digest) = self.times[path];
        // An edited file keeps its new time, or else outdated bytecode would look current.
        if file.metadata()?.modified()? != time && digest_of_file(&file) == digest {
            // Errors are ignored: only installed programs see the time, so the run may be the same without it.
            let _ = File::open(file).and_then(|file| file.set_modified(time));
        }
        Ok(())
    }

    fn restore_link(&self, directory: &Path, path: &str, target: &str) -> io::Result<()> {
        let Some(link) = resolve_link(directory, path) else { return Ok(()) };
        // Replaces a copy that a store put in the link's place, unless it was edited, or the target is missing or inside it.
        if link.exists() {
            let own = link.canonicalize()?;
            let has_target_outside = link.with_file_name(target).canonicalize().is_ok_and(|end| !end.starts_with(own));
            if !has_target_outside || !self.is_unedited(&link)? {
                return Ok(());
            }
            if link.is_dir() { fs::remove_dir_all(&link) } else { fs::remove_file(&link) }?;
        }
        fs::create_dir_all(link.parent().unwrap_or(directory))?;
        symlink(target, link)
    }

    /// Whether the file, or each file below the folder, has the same content as one of the copied files.
    fn is_unedited(&self, path: &Path) -> io::Result<bool> {
        let metadata = path.symlink_metadata()?;
        if metadata.is_dir() {
            return path.read_dir()?.try_fold(true, |all, entry| Ok(all && self.is_unedited(&entry?.path())?));
        }
        let actual = metadata.is_file().then(|| digest_of_file(path));
        Ok(self.times.values().any(|(_, digest)| actual == Some(*digest)))
    }
}

fn restore_folder(directory: &Path, path: &str, mode: u32) -> io::Result<()> {
    let Some(folder) = resolve(directory, path) else { return Ok(()) };
    fs::create_dir_all(&folder)?;
    // The owner must be able to fill the folder, and to remove it.
    set_mode(&folder, mode | 0o700)
}

fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    if path.metadata()?.permissions().mode() & MODE_BITS == mode & MODE_BITS {
        return Ok(());
    }
    fs::set_permissions(path, Permissions::from_mode(mode & MODE_BITS))
}

/// Like `resolve`, for a link. Also `None` if the path is the copy itself, or if a replay would save results through it.
fn resolve_link(directory: &Path, path: &str) -> Option<PathBuf> {
    Path::new(path).file_name()?;
    // Some file systems ignore the case of names.
    if path.split('/').any(|name| name.eq_ignore_ascii_case(".dacapo")) {
        return None;
    }
    resolve(directory, path)
}

/// Joins `path` to the copy's directory. Returns `None` if it leaves the copy, is a link, or passes through a link.
fn resolve(directory: &Path, path: &str) -> Option<PathBuf> {
    let (_, path_in_copy) = with_copy_path(path.into());
    let mut joined = directory.to_owned();
    for name in &path_in_copy? {
        joined.push(name);
        if joined.is_symlink() {
            return None;
        }
    }
    (!path.is_empty()).then_some(joined)
}

#[cfg(test)]
mod tests {
    use dacapo_testkit::Scratch;

    use super::*;

    #[test]
    fn an_edited_file_gets_its_mode_back_but_neither_its_time_nor_a_link_in_its_place() {
        let (folder, mut layout) = (Scratch::new("file-times"), Layout::default());
        let then = SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(1_000_000);
        for (name, text) in [("same", "1"), ("edited", "2")] {
            fs::write(folder.join(name), text).unwrap();
            fs::write(folder.join(format!("{name}-link")), text).unwrap();
            layout.times.insert(name.to_owned(), (then, digest_of_file(&folder.join("same"))));
            layout.modes.insert(name.to_owned(), 0o4750);
            layout.links.insert(format!("{name}-link"), "same".to_owned());
        }
        layout.restore(&folder).unwrap();
        let state = |name: &str| {
            let (found, link) = (folder.join(name).metadata().unwrap(), folder.join(format!("{name}-link")));
            (found.permissions().mode() & 0o7777, found.modified().unwrap() == then, link.is_symlink())
        };
        assert_eq!(["same", "edited"].map(state), [(0o750, true, true), (0o750, false, false)]);
    }

    #[test]
    fn no_link_leads_the_results_of_a_replay_elsewhere() {
        let folder = Scratch::new("layout-results");
        fs::create_dir(folder.join("copy")).unwrap();
        for path in [".dacapo", "./.dacapo/seeds.jsonl", ".Dacapo/runs", "."] {
            let layout = Layout { links: [(path.to_owned(), "..".to_owned())].into(), ..Layout::default() };
            layout.restore(&folder.join("copy")).unwrap();
            assert_eq!(folder.join("copy").read_dir().unwrap().count(), 0, "{path}");
        }
    }

    #[test]
    fn nothing_is_restored_outside_the_copy() {
        let (folder, mut layout) = (Scratch::new("layout-outside"), Layout::default());
        fs::create_dir(folder.join("copy")).unwrap();
        layout.links.insert("out".to_owned(), "..".to_owned());
        for path in ["../a".to_owned(), "out/b".to_owned(), folder.join("c").display().to_string()] {
            layout.links.insert(path, "copy".to_owned());
        }
        layout.restore(&folder.join("copy")).unwrap();
        assert!(folder.join("copy/out").is_symlink());
        assert_eq!(folder.read_dir().unwrap().count(), 1);
    }
}
