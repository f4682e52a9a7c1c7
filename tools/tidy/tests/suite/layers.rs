//! The modules of `sim/programs` and of `sim/harness` form layers. A module names only those of its own layer and of the layers
//! below. Tests may name any.

use std::path::Path;

use crate::tree::{read, rust_files};

/// From the top down. A module that is listed apart from its parent has a layer of its own.
type Layers = &'static [&'static [&'static str]];

const PROGRAMS: Layers = &[
    // What users call.
    &["simulation", "runner", "compose", "lua"],
    &["trials"],
    &["engine", "elsewhere"],
    &["supervisor", "customers"],
    // What the engine and the supervisor share, and what they tell each other.
    &["assertions", "bus", "disk", "fork_server", "hold", "host_message", "prepared", "script::trunk"],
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

/// Its folders are its layers.
const HARNESS: Layers = &[&["entry"], &["campaigns"], &["findings"], &["stories"], &["runs"], &["plans"], &["basics"]];

/// How many layers lie above a module or an item, such as `script::trunk::Leg`.
fn depth(layers: Layers, path: &str) -> Option<usize> {
    layers.iter().position(|layer| layer.contains(&path)).or_else(|| depth(layers, path.rsplit_once("::")?.0))
}

/// The module of a file of the crate. None for its root and its tests.
fn module_of(sources: &str, file: &Path) -> Option<String> {
    let path = file.strip_prefix(sources).ok()?.to_str()?.strip_suffix(".rs")?.trim_end_matches("/mod");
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
fn upward_paths(layers: Layers, module: &str, source: &str, root: &str) -> Vec<String> {
    let own = depth(layers, module).unwrap_or_else(|| panic!("give `{module}` its layer"));
    // An alias counts as a further item of its module.
    let exports = paths_in("", &root.replace(" as ", "::").replace("pub use ", "pub use self::"));
    let depth_of_export = |path: &str| {
        let name = format!("::{}", path.split("::").next()?);
        depth(layers, exports.iter().find(|export| export.ends_with(&name))?)
    };
    let mut paths = paths_in(module, source);
    paths.retain(|path| depth(layers, path).or_else(|| depth_of_export(path)).is_some_and(|other| other < own));
    paths
}

fn assert_layered(sources: &str, layers: Layers) {
    let root = read(format!("{sources}/lib.rs"));
    let (mut modules, mut upward) = (Vec::new(), Vec::new());
    for file in rust_files() {
        let Some(module) = module_of(sources, &file) else { continue };
        for path in upward_paths(layers, &module, &read(&file), &root) {
            upward.push(format!("{} names {path}", file.display()));
        }
        modules.push(module);
    }
    assert!(upward.is_empty(), "move these down, or pass them in from above:\n{}", upward.join("\n"));
    for listed in layers.concat() {
        assert!(modules.iter().any(|module| module == listed), "a layer has `{listed}`, which does not exist");
    }
}

#[test]
fn no_module_of_the_simulator_of_programs_names_a_layer_above_its_own() {
    assert_layered("sim/programs/src", PROGRAMS);
}

#[test]
fn no_module_of_the_harness_names_a_layer_above_its_own() {
    assert_layered("sim/harness/src", HARNESS);
}

#[test]
fn a_path_upward_is_found_however_it_is_written() {
    let upward =
        |source| upward_paths(PROGRAMS, "engine::outcome", source, "pub use self::trials::{Runs as TrialRuns, Test};");
    assert_eq!(
        upward("use crate::{\n script::Move as M,\n trials::{self, judge::*},\n};"),
        ["trials", "trials::judge::*"]
    );
    assert_eq!(upward("let runs = super::super::trials::start();"), ["trials::start"]);
    assert_eq!(upward("fn of(runs: crate::TrialRuns) { crate::Test::new() }"), ["TrialRuns", "Test::new"]);
    assert_eq!(upward("use super::Run; // crate::trials\nmod tests {\n use crate::trials;\n}"), [""; 0]);
    assert_eq!(
        upward_paths(HARNESS, "plans", "use crate::Tester;", "pub use campaigns::{Tested, Tester};"),
        ["Tester"]
    );
}
