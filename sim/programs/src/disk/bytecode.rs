//! Saves the bytecode that Python has written to one disk, so that other disks can begin with it.
//!
//! It is stored as numbered folders, with a list of their paths.

use std::{
    fs::{self, File, Permissions},
    io,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use super::{Disk, entry::Origin, names_in, view::PUT_AT};

pub(super) const PYCACHE: &str = "__pycache__";
const LIST: &str = "paths.json";

impl Disk {
    /// Writes to a new folder the bytecode of those source files that `is_kept` accepts.
    pub(crate) fn save_bytecode(&self, to: &Path, is_kept: &dyn Fn(&Path) -> bool) -> io::Result<()> {
        let (mut waiting, mut saved) = (vec![PathBuf::from("/")], Vec::new());
        fs::create_dir_all(to)?;
        while let Some(path) = waiting.pop() {
            let Some(folder) = self.entry(&path)?.filter(|it| it.is_folder() && self.holds(it)) else { continue };
            let inside = names_in(&folder.real)?.into_iter().filter_map(|name| Some(path.join(name.to_str()?)));
            if !path.ends_with(PYCACHE) {
                waiting.extend(inside);
                continue;
            }
            let files: Vec<PathBuf> = inside.filter(|file| source_of(file).is_some_and(|it| is_kept(&it))).collect();
            if !files.is_empty() {
                self.save_files(&files, &to.join(saved.len().to_string()))?;
                saved.push(path);
            }
        }
        fs::write(to.join(LIST), serde_json::to_vec(&saved)?)
    }

    /// Adds what [`save_bytecode`](Self::save_bytecode) has written.
    pub(crate) fn load_bytecode(&mut self, saved: &Path) -> io::Result<()> {
        let paths: Vec<PathBuf> = serde_json::from_slice(&fs::read(saved.join(LIST))?)?;
        let searched = self.copied.len();
        for (number, path) in paths.iter().enumerate() {
            self.copy(&saved.join(number.to_string()), path, Origin::Real(Vec::new()))?;
        }
        // These folders are removed from `copied`, since the search for databases has a limit that they must not use up.
        self.copied.truncate(searched);
        self.check()
    }

    /// Copies files with fixed permissions and times. Programs see those, so they must not depend on the real machine.
    fn save_files(&self, paths: &[PathBuf], to: &Path) -> io::Result<()> {
        fs::create_dir(to)?;
        fs::set_permissions(to, Permissions::from_mode(0o755))?;
        for path in paths {
            let Some(entry) = self.entry(path)?.filter(|it| it.size > 0 && self.holds(it)) else { continue };
            let mut copy = File::create(to.join(&entry.name))?;
            io::copy(&mut File::open(&entry.real)?, &mut copy)?;
            copy.set_permissions(Permissions::from_mode(0o644))?;
            copy.set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(PUT_AT as u64))?;
        }
        Ok(())
    }
}

/// Returns `shop/views.py` for `shop/__pycache__/views.cpython-312.pyc`.
fn source_of(bytecode: &Path) -> Option<PathBuf> {
    let (module, _tag) = bytecode.file_name()?.to_str()?.strip_suffix(".pyc")?.rsplit_once(".cpython-")?;
    Some(bytecode.parent()?.parent()?.join(format!("{module}.py")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finished_bytecode_names_its_source_and_nothing_else_does() {
        let source = |name: &str| source_of(&Path::new("/shop/__pycache__").join(name));
        assert_eq!(source("views.cpython-312.opt-1.pyc"), Some("/shop/views.py".into()));
        assert_eq!(source("2024-01-01.10.30_users.cpython-39.pyc"), Some("/shop/2024-01-01.10.30_users.py".into()));
        assert_eq!([source("views.cpython-312.pyc.1407"), source("notes.txt")], [None, None]);
    }
}
