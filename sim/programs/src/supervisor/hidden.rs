//! Tells the user of real files that a program is pointed to, but does not see, since they are in a temporary folder.

use std::{io, path::Path};

use super::Run;
use crate::{
    file::is_hidden,
    run_request::Line,
    system::{CodeSpec, HostSpec},
};

impl Run<'_> {
    /// A program that runs in an empty directory may do so without any error.
    pub(super) fn warn_of_hidden_directories(&mut self) -> io::Result<()> {
        for spec in self.specs {
            if let Some(sentence) = spec.directory.as_ref().and_then(|directory| describe(spec, directory)) {
                self.report(&Line::Advice(sentence))?;
            }
        }
        Ok(())
    }
}

/// Describes the first hidden path among a program's directory, arguments and variables.
pub(super) fn first_named_by(spec: &HostSpec) -> Option<String> {
    let arguments = match &spec.code {
        CodeSpec::Program(_, arguments) | CodeSpec::Command(arguments) => arguments.as_slice(),
        CodeSpec::Function(_) => &[],
    };
    let values = arguments.iter().chain(spec.variables.iter().map(|(_, value)| value));
    let paths = values.flat_map(|value| value.split(['=', ':'])).map(Path::new);
    spec.directory.as_deref().into_iter().chain(paths).find_map(|path| describe(spec, path))
}

/// Says that the program does not see what this machine has at a path, if that is so.
fn describe(spec: &HostSpec, path: &Path) -> Option<String> {
    let mut given = spec.copies.iter().map(|(to, _)| to).chain(spec.mounts.iter().map(|mount| &mount.target));
    if spec.root.is_some() || given.any(|it| path.starts_with(it)) || !is_hidden(path, &std::env::current_dir().ok()?) {
        return None;
    }
    let has_content = path.is_file() || path.read_dir().is_ok_and(|mut entries| entries.next().is_some());
    let (name, path) = (spec.written_name(), path.display());
    has_content.then(|| {
        format!(
            "{name} does not see your {path}, since a simulated machine has temporary folders of its own; move that, or copy \
             it with --file {name}:{path}={path}"
        )
    })
}
