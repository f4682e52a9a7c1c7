//! Lists, hashes and copies the files of a scenario (scripts, workloads, programs), since no commit records what they were.

mod layout;

use std::{
    fs, io,
    path::{Component, Path, PathBuf},
};

use dacapo_core::digest::digest_of;

pub(crate) use self::layout::Layout;
use crate::subject::{Subject, inputs::is_env_file, programs::ignore_file::GitIgnoreFiles};

/// The file that explains how to run a copy. It also marks its folder as a copy.
pub(crate) const HOW: &str = "how-to-repeat.txt";

/// The files of a scenario.
struct Files {
    /// Each file, with its path in a copy. That is `None` if the file has to stay where it is.
    paths: Vec<(PathBuf, Option<PathBuf>)>,
    /// The subject, with its paths changed to those in a copy.
    copied: Subject,
}

impl Files {
    fn of(subject: &Subject) -> Self {
        let mut files = Self { paths: Vec::new(), copied: subject.clone() };
        match subject {
            Subject::BuiltIn(_) => {}
            Subject::Recorded { excerpt, of } => {
                files = Self::of(of);
                files.copied = Subject::Recorded { excerpt: "excerpt.json".into(), of: Box::new(files.copied) };
                files.paths.push((excerpt.clone(), Some("excerpt.json".into())));
            }
            Subject::Scripts { services, workload: None } => {
                files.add_scripts(services, Path::new("scripts"));
                files.copied = Subject::Scripts { services: "scripts".into(), workload: None };
            }
            Subject::Scripts { services, workload: Some(workload) } => {
                // The workload's folder becomes `scripts`. Services below it keep their place there, and others go to `services`.
                let base = workload.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
                files.add_scripts(base, Path::new("scripts"));
                let below_base = || {
                    let services = services.canonicalize().ok()?;
                    Some(services.strip_prefix(base.canonicalize().ok()?).ok()?.to_owned())
                };
                let copy =
                    below_base().map_or_else(|| PathBuf::from("services"), |below| Path::new("scripts").join(below));
                files.add_scripts(services, &copy);
                let workload_copy = Path::new("scripts").join(workload.file_name().unwrap_or_default());
                files.paths.push((workload.clone(), Some(workload_copy.clone())));
                files.copied = Subject::Scripts { services: copy, workload: Some(workload_copy) };
            }
            Subject::BankScripts(folder) => {
                files.add_scripts(folder, Path::new("scripts"));
                files.copied = Subject::BankScripts("scripts".into());
            }
            Subject::Programs(programs) => files.paths.extend(programs.files().into_iter().map(with_copy_path)),
        }
        files.paths.sort();
        files
    }

    /// Adds all Lua files in or below `folder`, because a script may require any of them. `copy` is the folder's path in a copy.
    fn add_scripts(&mut self, folder: &Path, copy: &Path) {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            let (path, copy) = (entry.path(), copy.join(entry.file_name()));
            if entry.file_name().to_string_lossy().starts_with('.') || path.join(HOW).exists() {
                continue;
            }
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                self.add_scripts(&path, &copy);
            } else if path.extension().is_some_and(|extension| extension == "lua") {
                self.paths.push((path, Some(copy)));
            }
        }
    }
}

/// Pairs a program's file with its path in a copy: the same path if it is below the current directory, or else `None`.
fn with_copy_path(path: PathBuf) -> (PathBuf, Option<PathBuf>) {
    let is_below = path.components().all(|part| matches!(part, Component::Normal(_) | Component::CurDir));
    (path.clone(), is_below.then_some(path))
}

/// The files that a subject names.
pub(crate) fn paths(subject: &Subject) -> Vec<PathBuf> {
    Files::of(subject).paths.into_iter().map(|(file, _)| file).collect()
}

/// Lists the files in the copy of a subject that has no programs, by their paths in the copy.
pub(crate) fn copied_scripts(directory: &Path) -> Vec<PathBuf> {
    let mut files = Files::of(&Subject::example());
    for folder in ["scripts", "services"] {
        files.add_scripts(&directory.join(folder), Path::new(folder));
    }
    files.paths.into_iter().filter_map(|(_, copy)| copy).chain(["excerpt.json".into()]).collect()
}

/// A copy of a subject's files.
pub(crate) struct SubjectCopy {
    /// The subject, with its paths changed to those in the copy.
    pub(crate) subject: Subject,
    /// The files that were not copied, and are needed where they are.
    pub(crate) needed: Vec<PathBuf>,
    /// Other files near the programs, which were left out.
    pub(crate) left: Vec<PathBuf>,
    pub(crate) layout: Layout,
}

fn digest_of_file(file: &Path) -> u64 {
    digest_of(0, &fs::read(file).unwrap_or_default())
}

/// Copies the files of a subject into a directory, with the code and the build contexts around its programs.
pub(crate) fn copy(subject: &Subject, directory: &Path) -> io::Result<SubjectCopy> {
    let Files { mut paths, copied: copied_subject } = Files::of(subject);
    let (mut needed, mut left) = (Vec::new(), Vec::new());
    if let Subject::Programs(programs) = subject {
        let nearby = programs.surroundings();
        paths.extend(nearby.sources.into_iter().chain(nearby.context).map(with_copy_path));
        paths.sort();
        paths.dedup();
        left = nearby.others;
    }
    let (mut layout, mut gitignores) = (Layout::default(), GitIgnoreFiles::default());
    for (file, copy) in paths {
        // Variables that git is told to ignore may be real credentials.
        let Some(path) = copy.filter(|_| !(is_env_file(&file) && gitignores.has(&file))) else {
            needed.push(file);
            continue;
        };
        layout.record_file(&file, &path)?;
        let copy = directory.join(path);
        fs::create_dir_all(copy.parent().unwrap_or(directory))?;
        // Copies under a temporary name first, because the file may be its own copy, or the previous copy may be read-only.
        let temporary = copy.with_extension("unfinished");
        fs::copy(file, &temporary)?;
        fs::rename(temporary, copy)?;
    }
    if let Subject::Programs(programs) = subject {
        for path in programs.links_and_folders().into_iter().filter_map(|path| with_copy_path(path).1) {
            // The folder that holds the copy is not recorded as a part of it.
            if path.is_symlink() || path.canonicalize().is_ok_and(|it| Some(it) != directory.canonicalize().ok()) {
                layout.record_link_or_folder(&path)?;
            }
        }
    }
    // What has been copied after all is not left out.
    left.retain(|path| path.is_absolute() || !directory.join(path).is_file());
    layout.apply_to_new_copy(directory)?;
    Ok(SubjectCopy { subject: copied_subject, needed, left, layout })
}

/// Returns a digest of the contents of the subject's files, or `None` if the scenario is built into Dacapo.
pub(crate) fn digest(subject: &Subject) -> Option<u64> {
    let digests = paths(subject).into_iter().map(|file| digest_of_file(&file));
    digests.reduce(|all, one| digest_of(all, &one))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_script_is_noticed() {
        let folder = dacapo_testkit::Scratch::new("scenario-files");
        fs::create_dir_all(folder.join("services/lib")).expect("can be made");
        let write = |name: &str, text: &str| fs::write(folder.join(name), text).expect("can be written");
        write("services/shop.lua", "bus:register('shop')");
        write("services/lib/money.lua", "return {}");
        write("workload.lua", "");
        let subject =
            Subject::Scripts { services: folder.join("services"), workload: Some(folder.join("workload.lua")) };
        let before = digest(&subject);
        write("services/notes.txt", "no script");
        assert_eq!(digest(&subject), before);
        write("services/lib/money.lua", "return { 1 }");
        assert_ne!(digest(&subject), before);
        assert_eq!(digest(&Subject::example()), None);
    }
}
