//! Derives the working directory and variables of an installed command from the Dockerfile that its service would build.
//! Settings that refer to something which only the image has are left out, and a note names them.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use super::{ComposeError, Project, dockerfile::Stage, fields::Field, normalise, service::Service};
use crate::root::MountSource;

/// Variables that describe how the image has installed its programs. A name that ends with `_` is a prefix.
#[rustfmt::skip]
const INSTALL_VARIABLES: [&str; 16] = [
    "BUNDLE_", "CONDA_", "DOTNET_ROOT", "GEM_", "GOPATH", "GOROOT", "HOME", "JAVA_HOME", "LD_", "PATH", "POETRY_", "PYTHONHOME",
    "PYTHONNOUSERSITE", "PYTHONUSERBASE", "UV_", "VIRTUAL_ENV",
];

/// The endings of variables whose values are URL paths, and not file paths.
const URL_SUFFIXES: [&str; 7] = ["BASE_PATH", "ENDPOINT", "PREFIX", "ROUTE", "SCRIPT_NAME", "URI", "URL"];

#[derive(Default)]
pub(super) struct ImageSettings {
    pub(super) directory: Option<PathBuf>,
    pub(super) variables: BTreeMap<String, String>,
}

impl ImageSettings {
    /// `words` holds the words of all the service's commands. The result is empty if the service is not built from a folder.
    pub(super) fn of(service: &Service, words: &[String], project: &mut Project) -> Result<Self, ComposeError> {
        let Some(context) = service.context.as_deref().filter(|it| it.is_dir()) else { return Ok(Self::default()) };
        let files_before = project.files.len();
        let image = Image { service, context, stage: stage(&service.field, context, project)?.unwrap_or_default() };
        let directory = image.directory(words).unwrap_or_else(|reason| {
            project.notes.push(format!("{} starts in its build context, not in {reason}", service.name));
            context.to_owned()
        });
        let (mut variables, mut left_out) = (BTreeMap::new(), Vec::new());
        for (name, value) in image.stage.variables().filter(|(name, _)| !service.variables.contains_key(*name)) {
            match value.and_then(|value| image.translate(name, value)) {
                Some(value) => drop(variables.insert(name.clone(), value)),
                None => left_out.push(name.as_str()),
            }
        }
        let workdir = (service.directory.is_none() && directory != context).then_some("WORKDIR");
        let taken = variables.keys().map(String::as_str).chain(workdir).collect::<Vec<_>>().join(", ");
        if !taken.is_empty() {
            project.variables.surprises.insert(format!("{} takes {taken} from its Dockerfile", service.name));
        } else if directory == context || service.has_mounted(&directory) {
            // A Dockerfile without effect is no input of a run.
            project.files.truncate(files_before);
        }
        if !left_out.is_empty() {
            project.notes.push(format!(
                "{} runs without its Dockerfile's ENV {}, which only its image can obey; `environment` can give other values",
                service.name,
                left_out.join(", ")
            ));
        }
        Ok(Self { directory: Some(directory), variables })
    }
}

/// Reads the target stage of a service's Dockerfile. Returns `None` without one, since an installed command needs none.
pub(super) fn stage(service: &Field, context: &Path, project: &mut Project) -> Result<Option<Stage>, ComposeError> {
    let build = &service.to_json()["build"];
    let given = build["args"].as_object().into_iter().flatten().filter_map(|(name, value)| {
        Some((name.clone(), value.as_str().map(str::to_owned).or_else(|| project.variables.get(name).cloned())?))
    });
    let (given, file) = (given.collect(), dockerfile(context, build["dockerfile"].as_str()));
    let text = match build["dockerfile_inline"].as_str() {
        Some(text) => text.to_owned(),
        None if file.is_file() => project.read_text(&file).or_else(|error| read_lossy(&file).ok_or(error))?,
        None => return Ok(None),
    };
    Ok(Stage::read(&text, build["target"].as_str().filter(|target| !target.is_empty()), &given))
}

/// Returns the file to build. Without a name, that is `Dockerfile`, or else podman's `Containerfile`.
pub(super) fn dockerfile(context: &Path, name: Option<&str>) -> PathBuf {
    let is_podmans = !context.join("Dockerfile").exists() && context.join("Containerfile").exists();
    normalise(&context.join(name.unwrap_or(if is_podmans { "Containerfile" } else { "Dockerfile" })))
}

/// Reads a file that is not valid UTF-8. Builders accept comments in any encoding.
fn read_lossy(file: &Path) -> Option<String> {
    file.metadata().ok().filter(|found| found.len() <= super::FILE_BYTES_MAX)?;
    Some(String::from_utf8_lossy(&std::fs::read(file).ok()?).into_owned())
}

struct Image<'a> {
    service: &'a Service,
    context: &'a Path,
    stage: Stage,
}

impl Image<'_> {
    /// Returns the directory in which the command starts. The error names the directory that cannot be used, and why.
    fn directory(&self, words: &[String]) -> Result<PathBuf, String> {
        let (key, wanted) = match (&self.service.directory, &self.stage.directory) {
            (Some(own), _) if self.service.has_mounted(own) => return Ok(own.clone()),
            (Some(own), _) => ("working_dir", own),
            (None, Some(own)) => ("WORKDIR", own),
            (None, None) => return Ok(self.context.to_owned()),
        };
        let (is_mounted, shown) = (self.service.has_mounted(wanted), wanted.display());
        // The folder of the real machine that corresponds to `wanted`.
        let real = if is_mounted {
            self.bind_source(wanted)
        } else {
            self.copy_source(wanted).or_else(|| Some(wanted.clone()))
        };
        let found_in_context = named(words, self.context);
        let found_in_real = real.as_ref().map_or_default(|it| named(words, it));
        // A command that names no file may still need its folder, as `npm start` does.
        let is_found = if real.as_deref() == Some(self.context) {
            is_mounted && !found_in_context.iter().any(|word| word.starts_with("..")) && !self.loses_packages(wanted)
        } else {
            found_in_context.is_empty() && !found_in_real.is_empty()
        };
        match real {
            Some(real) if is_found => Ok(if is_mounted { wanted.clone() } else { real }),
            _ if is_mounted => {
                Err(format!("its {key} {shown}, where its command may miss files; `working_dir` moves it"))
            }
            _ => Err(format!("{key} {shown}; if that matters, mount its files there")),
        }
    }

    /// Whether the context would lack something if used at `bound_at`: what a volume hides, as it often does `node_modules`, or
    /// the packages of a parent folder.
    fn loses_packages(&self, bound_at: &Path) -> bool {
        let volumes = self.service.mounts.iter().filter(|mount| !matches!(mount.spec.source, MountSource::Bind(_)));
        let mut hidden =
            volumes.filter_map(|it| self.context.join(it.target.strip_prefix(bound_at).ok()?).read_dir().ok());
        let has_parent_packages =
            || self.context.ancestors().skip(1).any(|folder| folder.join("node_modules").exists());
        hidden.any(|mut entries| entries.next().is_some())
            || (self.context.join("package.json").exists() && has_parent_packages())
    }

    /// Returns the real path that a bind mount shows at this path of the container.
    fn bind_source(&self, path: &Path) -> Option<PathBuf> {
        let mount = self.service.mounts.iter().rev().find(|mount| path.starts_with(&mount.target))?;
        let MountSource::Bind(source) = &mount.spec.source else { return None };
        Some(normalise(&source.join(path.strip_prefix(&mount.target).ok()?)))
    }

    /// Returns the real path in the context that a copied folder puts at this path of the image.
    fn copy_source(&self, path: &Path) -> Option<PathBuf> {
        let folders = self.stage.copies.iter().rev().map(|(from, to)| (self.context.join(from), to));
        let folders = folders.filter(|(from, _)| from.is_dir());
        folders.filter_map(|(from, to)| Some(normalise(&from.join(path.strip_prefix(to).ok()?)))).find(|it| it.exists())
    }

    /// Rewrites a variable so that paths of copied files lead into the context. Returns `None` if it needs the image.
    fn translate(&self, name: &str, value: &str) -> Option<String> {
        const SEPARATORS: [char; 5] = [':', ',', ';', '=', ' '];
        let is_locale = name == "LANG" || name.starts_with("LC_");
        let needs_locale_files = is_locale && !matches!(value.split('.').next(), Some("C" | "POSIX"));
        let describes_install =
            INSTALL_VARIABLES.iter().any(|it| name == *it || (it.ends_with('_') && name.starts_with(it)));
        if describes_install || needs_locale_files {
            return None;
        }
        if value.starts_with('/') && URL_SUFFIXES.iter().any(|end| name.ends_with(end)) {
            return Some(value.to_owned());
        }
        let part = |part: &str| {
            let word = part.trim_end_matches(SEPARATORS);
            // Two slashes stand before a host, and three before a relative path of SQLAlchemy.
            let path = Path::new(word.strip_prefix("///").unwrap_or(if word.starts_with("//") { "" } else { word }));
            if path.is_relative() || path.parent().is_none() || self.service.has_mounted(path) {
                return Some(part.to_owned());
            }
            match self.copy_source(path) {
                Some(real) => Some(part.replacen(path.to_str()?.trim_end_matches('/'), real.to_str()?, 1)),
                None => (path.exists() || path.parent() == Some(Path::new("/tmp"))).then(|| part.to_owned()),
            }
        };
        value.split_inclusive(SEPARATORS).map(part).collect()
    }
}

/// Returns the parts of a command that name an existing file or Python module, relative to `folder`.
fn named<'a>(words: &'a [String], folder: &Path) -> Vec<&'a str> {
    let parts = words.iter().flat_map(|word| word.split([' ', '\n', ':', '=', ';', '"', '\'']));
    let is_there = |it: &&str| folder.join(it).exists() || folder.join(it.replace('.', "/") + ".py").exists();
    parts.filter(|part| !matches!(*part, "" | ".") && !part.starts_with('/')).filter(is_there).collect()
}
