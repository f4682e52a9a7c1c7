//! The files that programs may read although no flag names them: modules that a script imports, the context of a build.

use std::{
    collections::{BTreeSet, VecDeque},
    fs,
    path::{Path, PathBuf},
};

use super::{
    Programs,
    files::is_output,
    ignore_file::{GitIgnoreFiles, IgnoreFile},
    setup,
};

/// The endings of files that hold code.
const CODE: [&str; 18] = [
    "cjs", "class", "dll", "ex", "exs", "jar", "js", "lua", "mjs", "php", "pl", "pm", "py", "rb", "ru", "sh", "sql",
    "ts",
];

/// What else is taken from the context of a build, and from folders of templates.
/// Any other file may hold a secret, and reports are uploaded.
const TEMPLATES: [&str; 8] = ["css", "ejs", "erb", "hbs", "html", "j2", "jinja", "tmpl"];

const BYTECODE: &str = "__pycache__";

/// A program may start in a folder that holds far more than its project. What is nearest comes first.
const ENTRIES_MAX: usize = 5_000;
const BYTES_MAX: u64 = 64 << 20;

/// What lies around programs.
#[derive(Debug, Default)]
pub(crate) struct Surroundings {
    /// Code.
    pub(crate) sources: Vec<PathBuf>,
    /// The templates in build contexts, and in folders named `templates` or `views`; and the bytecode of the sources.
    pub(crate) context: Vec<PathBuf>,
    /// Files and folders that may be private or large.
    pub(crate) others: Vec<PathBuf>,
}

impl Programs {
    /// The installed programs that are started, interpreters included.
    pub(crate) fn executables(&self) -> Vec<PathBuf> {
        setup::places(self).0.into_iter().filter(|file| from_here(file).is_absolute()).collect()
    }

    /// Looks through build contexts, and through the folders of scripts and the working directories below the current one.
    pub(crate) fn surroundings(&self) -> Surroundings {
        let of_scripts = self.started().into_iter().filter(|file| is_code(file));
        let of_scripts = of_scripts.filter_map(|file| Some(from_here(file.canonicalize().ok()?.parent()?)));
        let working = setup::places(self).1.into_iter().map(|folder| from_here(&folder)).filter(|it| it.is_relative());
        let contexts = self.compose_settings().contexts.into_iter().map(|folder| (from_here(&folder), true));
        let (mut found, mut seen, mut bytes) = (Surroundings::default(), BTreeSet::new(), 0);
        let mut by_git = GitIgnoreFiles::default();
        for (root, is_context) in contexts.chain(of_scripts.chain(working).map(|folder| (folder, false))) {
            let dockerignore = IgnoreFile::of(&fs::read_to_string(root.join(".dockerignore")).unwrap_or_default());
            let mut open = entries(&root);
            while let Some(path) = open.pop_front() {
                if is_output(&path) || !seen.insert(path.clone()) {
                    continue;
                }
                let size = path.metadata().map_or(0, |it| it.len());
                let is_taken = seen.len() <= ENTRIES_MAX
                    && bytes + size <= BYTES_MAX
                    && !is_foreign(&path)
                    && !by_git.has(&path)
                    && !dockerignore.has(path.strip_prefix(&root).unwrap_or(&path));
                if is_taken && path.is_dir() {
                    open.extend(entries(&path));
                } else if is_taken
                    && (is_code(&path) || (is_context || is_among_templates(&path)) && has_ending(&path, &TEMPLATES))
                    && path.is_file()
                    && fs::File::open(&path).is_ok()
                {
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

/// What Python has compiled of these files. Without it a run would compile them, and so be another run.
fn bytecode_of(sources: &[PathBuf]) -> Vec<PathBuf> {
    let modules: BTreeSet<&PathBuf> = sources.iter().filter(|file| has_ending(file, &["py"])).collect();
    let folders: BTreeSet<&Path> = modules.iter().filter_map(|file| file.parent()).collect();
    let mut bytecode = Vec::new();
    for folder in folders {
        for file in entries(&folder.join(BYTECODE)) {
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

/// A whole path, relative if it is below the current directory.
pub(super) fn from_here(path: &Path) -> PathBuf {
    Path::new(".").join(path.strip_prefix(std::env::current_dir().unwrap_or_default()).unwrap_or(path))
}

fn entries(folder: &Path) -> VecDeque<PathBuf> {
    let sorted: BTreeSet<PathBuf> = fs::read_dir(folder).into_iter().flatten().flatten().map(|it| it.path()).collect();
    sorted.into_iter().filter(|path| !path.ends_with(BYTECODE)).collect()
}

fn is_code(file: &Path) -> bool {
    file.ends_with("package.json") || has_ending(file, &CODE)
}

fn is_among_templates(file: &Path) -> bool {
    file.is_relative() && file.iter().any(|folder| folder == "templates" || folder == "views")
}

fn has_ending(file: &Path, endings: &[&str]) -> bool {
    file.extension().is_some_and(|own| endings.iter().any(|ending| own == *ending))
}

/// Whether it is hidden, a link that may lead anywhere, or what a tool has installed or built.
fn is_foreign(path: &Path) -> bool {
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
