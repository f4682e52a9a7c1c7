//! Adds the source text and other missing details to the stack frames that services in Rust and Lua have recorded.
//!
//! * A script supplies its own text. A Rust file is searched for from the working directory upwards, since the compiler's paths are
//!   relative to the workspace's root. If the file is not found, its lines are shown without text.
//! * A Rust function does not know its own line. So `handle`, `apply` and `start` are searched for in the `impl` of `Service` or
//!   `Entity`: in the files in which the service has read or emitted, and in the file of the type's module next to them.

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

use crate::plans::secrets;

/// Gives each frame its source text, with secrets masked, and a path relative to the working directory.
pub(crate) fn complete(invocations: &mut [Invocation]) {
    let mut files = Files { directory: std::env::current_dir().unwrap_or_default(), ..Files::default() };
    let mut paths: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for run in &mut *invocations {
        let own = paths.entry(run.service.clone()).or_default();
        // Line 0 stands for frames that the language has dropped.
        own.extend(run.stacks_mut().into_iter().flatten().filter(|it| it.line > 0).map(|source| source.path.clone()));
    }
    let mut methods = BTreeMap::new();
    for run in invocations {
        if let Some(method) = method_of(run.kind).filter(|_| run.stack.is_empty()) {
            let candidates = || files_of_type(run.rust_type, &paths[&run.service]);
            let find = || candidates().iter().find_map(|path| files.find_method(path, run.rust_type, method));
            let found = methods.entry((run.service.clone(), run.rust_type, method)).or_insert_with(find).clone();
            run.stack.extend(found);
        }
        for source in run.stacks_mut().into_iter().flatten() {
            *source = files.resolve(source);
        }
    }
}

const fn method_of(kind: Kind) -> Option<&'static str> {
    match kind {
        Kind::Delivery => Some("handle"),
        Kind::Fold => Some("apply"),
        Kind::Registration => Some("start"),
        _ => None,
    }
}

/// The files that may implement a type, the most likely first. `known` are the files seen in the stacks of its service.
fn files_of_type(rust_type: &str, known: &BTreeSet<String>) -> Vec<String> {
    // A type's name looks like `shop::orders::Orders<T>`, whose module is `orders`.
    let module = rust_type.split('<').next().and_then(|path| path.rsplit("::").nth(1)).unwrap_or_default();
    let folders: BTreeSet<&Path> = known.iter().flat_map(|path| Path::new(path).ancestors().skip(1).take(2)).collect();
    let mut files = Vec::new();
    for folder in folders {
        files.extend(
            [format!("{module}.rs"), format!("{module}/mod.rs")].map(|name| folder.join(name).display().to_string()),
        );
    }
    files.extend(known.iter().cloned());
    files
}

#[derive(Default)]
struct Files {
    directory: PathBuf,
    texts: BTreeMap<String, String>,
    resolved: BTreeMap<(String, u32, String), Source>,
}

impl Files {
    /// The text of a file, or an empty string if it is not found.
    fn text(&mut self, path: &str) -> &str {
        let read = || self.directory.ancestors().find_map(|folder| fs::read_to_string(folder.join(path)).ok());
        self.texts.entry(path.to_owned()).or_insert_with(|| read().unwrap_or_default())
    }

    fn find_method(&mut self, path: &str, rust_type: &str, method: &str) -> Option<Source> {
        let name = rust_type.split('<').next()?.rsplit("::").next()?;
        let implements = |line: &str| {
            let split = line.split_once("Service for ").or_else(|| line.split_once("Entity for "));
            split.is_some_and(|(_, rest)| rest.split([' ', '<']).next() == Some(name))
        };
        let mut lines = (1..).zip(self.text(path).lines());
        let (_, head) = lines.find(|(_, line)| implements(line))?;
        // The `impl` ends with a closing brace that is indented like its first line.
        let end = format!("{}}}", &head[..head.len() - head.trim_start().len()]);
        let signature = format!("fn {method}(");
        let (number, _) = lines.take_while(|(_, line)| *line != end).find(|(_, line)| line.contains(&signature))?;
        Some(Source::new(path, number, method, ""))
    }

    fn resolve(&mut self, recorded: &Source) -> Source {
        let key = (recorded.path.clone(), recorded.line, recorded.text.clone());
        if let Some(known) = self.resolved.get(&key) {
            return known.clone();
        }
        let mut source = recorded.clone();
        if source.text.is_empty() && source.line > 0 {
            source.quote(self.text(&recorded.path));
        }
        let path = Path::new(&recorded.path);
        let path = path.strip_prefix(&self.directory).or_else(|_| path.strip_prefix(".")).unwrap_or(path);
        source.path = readable(&path.display().to_string()).into_owned();
        source.mask(&|line| secrets::code::shown(line, &BTreeSet::new()));
        self.resolved.insert(key, source.clone());
        source
    }
}
