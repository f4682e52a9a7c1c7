//! Completes the lines that services in Rust and Lua have noted.
//!
//! * A script brings its text. A file in Rust is looked for from the working directory upwards, since the compiler names it from the
//!   workspace's root. If it is not found, its lines are only named.
//! * A function in Rust does not know its own line. So `handle` and `apply` are looked for in the implementation of `Service`, within
//!   the files in which that service has read or emitted.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use dacapo_core::{
    finding::Source,
    invocation::{Invocation, Kind},
    readable::readable,
};

use crate::secrets;

/// Gives each line its text, without secrets, and a path from the working directory.
pub(crate) fn complete(invocations: &mut [Invocation]) {
    let mut files = Files { directory: std::env::current_dir().unwrap_or_default(), ..Files::default() };
    let mut paths: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    for run in &mut *invocations {
        let own = paths.entry(run.rust_type).or_default();
        own.extend(run.stacks_mut().into_iter().flatten().filter(|it| it.line > 0).map(|source| source.path.clone()));
    }
    let mut methods = BTreeMap::new();
    for run in invocations {
        if run.stack.is_empty() && matches!(run.kind, Kind::Delivery | Kind::Fold) {
            let method = if run.kind == Kind::Fold { "apply" } else { "handle" };
            let find = || paths[run.rust_type].iter().find_map(|path| files.method(path, run.rust_type, method));
            let found = methods.entry((run.rust_type, method)).or_insert_with(find).clone();
            run.stack.extend(found);
        }
        for source in run.stacks_mut().into_iter().flatten() {
            *source = files.shown(source);
        }
    }
}

#[derive(Default)]
struct Files {
    directory: PathBuf,
    texts: BTreeMap<String, String>,
    shown: BTreeMap<(String, u32, String), Source>,
}

impl Files {
    /// Is empty if the file is not found.
    fn text(&mut self, path: &str) -> &str {
        let read = || self.directory.ancestors().find_map(|folder| fs::read_to_string(folder.join(path)).ok());
        self.texts.entry(path.to_owned()).or_insert_with(|| read().unwrap_or_default())
    }

    fn method(&mut self, path: &str, rust_type: &str, method: &str) -> Option<Source> {
        let name = rust_type.split('<').next()?.rsplit("::").next()?;
        let implements = |line: &str| {
            line.split_once("Service for ").is_some_and(|(_, rest)| rest.split([' ', '<']).next() == Some(name))
        };
        let mut lines = (1..).zip(self.text(path).lines());
        let (_, head) = lines.find(|(_, line)| implements(line))?;
        let end = format!("{}}}", &head[..head.len() - head.trim_start().len()]);
        let signature = format!("fn {method}(");
        let (number, _) = lines.take_while(|(_, line)| *line != end).find(|(_, line)| line.contains(&signature))?;
        Some(Source::new(path, number, method, ""))
    }

    fn shown(&mut self, noted: &Source) -> Source {
        let name = (noted.path.clone(), noted.line, noted.text.clone());
        if let Some(known) = self.shown.get(&name) {
            return known.clone();
        }
        let mut source = noted.clone();
        if source.text.is_empty() && source.line > 0 {
            source.quote(self.text(&noted.path));
        }
        let path = Path::new(&noted.path);
        let path = path.strip_prefix(&self.directory).or_else(|_| path.strip_prefix(".")).unwrap_or(path);
        source.path = readable(&path.display().to_string()).into_owned();
        source.mask(&|line| secrets::code::shown(line, &BTreeSet::new()));
        self.shown.insert(name, source.clone());
        source
    }
}
