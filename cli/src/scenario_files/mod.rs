//! The files that a scenario is read from: scripts, workloads, programs. No commit says what they were.

mod layout;

use std::{
    fs, io,
    path::{Component, Path, PathBuf},
};

use dacapo_core::digest::digest_of;

pub(crate) use self::layout::Layout;
use crate::subject::Subject;

/// Tells how to run a copy, and marks its folder as one.
pub(crate) const HOW: &str = "how-to-repeat.txt";

/// The files of a scenario.
struct Files {
    /// Each with its path in a copy; none if it has to stay where it is.
    paths: Vec<(PathBuf, Option<PathBuf>)>,
    /// What is simulated in a copy.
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
                files.scripts(services, Path::new("scripts"));
                files.copied = Subject::Scripts { services: "scripts".into(), workload: None };
            }
            Subject::Scripts { services, workload: Some(workload) } => {
                let beside =
                    workload.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
                files.scripts(beside, Path::new("scripts"));
                let below =
                    || Some(services.canonicalize().ok()?.strip_prefix(beside.canonicalize().ok()?).ok()?.to_owned());
                let copy = below().map_or_else(|| PathBuf::from("services"), |below| Path::new("scripts").join(below));
                files.scripts(services, &copy);
                let own = Path::new("scripts").join(workload.file_name().unwrap_or_default());
                files.paths.push((workload.clone(), Some(own.clone())));
                files.copied = Subject::Scripts { services: copy, workload: Some(own) };
            }
            Subject::BankScripts(folder) => {
                files.scripts(folder, Path::new("scripts"));
                files.copied = Subject::BankScripts("scripts".into());
            }
            Subject::Programs(programs) => files.paths.extend(programs.files().into_iter().map(in_place)),
        }
        files.paths.sort();
        files
    }

    /// A script may require any other that lies beside it, or below.
    fn scripts(&mut self, folder: &Path, copy: &Path) {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            let (path, copy) = (entry.path(), copy.join(entry.file_name()));
            if entry.file_name().to_string_lossy().starts_with('.') || path.join(HOW).exists() {
                continue;
            }
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                self.scripts(&path, &copy);
            } else if path.extension().is_some_and(|extension| extension == "lua") {
                self.paths.push((path, Some(copy)));
            }
        }
    }
}

/// A file of programs has the same path in a copy, if that is below the current directory.
fn in_place(path: PathBuf) -> (PathBuf, Option<PathBuf>) {
    let is_below = path.components().all(|part| matches!(part, Component::Normal(_) | Component::CurDir));
    (path.clone(), is_below.then_some(path))
}

/// The files that a subject names.
pub(crate) fn named(subject: &Subject) -> Vec<PathBuf> {
    Files::of(subject).paths.into_iter().map(|(file, _)| file).collect()
}

/// The files in the copy of a subject that has no programs, by their paths in it.
pub(crate) fn copied_scripts(directory: &Path) -> Vec<PathBuf> {
    let mut files = Files::of(&Subject::example());
    for folder in ["scripts", "services"] {
        files.scripts(&directory.join(folder), Path::new(folder));
    }
    files.paths.into_iter().filter_map(|(_, copy)| copy).chain(["excerpt.json".into()]).collect()
}

/// A copy of a subject's files.
pub(crate) struct SubjectCopy {
    /// What is simulated there.
    pub(crate) subject: Subject,
    /// The files that have to stay where they are.
    pub(crate) needed: Vec<PathBuf>,
    /// What else lies beside its programs.
    pub(crate) left: Vec<PathBuf>,
    pub(crate) layout: Layout,
}

fn digest_of_file(file: &Path) -> u64 {
    digest_of(0, &fs::read(file).unwrap_or_default())
}

/// Copies the files of a subject into a directory, with the code and the build contexts around its programs.
pub(crate) fn copy(subject: &Subject, directory: &Path) -> io::Result<SubjectCopy> {
    let (Files { mut paths, copied }, mut needed, mut left) = (Files::of(subject), Vec::new(), Vec::new());
    if let Subject::Programs(programs) = subject {
        let around = programs.surroundings();
        paths.extend(around.sources.into_iter().chain(around.context).map(in_place));
        paths.sort();
        paths.dedup();
        left = around.others;
    }
    let mut layout = Layout::default();
    for (file, copy) in paths {
        let Some(path) = copy else {
            needed.push(file);
            continue;
        };
        layout.note_file(&file, &path)?;
        let copy = directory.join(path);
        fs::create_dir_all(copy.parent().unwrap_or(directory))?;
        // Under another name first: the file may be its own copy, or the former copy read-only.
        let unfinished = copy.with_extension("unfinished");
        fs::copy(file, &unfinished)?;
        fs::rename(unfinished, copy)?;
    }
    if let Subject::Programs(programs) = subject {
        for path in programs.links_and_folders().into_iter().filter_map(|path| in_place(path).1) {
            if path.is_symlink() || path.canonicalize().is_ok_and(|it| Some(it) != directory.canonicalize().ok()) {
                layout.note_link_or_folder(&path)?;
            }
        }
    }
    left.retain(|path| path.is_absolute() || !directory.join(path).is_file());
    layout.complete(directory)?;
    Ok(SubjectCopy { subject: copied, needed, left, layout })
}

/// A digest of their contents; none if the scenario is part of Dacapo.
pub(crate) fn digest(subject: &Subject) -> Option<u64> {
    let digests = named(subject).into_iter().map(|file| digest_of_file(&file));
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
