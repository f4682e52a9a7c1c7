//! Hooks for test clients that call an application in the test's own process. docs/reference/hooks.md has their format.
//!
//! The hooks are in `python` and `node`, and this file installs them on the test's host. `events` parses their lines, `rows`
//! stores the tables that they report, and `cases` builds exchanges from both.

mod cases;
mod events;
mod rows;
#[cfg(test)]
mod tests;

use std::path::Path;

pub(super) use self::{
    cases::{BYTES_MAX, Cases, ClosedExchange, REQUESTS_MAX},
    rows::Versions,
};
use crate::{assertions::ASSERTIONS, program::ProgramSpec, system::CodeSpec};

const FOLDER: &str = "/etc/dacapo/hooks";

/// The environment variable that names the file to which hooks append their lines.
const EVENTS_VARIABLE: &str = "DACAPO_TEST_EVENTS";

macro_rules! with_contents {
    ($($path:literal,)*) => { &[$(($path, include_str!($path))),*] };
}

const FILES: &[(&str, &str)] = with_contents![
    "node/events.cjs",
    "node/exchange.cjs",
    "node/fastify.cjs",
    "node/hono.cjs",
    "node/index.cjs",
    "node/runners.cjs",
    "node/server.cjs",
    "node/sqlite.cjs",
    "python/dacapo_hooks/__init__.py",
    "python/dacapo_hooks/asgi_clients.py",
    "python/dacapo_hooks/cases.py",
    "python/dacapo_hooks/databases.py",
    "python/dacapo_hooks/django_client.py",
    "python/dacapo_hooks/events.py",
    "python/dacapo_hooks/exchange.py",
    "python/dacapo_hooks/flask_client.py",
    "python/dacapo_hooks/memory.py",
    "python/dacapo_hooks/mocks.py",
    "python/dacapo_hooks/rows.py",
    "python/sitecustomize.py",
];

/// Gives the program of a test the hooks, and makes Python and Node load them.
pub(super) fn install(program: &mut ProgramSpec) {
    program.files.extend(FILES.iter().map(|(path, text)| (Path::new(FOLDER).join(path), text.as_bytes().to_vec())));
    program.variables.retain(|(name, _)| name != EVENTS_VARIABLE);
    program.variables.push((EVENTS_VARIABLE.to_owned(), ASSERTIONS.to_owned()));
    prepend(program, "PYTHONPATH", &format!("{FOLDER}/python"), ':');
    prepend(program, "NODE_OPTIONS", &format!("--require={FOLDER}/node/index.cjs"), ' ');
}

/// Prepends an item to an environment variable that is a list, also where the command itself sets that variable.
pub(crate) fn prepend(program: &mut ProgramSpec, name: &str, item: &str, separator: char) {
    match program.variables.iter_mut().rfind(|(own, _)| own == name) {
        Some((_, own)) if own.is_empty() => item.clone_into(own),
        Some((_, own)) => *own = format!("{item}{separator}{own}"),
        None => program.variables.push((name.to_owned(), item.to_owned())),
    }
    let CodeSpec::Command(words) = &mut program.code else { return };
    let assignment = format!("{name}=");
    let mut is_script = false;
    for word in words {
        if is_script {
            // A shell joins this with the value that follows, however that is quoted.
            *word = insert_after(word, &assignment, &format!("{item}{separator}").replace(' ', "\\ "));
        } else if let Some(own) = word.strip_prefix(&assignment) {
            *word = format!("{assignment}{item}{separator}{own}");
        }
        is_script = word == "-c";
    }
}

/// Inserts `text` after `assignment` wherever a word of the script begins with that.
fn insert_after(script: &str, assignment: &str, text: &str) -> String {
    let mut result = String::new();
    for piece in script.split_inclusive([' ', '\t', '\n', ';', '&', '(']) {
        match piece.strip_prefix(assignment) {
            Some(value) => result.extend([assignment, text, value]),
            None => result.push_str(piece),
        }
    }
    result
}
