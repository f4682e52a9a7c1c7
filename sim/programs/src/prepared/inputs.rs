//! Tracks what the result of a preparation depends on: the programs' specs, which are known beforehand, and the real files that it
//! accessed, which are known afterwards. A file is represented by its *stamp*, a digest of its metadata.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use dacapo_core::digest::digest_of;

use crate::{
    root::MountSource,
    run_request::prepared_hosts,
    system::{CodeSpec, HostSpec, Stage},
};

/// The file in the folder of a result that holds its inputs.
const FILE: &str = "inputs.json";

/// The real content of these folders is hidden from programs, and changes all the time.
const TEMPORARY: [&str; 3] = ["/tmp", "/var/tmp", "/run"];

/// Campaigns write to this folder, so it appears next to a script after the first campaign. It is ignored.
const OUTPUT: &str = ".dacapo";

/// The content of these folders is simulated, or is not a file.
const SYSTEM: [&str; 3] = ["/proc", "/sys", "/dev"];

/// The real paths that a preparation has looked at, each with its stamp at that time.
#[derive(Debug, Default)]
pub(crate) struct Inputs(BTreeMap<String, u64>);

impl Inputs {
    /// Records the current stamp of a path, unless it has one. A trailing slash stands for the list of names in that folder.
    pub(crate) fn add(&mut self, path: &str) {
        let is_ignored = TEMPORARY.contains(&path) || SYSTEM.iter().any(|folder| Path::new(path).starts_with(folder));
        if !is_ignored && !self.0.contains_key(path) {
            self.0.insert(path.to_owned(), stamp_of_input(path));
        }
    }

    /// Writes the inputs into the folder of a result.
    pub(crate) fn save(&self, result: &Path) -> io::Result<()> {
        fs::write(result.join(FILE), serde_json::to_vec(&self.0)?)
    }

    /// Whether all inputs of the result in this folder are as they were.
    pub(super) fn are_unchanged(result: &Path) -> bool {
        let text = fs::read(result.join(FILE)).unwrap_or_default();
        serde_json::from_slice::<BTreeMap<String, u64>>(&text)
            .is_ok_and(|inputs| inputs.iter().all(|(path, then)| stamp_of_input(path) == *then))
    }
}

/// A digest of the images and the prepared disks that these hosts begin with.
pub(super) fn edition(hosts: &[HostSpec]) -> u64 {
    let mut edition = 0;
    for host in prepared_hosts(hosts) {
        // A disk that is prepared again may get its previous path, so its modification time counts too.
        let disk =
            host.first_start.earlier_disk().map(|disk| (disk, disk.metadata().and_then(|it| it.modified()).ok()));
        edition = digest_of(edition, &(host.root.as_ref().map(|root| &root.folder), disk));
    }
    edition
}

/// Returns a digest of everything else that affects the preparation of these hosts and is known before it runs. Only the
/// `involved` hosts run in it.
pub(super) fn key(hosts: &[HostSpec], involved: &[HostSpec]) -> io::Result<u64> {
    let mut involved = involved.to_vec();
    for HostSpec { program, .. } in &mut involved {
        program.root = None;
        if let Stage::After(disk) = &mut program.first_start.stage {
            disk.clear();
        }
    }
    // A step can look up the name of any host, and sees the current directory also below a temporary folder.
    let names: Vec<_> = hosts.iter().map(|host| (host.name.as_str(), host.service.as_str())).collect();
    let user = rustix::process::geteuid().as_raw();
    let simulator = (env!("CARGO_PKG_VERSION"), dacapo_preload::LIBRARY);
    let mut key = digest_of(0, &(serde_json::to_vec(&involved)?, names, std::env::current_dir().ok(), user, simulator));
    for host in &involved {
        for code in host.steps.iter().chain([&host.code]) {
            let file = match code {
                CodeSpec::Function(_) => std::env::current_exe()?,
                CodeSpec::Program(path, _) => path.clone(),
                // A command becomes an input when it is looked up.
                CodeSpec::Command(_) => continue,
            };
            key = digest_of(key, &(stamp(&resolved(&file)), file));
        }
        key = host.copies.iter().fold(key, |key, (_, source)| with_all_below(key, &resolved(source), &host.uncopied));
    }
    // The disk of a machine is laid out for all its hosts.
    for host in hosts.iter().filter(|host| involved.iter().any(|other| other.machine == host.machine)) {
        key = digest_of(key, &(&host.machine, serde_json::to_vec(&host.mounts)?));
        for mount in &host.mounts {
            if let MountSource::Bind(source) = &mount.source {
                key = with_all_below(key, &resolved(source), &host.uncopied);
            }
        }
    }
    Ok(key)
}

/// Adds the stamps of a file, or of a folder and all in it, to a digest.
fn with_all_below(digest: u64, path: &Path, uncopied: &[String]) -> u64 {
    let digest = digest_of(digest, &(path, stamp(path)));
    if path.is_symlink() {
        return digest;
    }
    let mut inside: Vec<_> = fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    inside.retain(|path| uncopied.iter().all(|name| !path.ends_with(name)));
    inside.sort();
    inside.iter().fold(digest, |digest, path| with_all_below(digest, path, uncopied))
}

fn resolved(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}

fn stamp_of_input(path: &str) -> u64 {
    if path == "/" || !path.ends_with('/') {
        return stamp(path.as_ref());
    }
    let entries = fs::read_dir(path).into_iter().flatten().flatten().filter(|entry| entry.file_name() != OUTPUT);
    let kind = |entry: &fs::DirEntry| entry.file_type().ok().map(|kind| (kind.is_dir(), kind.is_symlink()));
    digest_of(0, &entries.map(|entry| (entry.file_name(), kind(&entry))).collect::<BTreeSet<_>>())
}

/// Returns a digest of what is at a path, or of its absence. A link's target and a folder's content are separate inputs, if
/// they were accessed.
fn stamp(path: &Path) -> u64 {
    match path.symlink_metadata() {
        Ok(found) if found.is_symlink() => digest_of(1, &fs::read_link(path).ok()),
        Ok(found) if found.is_dir() => digest_of(2, &found.mode()),
        Ok(found) => digest_of(3, &(found.len(), found.mtime(), found.mtime_nsec(), found.mode())),
        Err(_) => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_in_a_folder_count_only_if_it_was_listed_and_a_link_only_by_its_text() {
        let scratch = dacapo_testkit::Scratch::new("inputs");
        let [folder, link] = ["folder", "link"].map(|name| scratch.join(name));
        fs::create_dir(&folder).unwrap();
        std::os::unix::fs::symlink("folder", &link).unwrap();
        let inputs = [folder.clone(), link.clone(), folder.join("")];
        let stamps = || inputs.each_ref().map(|path| stamp_of_input(path.to_str().unwrap()));
        let changed_by = |change: &dyn Fn() -> io::Result<()>| {
            let (before, (), after) = (stamps(), change().unwrap(), stamps());
            [0, 1, 2].map(|n| before[n] != after[n])
        };
        assert_eq!(changed_by(&|| fs::write(folder.join("new"), "")), [false, false, true]);
        let retype = || fs::remove_file(folder.join("new")).and_then(|()| fs::create_dir(folder.join("new")));
        assert_eq!(changed_by(&retype), [false, false, true]);
        assert_eq!(changed_by(&|| fs::create_dir(folder.join(OUTPUT))), [false; 3]);
        let relink = || fs::remove_file(&link).and_then(|()| std::os::unix::fs::symlink("other", &link));
        assert_eq!(changed_by(&relink), [false, true, false]);
    }
}
