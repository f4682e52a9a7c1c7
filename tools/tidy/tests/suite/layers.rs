//! The modules of `sim/programs` form layers. A module names only those of its own layer and of the layers below. Tests may name any.

use std::path::Path;

use crate::tree::{read, rust_files};

const SOURCES: &str = "sim/programs/src";

/// From the top down. A module that is listed apart from its parent has a layer of its own.
const LAYERS: &[&[&str]] = &[
    // What users call.
    &["simulation", "runner", "compose", "lua"],
    &["trials"],
    &["engine", "elsewhere"],
    &["supervisor", "customers"],
    // What the engine and the supervisor share, and what they tell each other.
    &["assertions", "bus", "disk", "fork_server", "hold", "hosted", "prepared", "script::trunk"],
    &["run_request"],
    &["sources", "tables"],
    &["observe"],
    &["script"],
    &["observe::protocols"],
    // Scenarios, and their plans.
    &["checkers", "left_out", "promise", "scenario", "swarm"],
    // The description of a system.
    &["authority", "entry", "images", "places", "program", "system", "topology"],
    &["attendance", "bound", "cache", "error", "file", "refusals", "root", "runtime", "signal", "warning"],
];

/// How many layers lie above a module or an item, such as `script::trunk::Leg`.
fn depth(path: &str) -> Option<usize> {
    LAYERS.iter().position(|layer| layer.contains(&path)).or_else(|| depth(path.rsplit_once("::")?.0))
}

/// The module of a file of the crate. None for its root and its tests.
fn module_of(file: &Path) -> Option<String> {
    let path = file.strip_prefix(SOURCES).ok()?.to_str()?.strip_suffix(".rs")?.trim_end_matches("/mod");
    let is_test = path.split('/').any(|name| name.ends_with("tests"));
    (!is_test && path != "lib").then(|| path.replace('/', "::"))
}

/// The words and signs of a file, without its comments and the tests at its end.
fn tokens(source: &str) -> Vec<&str> {
    let mut all = Vec::new();
    for line in source.lines().take_while(|line| *line != "mod tests {") {
        let mut rest = line.trim_start();
        while let Some(first) = rest.chars().next().filter(|_| !rest.starts_with("//")) {
            let word = rest.find(|sign: char| !sign.is_alphanumeric() && sign != '_').unwrap_or(rest.len());
            let length = if rest.starts_with("::") { 2 } else { word.max(first.len_utf8()) };
            all.push(&rest[..length]);
            rest = rest[length..].trim_start();
        }
    }
    all
}

/// All paths into the crate that a module's source has, in imports or in code, each from the crate's root.
fn paths_in(module: &str, source: &str) -> Vec<String> {
    let (tokens, mut found) = (tokens(source), Vec::new());
    let mut rest = &tokens[..];
    loop {
        rest = match rest {
            ["crate" | "super" | "self", "::", ..] => {
                read_tree(rest, module.split_terminator("::").collect(), &mut found)
            }
            [_, later @ ..] => later,
            [] => return found,
        };
    }
}

/// Reads a tree such as `a::{b, c::d}`, which continues `path`. Returns the tokens after it.
fn read_tree<'a>(tokens: &'a [&'a str], mut path: Vec<&'a str>, found: &mut Vec<String>) -> &'a [&'a str] {
    let mut rest = &tokens[1..];
    match tokens[0] {
        "{" => {
            while rest[0] != "}" {
                rest = if rest[0] == "," { &rest[1..] } else { read_tree(rest, path.clone(), found) };
            }
            return &rest[1..];
        }
        "crate" => path.clear(),
        "super" => path.truncate(path.len() - 1),
        "self" => {}
        name => path.push(name),
    }
    if let ["::", later @ ..] = rest {
        return read_tree(later, path, found);
    }
    found.push(path.join("::"));
    if let ["as", _, later @ ..] = rest { later } else { rest }
}

/// What a module names in the layers above its own. `root` is the source of the crate's root, whose exports hide no layer.
fn upward_paths(module: &str, source: &str, root: &str) -> Vec<String> {
    let own = depth(module).unwrap_or_else(|| panic!("give `{module}` its place in LAYERS"));
    // An alias counts as a further item of its module.
    let exports = paths_in("", &root.replace(" as ", "::"));
    let depth_of_export = |path: &str| {
        let name = format!("::{}", path.split("::").next()?);
        depth(exports.iter().find(|export| export.ends_with(&name))?)
    };
    let mut paths = paths_in(module, source);
    paths.retain(|path| depth(path).or_else(|| depth_of_export(path)).is_some_and(|other| other < own));
    paths
}

#[test]
fn no_module_of_the_simulator_of_programs_names_a_layer_above_its_own() {
    let root = read(format!("{SOURCES}/lib.rs"));
    let (mut modules, mut upward) = (Vec::new(), Vec::new());
    for file in rust_files() {
        let Some(module) = module_of(&file) else { continue };
        for path in upward_paths(&module, &read(&file), &root) {
            upward.push(format!("{} names {path}", file.display()));
        }
        modules.push(module);
    }
    assert!(upward.is_empty(), "move these down, or pass them in from above:\n{}", upward.join("\n"));
    for listed in LAYERS.concat() {
        assert!(modules.iter().any(|module| module == listed), "LAYERS has `{listed}`, which does not exist");
    }
}

#[test]
fn a_path_upward_is_found_however_it_is_written() {
    let upward = |source| upward_paths("engine::outcome", source, "pub use self::trials::{Runs as TrialRuns, Test};");
    assert_eq!(
        upward("use crate::{\n script::Move as M,\n trials::{self, judge::*},\n};"),
        ["trials", "trials::judge::*"]
    );
    assert_eq!(upward("let runs = super::super::trials::start();"), ["trials::start"]);
    assert_eq!(upward("fn of(runs: crate::TrialRuns) { crate::Test::new() }"), ["TrialRuns", "Test::new"]);
    assert_eq!(upward("use super::Run; // crate::trials\nmod tests {\n use crate::trials;\n}"), [""; 0]);
}
