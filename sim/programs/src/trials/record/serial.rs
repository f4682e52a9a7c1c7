//! Configures test runners to run one case at a time, and not to use cached results.
//!
//! These are only defaults. A variable that the user has set stays, and the user's own flags of Go come last, where they win.

use std::{
    fs,
    path::{Path, PathBuf},
};

use super::hooks::prepend;
use crate::program::ProgramSpec;

const DEFAULTS: [(&str, &str); 5] = [
    ("RUST_TEST_THREADS", "1"),
    ("NEXTEST_TEST_THREADS", "1"),
    ("PYTEST_XDIST_AUTO_NUM_WORKERS", "1"),
    ("NX_SKIP_NX_CACHE", "true"),
    ("TURBO_FORCE", "true"),
];

/// `go vet` would analyse all dependencies in the simulation, and sends no request.
const GO_FLAGS: &str = "-count=1 -p=1 -parallel=1 -vet=off";

/// Sets the variables of a test's program.
pub(crate) fn configure(program: &mut ProgramSpec) {
    for (name, value) in DEFAULTS {
        set_default(program, name, value);
    }
    // Go reads its file of settings only if the variable is empty, so copy the stored flags.
    if let Some(stored) = stored_go_flags(program) {
        set_default(program, "GOFLAGS", &stored);
    }
    prepend(program, "GOFLAGS", GO_FLAGS, ' ');
}

/// Whether a line of output rejects the added flags. Some Makefiles pass `$(GOFLAGS)` to `go build` as arguments.
pub(super) fn is_refusal(line: &str) -> bool {
    line.ends_with("flag provided but not defined: -count")
}

fn variable<'a>(program: &'a ProgramSpec, name: &str) -> Option<&'a str> {
    let (_, value) = program.variables.iter().rfind(|(own, _)| own == name)?;
    Some(value.as_str()).filter(|value| !value.is_empty())
}

fn set_default(program: &mut ProgramSpec, name: &str, value: &str) {
    if variable(program, name).is_none() {
        program.variables.retain(|(own, _)| own != name);
        program.variables.push((name.to_owned(), value.to_owned()));
    }
}

/// What `go env -w GOFLAGS=…` has saved.
fn stored_go_flags(program: &ProgramSpec) -> Option<String> {
    let path = match (variable(program, "GOENV"), variable(program, "XDG_CONFIG_HOME")) {
        (Some("off"), _) => return None,
        (Some(file), _) => PathBuf::from(file),
        (None, Some(folder)) => Path::new(folder).join("go/env"),
        (None, None) => Path::new(variable(program, "HOME").unwrap_or("/root")).join(".config/go/env"),
    };
    let real = match &program.root {
        Some(image) => image.resolve(&path),
        None => path,
    };
    let text = fs::read_to_string(real).ok()?;
    text.lines().rev().find_map(|line| line.strip_prefix("GOFLAGS=")).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use dacapo_core::ServiceName;
    use dacapo_testkit::Scratch;

    use super::*;
    use crate::system::CodeSpec;

    fn asked(variables: &[(&str, &str)], name: &str) -> String {
        let mut program = ProgramSpec::new(ServiceName::of("test"), 1, CodeSpec::Command(Vec::new()));
        program.variables = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        configure(&mut program);
        variable(&program, name).unwrap_or_default().to_owned()
    }

    #[test]
    fn the_users_own_values_win() {
        assert_eq!(asked(&[], "RUST_TEST_THREADS"), "1");
        assert_eq!(asked(&[("RUST_TEST_THREADS", "4")], "RUST_TEST_THREADS"), "4");
        assert_eq!(asked(&[("GOFLAGS", "-p=2")], "GOFLAGS"), format!("{GO_FLAGS} -p=2"));
    }

    #[test]
    fn flags_that_go_has_stored_count_unless_the_variable_replaces_them() {
        let scratch = Scratch::new("go-env");
        let file = scratch.join("env").display().to_string();
        fs::write(&file, "GOPROXY=off\nGOFLAGS=-tags=db\n").expect("can be written");
        assert_eq!(asked(&[("GOENV", &file)], "GOFLAGS"), format!("{GO_FLAGS} -tags=db"));
        assert_eq!(asked(&[("GOENV", &file), ("GOFLAGS", "-v")], "GOFLAGS"), format!("{GO_FLAGS} -v"));
    }
}
