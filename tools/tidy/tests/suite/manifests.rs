//! What the manifests promise: the oldest Rust, and packages that could be published as they are.

use std::{collections::BTreeSet, fs, path::Path, process::Command};

use serde_json::Value;

/// Where the workspace is.
fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("the workspace is above")
}

/// What cargo knows, of the crates that are compiled here; it asks nobody.
fn metadata() -> Value {
    let system = if cfg!(target_os = "macos") { "apple-darwin" } else { "unknown-linux-gnu" };
    let target = format!("{}-{system}", std::env::consts::ARCH);
    let arguments = ["metadata", "--locked", "--offline", "--format-version", "1", "--filter-platform", &target];
    let output = Command::new(env!("CARGO")).args(arguments).current_dir(root()).output().expect("cargo is here");
    assert!(output.status.success(), "{output:?}");
    serde_json::from_slice(&output.stdout).expect("is JSON")
}

/// `1.100` and `1.100.0` as numbers.
fn version(text: &str) -> (u32, u32) {
    let mut parts = text.split('.').map(|part| part.parse().expect("is a number"));
    (parts.next().expect("has a major version"), parts.next().unwrap_or_default())
}

/// The oldest Rust that the workspace promises to compile with. Clippy's `incompatible_msrv` holds our code to it.
fn oldest() -> (u32, u32) {
    version(env!("CARGO_PKG_RUST_VERSION"))
}

#[test]
fn no_dependency_needs_a_newer_rust_than_we_promise() {
    let metadata = metadata();
    let packages = metadata["packages"].as_array().expect("is a list");
    assert!(packages.len() > 100, "{} packages were looked at", packages.len());
    for package in packages {
        let needed = package["rust_version"].as_str().map_or((0, 0), version);
        assert!(needed <= oldest(), "{} {} needs Rust {needed:?}", package["name"], package["version"]);
    }
}

#[test]
fn the_documents_tell_the_oldest_rust() {
    for document in ["README.md", "docs/internals/contributing.md"] {
        let text = fs::read_to_string(root().join(document)).expect("is there");
        assert!(text.contains("Rust 1."), "{document} does not tell it");
        for (at, _) in text.match_indices("Rust 1.") {
            let told = text[at + "Rust ".len()..].split(|c: char| !c.is_ascii_digit() && c != '.').next();
            let told = version(told.expect("begins with a number").trim_end_matches('.'));
            assert_eq!(told, oldest(), "{document} and `rust-version` differ");
        }
    }
}

/// The names of the packages that a user of this one compiles.
fn compiled_with(package: &str, features: &str) -> Vec<String> {
    let arguments = ["tree", "--locked", "--offline", "--edges", "normal", "--prefix", "none"];
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(arguments).args(["--package", package, "--features", features]).current_dir(root());
    let output = cargo.output().expect("cargo is here");
    assert!(output.status.success(), "{output:?}");
    let lines = String::from_utf8(output.stdout).expect("is text");
    lines.lines().filter_map(|line| line.split(' ').next()).map(str::to_owned).collect()
}

#[test]
fn testing_programs_compiles_neither_the_server_nor_websocket() {
    for features in ["", "lua"] {
        let packages = compiled_with("dacapo-programs", features);
        assert!(packages.iter().any(|name| name == "dacapo-service"), "{packages:?}");
        let unwanted = packages.iter().find(|name| name.contains("axum") || name.contains("tungstenite"));
        assert_eq!(unwanted, None, "with the features {features:?}");
    }
}

#[test]
fn a_test_of_a_service_compiles_nothing_that_only_the_command_needs() {
    let packages = compiled_with("dacapo-sim", "");
    assert!(packages.iter().any(|name| name == "dacapo-engines"), "{packages:?}");
    for unwanted in ["dacapo-campaign", "dacapo-selftest", "dacapo-terminal", "turmoil", "clap"] {
        assert!(!packages.iter().any(|name| name == unwanted), "{unwanted} is among {packages:?}");
    }
}

#[test]
fn a_service_has_its_network_without_naming_a_feature() {
    let packages = compiled_with("dacapo-service", "");
    for name in ["axum", "tungstenite"] {
        assert!(packages.iter().any(|package| package == name), "{name} is not among {packages:?}");
    }
}

#[test]
fn every_package_can_be_published() {
    let metadata = metadata();
    let is_ours = |package: &&Value| package["source"].is_null();
    for package in metadata["packages"].as_array().expect("is a list").iter().filter(is_ours) {
        let name = package["name"].as_str().expect("is a text");
        // `publish = false`
        if package["publish"].as_array().is_some_and(Vec::is_empty) {
            continue;
        }
        for field in ["description", "license", "readme", "rust_version"] {
            assert!(package[field].is_string(), "{name} has no {field}");
        }
        let folder = Path::new(package["manifest_path"].as_str().expect("is a path")).parent().expect("is in a folder");
        for file in ["LICENSE-MIT", "LICENSE-APACHE"] {
            assert_eq!(
                fs::read(folder.join(file)).expect("can be read"),
                fs::read(root().join(file)).expect("can be read"),
                "{name}: {file}"
            );
        }
        for dependency in package["dependencies"].as_array().expect("is a list") {
            // Packages are published without the development dependencies that have no version.
            if dependency["path"].is_string() && dependency["name"] != "dacapo-testkit" {
                let wanted = format!("^{}", env!("CARGO_PKG_VERSION"));
                assert_eq!(dependency["req"], wanted, "{name} depends on {}", dependency["name"]);
            }
        }
    }
}

#[test]
fn the_binary_and_the_clients_have_one_version() {
    let metadata = metadata();
    let binary = metadata["packages"].as_array().expect("is a list").iter().find(|it| it["name"] == "dacapo");
    let version = &binary.expect("is ours")["version"];
    for (file, start) in [
        ("core/src/lib.rs", "RELEASE: &str = "),
        ("service/python/pyproject.toml", "\nversion = "),
        ("service/typescript/package.json", "\"version\": "),
    ] {
        let text = fs::read_to_string(root().join(file)).expect("can be read");
        assert!(text.contains(&format!("{start}{version}")), "{file} does not have the version {version}");
    }
}

/// Every package that a selection compiles, with its features. Those of build scripts and macros are among them.
fn resolved(selection: &[&str]) -> BTreeSet<String> {
    let arguments = ["tree", "--locked", "--offline", "--prefix", "none", "--format", "{p} {f}"];
    let output = Command::new(env!("CARGO")).args(arguments).args(selection).current_dir(root()).output();
    let output = output.expect("cargo is here");
    assert!(output.status.success(), "{output:?}");
    let text = String::from_utf8(output.stdout).expect("is text");
    text.lines()
        .filter(|line| !line.is_empty())
        .map(|line| line.trim_end_matches("(*)").trim_end().to_owned())
        .collect()
}

/// Any selection has at least the features of the README's first command, and at most those of the workspace.
#[test]
fn the_first_campaign_and_every_selection_of_tests_have_the_features_of_the_whole_workspace() {
    let whole = resolved(&["--workspace", "--exclude", "dacapo-bridge", "--features", "as-tested"]);
    let least = resolved(&["--features", "as-tested", "--edges", "no-dev"]);
    let missing: Vec<&String> = whole.difference(&least).filter(|line| !line.starts_with("dacapo-tidy ")).collect();
    assert!(missing.is_empty(), "tools/features/Cargo.toml has to ask for these too: {missing:#?}");
    assert!(whole.iter().any(|line| line.starts_with("dacapo-core ") && line.contains("planted-bugs")));
}

#[test]
fn the_commands_of_the_readme_build_no_part_of_the_bridge() {
    let has = |selection: &[&str], name: &str| resolved(selection).iter().any(|line| line.starts_with(name));
    assert!(!has(&["--workspace", "--features", "as-tested"], "rdkafka"));
    assert!(!has(&["--workspace", "--exclude", "dacapo-bridge", "--features", "as-tested"], "dacapo-bridge "));
    // With this function in the place of cargo, the script prints what it would run.
    let script = r#"cargo() { echo "$@"; }; export -f cargo; unset DACAPO_TEST_PROFILE; tools/test"#;
    let output = Command::new("bash").args(["-c", script]).current_dir(root()).output().expect("bash is here");
    let commands = String::from_utf8_lossy(&output.stdout);
    assert!(commands.contains("--exclude dacapo-bridge") && !commands.contains("kafka"), "{output:?}");
}

#[test]
fn the_binary_is_installed_without_planted_bugs() {
    let installed = resolved(&["--edges", "normal"]);
    let core = installed.iter().find(|line| line.starts_with("dacapo-core ")).expect("is a dependency");
    assert!(!core.ends_with("planted-bugs"), "{core}");
}
