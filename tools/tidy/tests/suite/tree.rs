//! Tidiness is a test: what the documents say of the tree is true of the tree.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use toml::Table;

/// Beyond this a file holds more than one idea.
const LINES_MAX: usize = 700;

/// Each package, and on which others it may depend; for its tests and benches, too.
const DEPENDENCIES: &[(&str, &[&str])] = &[
    ("core", &[]),
    ("sim/disk", &["core"]),
    ("backends/http", &[]),
    // Its tests run services on a real bus.
    ("service", &["core", "backends/http", "backends"]),
    ("backends", &["core", "backends/http"]),
    ("bridge", &["core", "service", "backends", "backends/http"]),
    ("properties", &["core", "service"]),
    ("bank", &["core", "service", "properties"]),
    ("reporting/picture", &["core"]),
    ("sim/harness", &["core", "sim/disk", "reporting/picture", "service", "properties"]),
    ("sim/engines", &["core", "sim/disk", "service", "backends", "properties", "sim/harness"]),
    ("sim", &["core", "service", "backends", "properties", "sim/harness", "sim/engines"]),
    ("sim/selftest", &["core", "sim/disk", "service", "backends", "properties", "sim/harness", "sim/engines"]),
    ("cli/terminal", &["core", "service", "backends", "sim/harness", "reporting/picture"]),
    (
        "sim/campaign",
        &[
            "core",
            "service",
            "backends",
            "properties",
            "sim/harness",
            "sim/engines",
            "sim/programs",
            "bank",
            "reporting",
            "reporting/picture",
            "cli/terminal",
        ],
    ),
    ("check", &["core", "reporting/picture", "service", "backends", "backends/http"]),
    ("reporting", &["core", "reporting/picture", "service", "backends", "backends/http", "check"]),
    ("bank/web", &["core", "service", "backends", "properties", "bank", "reporting", "reporting/picture"]),
    (
        "cli",
        &[
            "core",
            "service",
            "backends",
            "properties",
            "sim/harness",
            "sim/programs",
            "sim/programs/preload",
            "bank",
            "sim",
            "sim/campaign",
            "sim/engines",
            "sim/selftest",
            "cli/terminal",
            "reporting",
            "reporting/picture",
            "bank/web",
            "bridge",
            "check",
        ],
    ),
    ("benches", &["core", "service", "backends", "check", "properties", "bank", "sim/harness", "sim/engines"]),
    ("benches/sagas/large/tickets", &["service", "sim"]),
    ("examples/seats", &["core", "service", "backends", "properties", "sim"]),
    ("examples/orders", &["service", "sim", "sim/harness"]),
    ("sim/programs/preload", &[]),
    // Its tests run the bank as it is deployed.
    (
        "sim/programs",
        &[
            "core",
            "sim/disk",
            "properties",
            "sim/harness",
            "service",
            "sim/programs/preload",
            "backends",
            "bank",
            "reporting/picture",
        ],
    ),
    // It is written as if Dacapo did not exist. Its tests are not.
    ("examples/shop", &["sim/programs"]),
    ("examples/stacks", &["sim/programs"]),
    ("examples/mistakes", &["sim/programs", "examples/stacks"]),
    ("tools/testkit", &[]),
    ("tools/tidy", &[]),
    (
        "tools/features",
        &[
            "cli",
            "benches",
            "benches/sagas/large/tickets",
            "properties",
            "service",
            "sim",
            "examples/orders",
            "examples/mistakes",
            "examples/seats",
            "examples/shop",
            "examples/stacks",
            "tools/testkit",
        ],
    ),
];

/// The only package with a build script: it compiles the library that is loaded into simulated programs.
const BUILT_BY_SCRIPT: &str = "sim/programs/preload";

/// Packages that are no members of the workspace: their dependencies must not come into its lock file.
const APART: &[&str] = &[
    "benches/peers",
    "benches/compare",
    "cli/tests/suite/last_release/copies/templates/rust",
    "examples/stock",
    "sim/hooks",
];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("the workspace is above").to_owned()
}

pub(crate) fn read(path: impl AsRef<Path>) -> String {
    let path = root().join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn manifest(package: &str) -> Table {
    read(format!("{package}/Cargo.toml")).parse().expect("is TOML")
}

/// Every file below the root that git would take, by its path from there.
pub(crate) fn files() -> Vec<PathBuf> {
    fn walk(directory: &Path, found: &mut Vec<PathBuf>) {
        for entry in fs::read_dir(directory).expect("can be read") {
            let path = entry.expect("can be read").path();
            let name = path.file_name().map_or_default(|name| name.to_string_lossy().into_owned());
            let of_fuzzers =
                directory.ends_with("fuzz") && matches!(name.as_str(), "corpus" | "artifacts" | "coverage");
            let ignored = matches!(name.as_str(), "target" | ".git" | ".dacapo") || name.contains(".db") || of_fuzzers;
            if ignored {
            } else if path.is_dir() {
                walk(&path, found);
            } else {
                found.push(path);
            }
        }
    }
    let mut found = Vec::new();
    walk(&root(), &mut found);
    found.iter().map(|path| path.strip_prefix(root()).expect("is below").to_owned()).collect()
}

pub(crate) fn rust_files() -> Vec<PathBuf> {
    files().into_iter().filter(|path| path.extension().is_some_and(|extension| extension == "rs")).collect()
}

#[test]
fn packages_depend_on_each_other_one_way() {
    let packages: BTreeSet<&str> = DEPENDENCIES.iter().map(|(package, _)| *package).collect();
    let workspace: Table = read("Cargo.toml").parse().expect("is TOML");
    let members: BTreeSet<&str> = workspace["workspace"]["members"]
        .as_array()
        .expect("a list")
        .iter()
        .map(|member| member.as_str().expect("a name"))
        .collect();
    assert_eq!(members, packages, "every package is listed");
    let by_package: BTreeMap<String, &str> = DEPENDENCIES
        .iter()
        .map(|(package, _)| (manifest(package)["package"]["name"].as_str().expect("a name").to_owned(), *package))
        .collect();
    for (package, may) in DEPENDENCIES {
        let manifest = manifest(package);
        for section in ["dependencies", "dev-dependencies", "build-dependencies"] {
            let Some(dependencies) = manifest.get(section).and_then(|section| section.as_table()) else { continue };
            for (name, value) in dependencies {
                if let Some(other) = by_package.get(name) {
                    let is_for_tests = *other == "tools/testkit" && section == "dev-dependencies";
                    assert!(is_for_tests || may.contains(other), "{package} may not depend on {other} ({section})");
                }
                let inherited = value.get("workspace").and_then(toml::Value::as_bool) == Some(true);
                assert!(
                    inherited || value.get("path").is_some(),
                    "{package}: the version of {name} belongs into the workspace's Cargo.toml"
                );
            }
        }
    }
}

#[test]
fn a_program_that_is_deployed_links_nothing_that_simulates_it() {
    let manifest = manifest("examples/shop");
    let dependencies = manifest["dependencies"].as_table().expect("has some");
    let ours: Vec<&String> = dependencies.keys().filter(|name| name.starts_with("dacapo")).collect();
    assert!(ours.is_empty(), "{ours:?} would be in the deployed shop; they belong to its dev-dependencies");
}

#[test]
fn only_the_binary_forwards_the_planted_bugs() {
    for (package, _) in DEPENDENCIES {
        let manifest = manifest(package);
        let Some(features) = manifest.get("features").and_then(|features| features.as_table()) else { continue };
        let default = features.get("default").map_or_default(ToString::to_string);
        assert!(!default.contains("planted"), "{package} plants bugs by default");
        assert!(
            ["core", "cli"].contains(package) || !features.contains_key("planted-bugs"),
            "{package} forwards the planted bugs"
        );
    }
}

#[test]
fn there_is_one_binary_beside_the_examples_and_two_build_scripts() {
    let mains: Vec<PathBuf> = files()
        .into_iter()
        .filter(|path| APART.iter().all(|apart| !path.starts_with(apart)))
        .filter(|path| path.ends_with("src/main.rs") || path.to_string_lossy().contains("src/bin/"))
        .collect();
    let mains: BTreeSet<&str> = mains.iter().filter_map(|main| main.to_str()).collect();
    let examples = [
        "examples/orders/src/main.rs",
        "examples/seats/src/main.rs",
        "examples/shop/src/main.rs",
        "examples/shop/src/bin/payments.rs",
        "examples/stacks/src/main.rs",
        "examples/mistakes/src/main.rs",
    ];
    assert_eq!(mains, BTreeSet::from(examples).into_iter().chain(["cli/src/main.rs"]).collect());
    for (package, _) in DEPENDENCIES {
        let has_script = root().join(package).join("build.rs").exists();
        assert_eq!(
            has_script,
            [BUILT_BY_SCRIPT, "cli"].contains(package),
            "{package} has a build script, or has none any more"
        );
        let declared = manifest(package).get("bin").and_then(|bins| bins.as_array().cloned()).unwrap_or_default();
        for bin in declared {
            let path = format!("{package}/{}", bin["path"].as_str().expect("a path"));
            assert!(root().join(&path).exists() && (path == "cli/src/main.rs" || examples.contains(&&*path)), "{path}");
        }
    }
}

#[test]
fn a_package_has_one_program_of_integration_tests() {
    // The first belongs to the quick tier, the second is built only with its feature, and the third is too long for CI.
    let apart = ["cli/tests/smoke.rs", "cli/tests/kafka", "cli/tests/nightly"];
    for (package, _) in DEPENDENCIES {
        let tests = Path::new(package).join("tests");
        for path in rust_files().iter().filter(|path| path.starts_with(&tests)) {
            let is_placed = path.starts_with(tests.join("suite")) || apart.iter().any(|it| path.starts_with(it));
            assert!(is_placed, "{} belongs into tests/suite", path.display());
        }
    }
}

#[test]
fn no_test_is_left_out_in_silence() {
    // Spelt in two parts, so that this file does not have them either.
    let forbidden =
        [["#[ign", "ore"], ["\"skip", "ped: "], ["feature = \"plan", "ted-bugs\""]].map(|parts| parts.concat());
    // The last tells users that their system cannot simulate programs.
    let exempt = ["tools/testkit/src/lib.rs", "core/src/planted.rs", "sim/programs/src/simulation.rs"].map(Path::new);
    for path in rust_files().iter().filter(|path| !exempt.contains(&path.as_path())) {
        let text = read(path);
        for word in &forbidden {
            assert!(!text.contains(word), "{} has {word}; call `dacapo_testkit::skip`", path.display());
        }
    }
}

#[test]
fn no_test_is_in_a_target_whose_tests_are_switched_off() {
    for (package, _) in DEPENDENCIES {
        let manifest = manifest(package);
        let is_off = |key| manifest.get("lib").and_then(|lib| lib.get(key)?.as_bool()) == Some(false);
        // `tools/test` looks for no unit tests in these.
        let is_left_out = package.starts_with("examples/") || *package == "benches";
        let (test, doctest) = (is_left_out || is_off("test"), is_off("doctest"));
        for path in rust_files().iter().filter(|path| path.starts_with(Path::new(package).join("src"))) {
            let text = read(path);
            let is_binary =
                path.ends_with("src/main.rs") || path.parent().is_some_and(|folder| folder.ends_with("bin"));
            assert!(!((test || is_binary) && text.contains("test]")), "the tests of {} never run", path.display());
            let comments = text.lines().filter_map(|line| line.trim().strip_prefix("///").or(line.strip_prefix("//!")));
            let mut examples = comments.filter_map(|line| line.trim().strip_prefix("```")).step_by(2);
            let is_rust = |language: &str| !["text", "console", "lua", "json", "toml"].contains(&language);
            assert!(!(doctest && examples.any(is_rust)), "the examples of {} never run", path.display());
        }
    }
}

#[test]
fn a_file_is_one_idea() {
    for path in rust_files() {
        let lines = read(&path).lines().count();
        assert!(lines <= LINES_MAX, "{} has {lines} lines; split it", path.display());
    }
}

#[test]
fn every_module_says_what_it_is_for() {
    for path in rust_files() {
        let text = read(&path);
        // A module of tests that belongs to another file may do without.
        let begins = text.lines().find(|line| !line.trim().is_empty()).unwrap_or_default();
        assert!(begins.starts_with("//!"), "{} does not say what it is for", path.display());
    }
}

#[test]
fn every_file_is_reached_from_its_crate() {
    let all: BTreeSet<PathBuf> = rust_files().into_iter().collect();
    let mut reached = BTreeSet::new();
    let roots = all.iter().filter(|path| {
        let Some(package) = path.ancestors().find(|folder| root().join(folder).join("Cargo.toml").exists()) else {
            return false;
        };
        let within = path.strip_prefix(package).expect("is below").to_string_lossy().into_owned();
        let is_named = read(package.join("Cargo.toml")).contains(&format!("\npath = \"{within}\""));
        is_named
            || matches!(
                within.split('/').collect::<Vec<_>>()[..],
                ["build.rs" | "nothing.rs"]
                    | ["src", "lib.rs" | "main.rs"]
                    | ["src", "bin", _]
                    | ["tests" | "benches" | "fuzz_targets", _]
                    | ["tests", _, "main.rs"]
            )
    });
    let mut open: Vec<PathBuf> = roots.cloned().collect();
    while let Some(path) = open.pop() {
        if !reached.insert(path.clone()) {
            continue;
        }
        let directory = path.parent().expect("has one");
        let stem = path.file_stem().expect("has one").to_string_lossy().into_owned();
        let is_root = matches!(stem.as_str(), "lib" | "main" | "mod")
            || directory.ends_with("tests")
            || directory.ends_with("benches")
            || directory.ends_with("examples");
        let below = if is_root { directory.to_owned() } else { directory.join(&stem) };
        let text = read(&path);
        open.extend(paths(&text).into_iter().map(|path| joined(directory, path)).filter(|path| all.contains(path)));
        for name in modules(&text) {
            for candidate in [below.join(format!("{name}.rs")), below.join(&name).join("mod.rs")] {
                if all.contains(&candidate) {
                    open.push(candidate);
                }
            }
        }
    }
    let dead: Vec<_> = all.difference(&reached).collect();
    assert!(dead.is_empty(), "nobody has these as a module: {dead:?}");
}

/// Resolves each leading `..` of the path.
fn joined(directory: &Path, path: &str) -> PathBuf {
    match (path.strip_prefix("../"), directory.parent()) {
        (Some(rest), Some(parent)) => joined(parent, rest),
        _ => directory.join(path),
    }
}

/// The files that `#[path = "…"]` names.
fn paths(text: &str) -> Vec<&str> {
    text.lines().filter_map(|line| line.trim().strip_prefix("#[path = \"")?.strip_suffix("\"]")).collect()
}

/// The names of `mod name;`, inline modules' ones too.
fn modules(text: &str) -> Vec<String> {
    text.lines()
        .filter_map(|line| {
            let line = line.trim().strip_suffix(';')?;
            let (before, name) = line.rsplit_once("mod ")?;
            let visibility = before.is_empty() || before.starts_with("pub");
            (visibility && name.chars().all(|c| c.is_alphanumeric() || c == '_')).then(|| name.to_owned())
        })
        .collect()
}

#[test]
fn nothing_names_what_a_stranger_does_not_have() {
    // These are about the temporary folder of simulated hosts, and about the socket of X11 there.
    const ABOUT_TMP: [&str; 3] = ["suite/program_roots.rs", "disk/tests/containers.rs", "compose/obstacles.rs"];
    // Spelt in two parts, so that this file does not name them either.
    let forbidden = [["/wo", "rk/"], ["../sh", "ared"], ["TO", "DO"], ["FIX", "ME"], ["XX", "X"], ["/tm", "p/"]]
        .map(|parts| parts.concat());
    for path in files() {
        if path.extension().is_some_and(|extension| extension == "lock") {
            continue;
        }
        let Ok(text) = fs::read_to_string(root().join(&path)) else { continue };
        let is_about_tmp = ABOUT_TMP.iter().any(|file| path.ends_with(file));
        for word in forbidden.iter().filter(|word| !(is_about_tmp && word.starts_with("/tmp"))) {
            assert!(!text.contains(word.as_str()), "{} contains {word:?}", path.display());
        }
    }
}

#[test]
fn every_promise_has_a_file() {
    let text = read("ARCHITECTURE.md");
    let (_, promised) = text.split_once("## What is promised").expect("the promises have a section");
    let (promised, _) = promised.split_once("\n## ").expect("other sections follow");
    let rows: Vec<&str> = promised.lines().filter(|line| line.ends_with(".rs` |")).collect();
    assert!(rows.len() >= 13, "thirteen promises have a row each: {rows:?}");
    for row in rows {
        let quoted: Vec<&str> = row.split('`').skip(1).step_by(2).collect();
        let [name, .., file] = quoted[..] else { panic!("a row names the promise and its file: {row}") };
        assert!(read(file).contains(&format!("\"{name}\"")), "{file} does not hold {name}");
    }
    for directory in promised.split('`').filter(|text| text.ends_with('/')) {
        assert!(root().join(directory).is_dir(), "{directory} is not there");
    }
}

/// The pages for users and contributors.
fn pages() -> Vec<PathBuf> {
    files().into_iter().filter(|path| path.extension().is_some_and(|extension| extension == "md")).collect()
}

/// A page without its blocks of code.
fn prose(text: &str) -> String {
    text.split("\n```").step_by(2).collect::<Vec<_>>().join("\n")
}

/// What links call the headings of a page.
pub(crate) fn anchors(text: &str) -> BTreeSet<String> {
    let anchor = |heading: &str| {
        let kept = heading.chars().filter(|letter| letter.is_alphanumeric() || matches!(letter, ' ' | '-' | '_'));
        kept.map(|letter| if letter == ' ' { '-' } else { letter }).collect::<String>().to_lowercase()
    };
    prose(text).lines().filter(|line| line.starts_with('#')).map(|line| anchor(line.trim_matches(['#', ' ']))).collect()
}

#[test]
fn every_link_in_the_pages_leads_to_a_file_and_a_heading() {
    let mut links = 0;
    for page in pages() {
        let text = prose(&read(&page));
        for (_, rest) in text.match_indices("](").map(|(at, _)| text.split_at(at + 2)) {
            let target = rest.split(')').next().unwrap_or_default();
            if target.starts_with("http:") || target.starts_with("https:") {
                continue;
            }
            let (file, heading) = target.split_once('#').unwrap_or((target, ""));
            let folder = root().join(&page).parent().expect("has one").to_owned();
            let file = if file.is_empty() { root().join(&page) } else { folder.join(file) };
            assert!(file.exists(), "{} links to {target}, which is not there", page.display());
            let found = heading.is_empty() || anchors(&read(&file)).contains(heading);
            assert!(found, "{} links to {target}, which has no such heading", page.display());
            links += 1;
        }
    }
    assert!(links > 100, "links were looked at: {links}");
}

#[test]
fn every_path_in_the_pages_exists() {
    let folders: Vec<&str> =
        DEPENDENCIES.iter().map(|(package, _)| *package).chain(["docs", "examples", "ops", "tools"]).collect();
    for page in pages() {
        let text = prose(&read(&page));
        for path in text.split('`').skip(1).step_by(2) {
            let is_one = path.split_once('/').is_some_and(|(folder, _)| folders.contains(&folder))
                && path.chars().all(|letter| letter.is_ascii_alphanumeric() || "/._-".contains(letter));
            // What the fuzzers find is there once they have found something.
            let is_made = path == "tools/fuzz/artifacts";
            assert!(!is_one || is_made || root().join(path).exists(), "{} names {path}", page.display());
        }
    }
}

#[test]
fn the_first_screen_of_the_readme_has_its_two_commands_with_their_times() {
    let readme = read("README.md");
    let screen: Vec<&str> = readme.lines().take(30).collect();
    for words in ["deterministic simulator", "event bus", "in production"] {
        assert!(screen.join(" ").contains(words), "the first 30 lines of the README lack the words {words:?}");
    }
    for command in ["$ cargo run --features as-tested -- sim ", "$ tools/test "] {
        let is_there = screen.iter().any(|line| line.starts_with(command) && line.ends_with(" minutes"));
        assert!(is_there, "the first 30 lines of the README lack {command:?}, or how many minutes it takes");
    }
    assert_eq!(manifest(".")["profile"]["dev"].get("opt-level"), None, "neither waits for the optimiser");
}

#[test]
fn what_a_project_owes_its_users_is_there() {
    assert!(read("CHANGELOG.md").contains("## Unreleased"));
    assert!(read("LICENSE-MIT").contains("The Dacapo authors"));
    assert!(read("LICENSE-APACHE").contains("END OF TERMS AND CONDITIONS"));
    assert!(root().join("Cargo.lock").exists(), "a binary's dependencies are pinned");
}

#[test]
fn every_mark_in_the_list_is_named_by_a_machine() {
    let list = fs::read_to_string(root().join("core/src/marks.rs")).expect("is there");
    for (module, folder) in [("bus", "core/src/bus"), ("instance", "service/src/instance")] {
        let is_a_test = |path: &Path| path.iter().any(|part| part == "tests" || part == "tests.rs");
        let of_the_machine = rust_files().into_iter().filter(|path| path.starts_with(folder) && !is_a_test(path));
        let sources: String = of_the_machine.map(read).collect();
        let (_, rest) = list.split_once(&format!("    {module} {{")).expect("the module is there");
        let (marks, _) = rest.split_once("\n    }").expect("it ends");
        let names = marks.lines().filter_map(|line| line.trim().split_once(" = \"").map(|(name, _)| name));
        let mut count = 0;
        for name in names {
            assert!(sources.contains(&format!("marks::{name}")), "no machine reaches {name}");
            count += 1;
        }
        assert!(count > 8, "{count} marks of {module} were looked at");
    }
}
