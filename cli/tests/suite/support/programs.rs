//! The programs that tests simulate, and what must be installed for them.

#![cfg(target_os = "linux")]

use std::{
    env, fs,
    path::Path,
    process::{Command, Output},
};

use crate::support::{Scratch, code, dacapo, scratch_for_programs, skip, stderr, stdout};

/// A directory with the programs' sources and workloads.
pub(crate) fn scratch(test: &str) -> Scratch {
    let scratch = scratch_for_programs(test);
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/suite/programs");
    for file in fs::read_dir(sources).expect("is there").flatten() {
        fs::copy(file.path(), scratch.path().join(file.file_name())).expect("can be copied");
    }
    scratch
}

/// Compiles the program in C; none if there is no compiler, or it cannot link in this way.
pub(crate) fn compiled(directory: &Path, flags: &[&str]) -> Option<()> {
    let compiled = Command::new("cc").args(["-o", "notes", "notes.c"]).args(flags).current_dir(directory).status();
    let works = compiled.is_ok_and(|status| status.success());
    if !works {
        skip(&format!("there is no C compiler that links with {flags:?}"));
    }
    works.then_some(())
}

/// The interpreter itself, not a script that looks for it.
pub(crate) fn python() -> Option<String> {
    let asked = Command::new("python3").args(["-c", "import sqlite3, sys; print(sys.executable)"]).output();
    let path = asked.ok().filter(|output| output.status.success()).map(|output| stdout(&output).trim().to_owned());
    if path.is_none() {
        skip("there is no python3 with sqlite3");
    }
    path
}

/// The Python that `DACAPO_PYTHON` names, or else that of `PATH`; none unless it has these modules.
pub(crate) fn python_with(modules: &[&str]) -> Option<String> {
    let python = env::var("DACAPO_PYTHON").unwrap_or_else(|_| "python3".to_owned());
    let script = format!("import sys, {}; print(sys.executable)", modules.join(", "));
    let asked = Command::new(&python).args(["-c", &script]).output();
    let path = asked.ok().filter(|output| output.status.success()).map(|output| stdout(&output).trim().to_owned());
    if path.is_none() {
        skip(&format!("{python} lacks one of {modules:?}; install them, and name it in DACAPO_PYTHON"));
    }
    path
}

pub(crate) fn has_redis() -> bool {
    Command::new("redis-server")
        .arg("--version")
        .output()
        .inspect_err(|_| skip("redis-server is not installed"))
        .is_ok()
}

/// Runs the binary with Python and the drivers of `examples/known` in `PATH`; none if something is not installed.
pub(crate) fn with_drivers(folder: &Path, words: &[&str], variables: &[(&str, &str)]) -> Option<(i32, String)> {
    let python = python_with(&["flask", "gunicorn", "psycopg2", "pytest", "redis", "requests"])?;
    let path = format!("{}:{}", Path::new(&python).parent()?.display(), env::var("PATH").unwrap_or_default());
    let output: Output =
        dacapo(folder).args(words).env("PATH", path).envs(variables.iter().copied()).output().expect("starts");
    let text = (stdout(&output) + &stderr(&output)).split_whitespace().collect::<Vec<_>>().join(" ");
    if text.contains("is not installed") {
        skip(&text);
        return None;
    }
    Some((code(&output), text))
}

/// A campaign, with its last line.
pub(crate) fn sim(directory: &Path, arguments: &[&str]) -> (Output, serde_json::Value) {
    let output = dacapo(directory).args(["sim", "--json"]).args(arguments).output().expect("starts");
    let text = stdout(&output);
    let last = text.lines().last().unwrap_or_else(|| panic!("it printed nothing: {output:?}"));
    (output.clone(), serde_json::from_str(last).expect("is JSON"))
}
