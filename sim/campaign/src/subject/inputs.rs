//! Digests of what a simulation depends on besides its plan (files, programs, images, variables), to report what has
//! changed since a failure was found.

use std::{env, fmt, fs, path::Path};

use dacapo_core::{digest::digest_of, readable::readable};
use dacapo_harness::plans::plan::ImagePin;
use dacapo_picture::words::list_some;

use crate::{
    bugs::base::inputs::{Digests, Inputs},
    subject::{Subject, scenario_files},
};

/// The digests of a subject's inputs, as they are now.
pub(crate) fn digests(subject: &Subject) -> Inputs {
    let mut inputs = Inputs::default();
    let mut files = scenario_files::paths(subject);
    if let Subject::Programs(programs) = subject {
        let (surroundings, executables) = (programs.surroundings(), programs.executables());
        files.retain(|file| !executables.contains(file));
        files.extend(surroundings.sources);
        let by_name = |file: &Path| (file.file_name().unwrap_or_default().display().to_string(), file_hash(file));
        inputs.executables = executables.iter().map(|file| by_name(file)).collect();
        // An image, like a link, gets a digest of 32 bits.
        let image_hash = |pin: ImagePin| Some(format!("{:08x}", digest_of(0, &(pin.layers, pin.settings)) >> 32));
        inputs.images = programs.images().into_iter().map(|(service, pin)| (service, image_hash(pin))).collect();
        let link_hash = |path: &Path| Some(format!("{:08x}", digest_of(0, &fs::read_link(path).ok()) >> 32));
        inputs.files = programs.links_and_empty_folders().iter().map(|path| (name(path), link_hash(path))).collect();
        // `PWD` only says where the project is.
        let variables = programs.compose_settings().variables.into_iter().filter(|name| name != "PWD");
        inputs.variables = variables.map(|name| (name.clone(), variable_hash(&name))).collect();
    }
    inputs.files.extend(files.iter().map(|file| (name(file), file_hash(file))));
    inputs
}

/// The name under which a file is listed among the inputs.
pub(crate) fn name(file: &Path) -> String {
    file.strip_prefix(".").unwrap_or(file).display().to_string()
}

/// A digest of 32 bits, or `None` if the file cannot be read. One with variables gets only 16, as in [`variable_hash`].
fn file_hash(file: &Path) -> Option<String> {
    let dropped_bits = if is_env_file(file) { 48 } else { 32 };
    fs::read(file).ok().map(|bytes| format!("{:08x}", digest_of(0, &bytes) >> dropped_bits))
}

/// Whether the file has a name like `.env`, `prod.env` or `.env.local`.
pub(crate) fn is_env_file(file: &Path) -> bool {
    file.file_name().is_some_and(|name| name.to_string_lossy().split('.').skip(1).any(|part| part == "env"))
}

/// A value may be a password, so the digest has only 16 bits. Too many values share them for a search to find the right one.
fn variable_hash(name: &str) -> Option<String> {
    env::var(name).ok().map(|value| format!("{:04x}", digest_of(0, &(name, value)) >> 48))
}

/// The inputs that have changed, each described in a few words.
#[derive(Debug, Default)]
pub(crate) struct Differences {
    pub(crate) variables: Vec<String>,
    pub(crate) missing: Vec<String>,
    pub(crate) edited: Vec<String>,
    pub(crate) executables: Vec<String>,
}

impl Differences {
    /// Compares the current inputs of a subject with earlier ones.
    pub(crate) fn since(then: &Inputs, subject: &Subject) -> Self {
        let (now, mut all) = (digests(subject), Self::default());
        // A variable or program that is no longer named is not reported, since the file that named it has changed.
        let differing = |then: &Digests, now: &Digests, what: &str, [new, gone, other]: [&str; 3]| {
            let words = then.iter().filter_map(|(name, old_digest)| {
                let changed_digest = now.get(name).filter(|digest| *digest != old_digest)?;
                // A digest of `None` means that the input was absent.
                let how = match (old_digest, changed_digest) {
                    (None, _) => new,
                    (_, None) => gone,
                    _ => other,
                };
                Some(format!("the {what} {name} {how}"))
            });
            words.collect::<Vec<_>>()
        };
        all.variables = differing(
            &then.variables,
            &now.variables,
            "variable",
            ["was not set", "is not set now", "has another value"],
        );
        all.executables =
            differing(&then.executables, &now.executables, "program", ["is new", "is missing", "differs"]);
        all.executables.extend(differing(&then.images, &now.images, "image of", ["is new", "is missing", "differs"]));
        for (name, then) in &then.files {
            match now.files.get(name) {
                Some(now @ Some(_)) if now != then => all.edited.push(format!("{name} differs")),
                // It is unchanged, or it exists and is no longer an input.
                _ if Path::new(name).symlink_metadata().is_ok() => {}
                _ if is_env_file(name.as_ref()) => all.variables.push(format!("{name} is missing")),
                _ => all.missing.push(format!("{name} is missing")),
            }
        }
        all
    }

    /// All differences in one list.
    pub(crate) fn all(&self) -> Vec<String> {
        [&self.variables, &self.missing, &self.edited, &self.executables].into_iter().flatten().cloned().collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.all().is_empty()
    }
}

impl fmt::Display for Differences {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&readable(&list_some(self.all().into_iter())))
    }
}
