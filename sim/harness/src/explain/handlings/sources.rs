//! Completes the lines that services in Rust and Lua have noted.
//!
//! * A script brings its text. A file in Rust is looked for from the working directory upwards, since the compiler names it from the
//!   workspace's root. If it is not found, its lines are only named.
//! * A function in Rust does not know its own line. So `handle` and `apply` are looked for in the implementation of `Service`, within
//!   the files in which that service has read or emitted.
//! * In any language, a line is a *wrapper* if it does not name what it emits, reads or registers. Then its caller is named too.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use dacapo_core::{
    bookkeeping::CALL_REQUESTED,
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
        own.extend(run.stacks_mut().into_iter().flatten().map(|source| source.path.clone()));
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

/// Leaves each stack one line. That of a wrapper has the next one as its caller.
pub(crate) fn name_callers(invocations: &mut [Invocation]) {
    let letters = |text: &str| text.replace('_', "").to_lowercase();
    for run in invocations {
        for emit in &mut run.emits {
            // The types of timers and calls stand in nobody's code.
            if !emit.event_type.starts_with('$') && !emit.event_type.starts_with(CALL_REQUESTED) {
                join(&mut emit.stack, |text| letters(text).contains(&letters(&emit.event_type)));
            }
        }
        if let Some(failure) = &mut run.failure {
            failure.stack.truncate(1);
        }
        for stack in run.stacks_mut() {
            join(stack, |text| text.contains(['"', '\'', '`']));
        }
    }
}

fn join(stack: &mut Vec<Source>, is_specific: impl Fn(&str) -> bool) {
    if let [line, caller, ..] = &mut stack[..]
        && !is_specific(&line.text)
    {
        line.caller = Some(Box::new(caller.clone()));
    }
    stack.truncate(1);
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
        if source.text.is_empty() {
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
