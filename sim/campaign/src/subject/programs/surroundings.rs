//! Finds the files that programs may read although no flag names them, such as imported modules and build contexts.

use std::{
    collections::{BTreeSet, VecDeque},
    fs,
    path::{Path, PathBuf},
};

use super::{
    Programs,
    files::is_tool_folder,
    ignore_file::{GitIgnoreFiles, IgnoreFile},
    setup,
};

/// The extensions of source files.
const CODE_EXTENSIONS: [&str; 18] = [
    "cjs", "class", "dll", "ex", "exs", "jar", "js", "lua", "mjs", "php", "pl", "pm", "py", "rb", "ru", "sh", "sql",
    "ts",
];

/// The extensions of templates, which are also collected from build contexts and from folders of templates. Any other
/// file may hold a secret, and reports are uploaded.
const TEMPLATES: [&str; 8] = ["css", "ejs", "erb", "hbs", "html", "j2", "jinja", "tmpl"];

const PYCACHE: &str = "__pycache__";

/// Limits the scan, because a program may start in a folder that holds far more than its project. It is breadth-first.
const ENTRIES_MAX: usize = 5_000;
const BYTES_MAX: u64 = 64 << 20;

/// The files near the programs, sorted by whether a report includes them.
#[derive(Debug, Default)]
pub(crate) struct Surroundings {
    /// Source files.
    pub(crate) sources: Vec<PathBuf>,
    /// The templates in build contexts, and in folders named `templates` or `views`; and the bytecode of the sources.
    pub(crate) context: Vec<PathBuf>,
    /// Files and folders that are left out, because they may be private or large.
    pub(crate) others: Vec<PathBuf>,
}

impl Programs {
    /// The installed programs that are started, interpreters included.
    pub(crate) fn executables(&self) -> Vec<PathBuf> {
        let (executables, _workdirs) = setup::places(self);
        executables.into_iter().filter(|file| from_here(file).is_absolute()).collect()
    }

    /// Scans the build contexts, the folders of scripts, and the working directories below the current one.
    pub(crate) fn surroundings(&self) -> Surroundings {
        let script_dirs = self.files_in_commands().into_iter().filter(|file| is_code(file));
        let script_dirs = script_dirs.filter_map(|file| Some(from_here(file.canonicalize().ok()?.parent()?)));
        let (_executables, workdirs) = setup::places(self);
        let workdirs = workdirs.into_iter().map(|folder| from_here(&folder)).filter(|it| it.is_relative());
        // Each root of the scan comes with whether it is a build context.
        let contexts = self.compose_settings().contexts.into_iter().map(|folder| (from_here(&folder), true));
        let other_roots = script_dirs.chain(workdirs).map(|folder| (folder, false));
        let mut found = Surroundings::default();
        let mut seen = BTreeSet::new();
        let mut bytes = 0;
        let mut gitignores = GitIgnoreFiles::default();
        for (root, is_context) in contexts.chain(other_roots) {
            let dockerignore = IgnoreFile::parse(&fs::read_to_string(root.join(".dockerignore")).unwrap_or_default());
            let mut to_visit = sorted_entries(&root);
            while let Some(path) = to_visit.pop_front() {
                if is_tool_folder(&path) || !seen.insert(path.clone()) {
                    continue;
                }
                let size = path.metadata().map_or(0, |it| it.len());
                let is_allowed = seen.len() <= ENTRIES_MAX
                    && bytes + size <= BYTES_MAX
                    && !is_excluded(&path)
                    && !gitignores.has(&path)
                    && !dockerignore.has(path.strip_prefix(&root).unwrap_or(&path));
                let is_template = (is_context || is_among_templates(&path)) && has_ending(&path, &TEMPLATES);
                let is_wanted = is_code(&path) || is_template;
                if is_allowed && path.is_dir() {
                    to_visit.extend(sorted_entries(&path));
                } else if is_allowed && is_wanted && path.is_file() && fs::File::open(&path).is_ok() {
                    bytes += size;
                    let list = if is_code(&path) { &mut found.sources } else { &mut found.context };
                    list.push(path);
                } else if found.others.len() < ENTRIES_MAX {
                    found.others.push(path);
                }
            }
        }
        found.context.extend(bytecode_of(&found.sources));
        found
    }
}

/// Finds the `.pyc` files of these sources. Without them Python would compile the sources, which would change the run.
fn bytecode_of(sources: &[PathBuf]) -> Vec<PathBuf> {
    let modules: BTreeSet<&PathBuf> = sources.iter().filter(|file| has_ending(file, &["py"])).collect();
    let folders: BTreeSet<&Path> = modules.iter().filter_map(|file| file.parent()).collect();
    let mut bytecode = Vec::new();
    for folder in folders {
        for file in sorted_entries(&folder.join(PYCACHE)) {
            // Such as `views.cpython-312.pyc`. What pytest compiles has more parts, and no replay runs it.
            let name = file.file_name().unwrap_or_default().to_string_lossy().into_owned();
            if let [module, _interpreter, "pyc"] = name.split('.').collect::<Vec<_>>()[..]
                && modules.contains(&folder.join(format!("{module}.py")))
                && !file.is_symlink()
                && fs::File::open(&file).is_ok()
            {
                bytecode.push(file);
            }
        }
    }
    bytecode
}

/// Returns an absolute `path` as `./…` if it is below the current directory, and unchanged otherwise.
pub(super) fn from_here(path: &Path) -> PathBuf {
    Path::new(".").join(path.strip_prefix(std::env::current_dir().unwrap_or_default()).unwrap_or(path))
}

fn sorted_entries(folder: &Path) -> VecDeque<PathBuf> {
    let sorted: BTreeSet<PathBuf> = fs::read_dir(folder).into_iter().flatten().flatten().map(|it| it.path()).collect();
    sorted.into_iter().filter(|path| !path.ends_with(PYCACHE)).collect()
}

fn is_code(file: &Path) -> bool {
    file.ends_with("package.json") || has_ending(file, &CODE_EXTENSIONS)
}

fn is_among_templates(file: &Path) -> bool {
    file.is_relative() && file.iter().any(|folder| folder == "templates" || folder == "views")
}

fn has_ending(file: &Path, extensions: &[&str]) -> bool {
    file.extension().is_some_and(|actual| extensions.iter().any(|ending| actual == *ending))
}

/// Whether `path` is hidden, is a link (which may lead anywhere), or was installed or built by a tool.
fn is_excluded(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b".") || name == "node_modules")
        || path.is_symlink()
        || ["CACHEDIR.TAG", "pyvenv.cfg"].iter().any(|mark| path.join(mark).exists())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_is_a_template_only_in_a_folder_of_templates_of_the_project() {
        let files = ["./blog/templates/auth/login.html", "./htmlcov/index.html", "/srv/views/index.html"];
        assert_eq!(files.map(|file| is_among_templates(Path::new(file))), [true, false, false]);
    }
}
