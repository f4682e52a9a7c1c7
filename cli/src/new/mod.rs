//! `dacapo new`: creates a new service or program from a template.

use std::{fs, path::Path};

use anyhow::Context as _;
use clap::ValueEnum;
use dacapo_core::ServiceName;
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
    strong,
};

use crate::arguments::{NewArguments, NewWhat};

/// The template of a Lua service, as `(path, content)` pairs. `NAME` in both is replaced by the service's name.
const LUA_SERVICE: &[(&str, &str)] = &[
    ("services/NAME.lua", include_str!("service/service.lua")),
    ("workload.lua", include_str!("service/workload.lua")),
    ("invariants.lua", include_str!("service/invariants.lua")),
    (".gitignore", "*.db*\n*.token\n*.headers\n"),
    ("README.md", include_str!("service/README.md")),
];

const INVARIANTS_ON_BUS: &str = include_str!("on_bus/invariants.lua");

const PYTHON_SERVICE: &[(&str, &str)] = &[
    ("service.py", include_str!("python/service.py")),
    ("api.py", include_str!("python/api.py")),
    ("e2e.py", include_str!("python/e2e.py")),
    ("test_service.py", include_str!("python/test_service.py")),
    (".gitignore", "__pycache__/\n.venv/\n*.db*\n*.token\n*.headers\n"),
    ("workload.lua", concat!(include_str!("python/flags.lua"), include_str!("on_bus/workload.lua"))),
    ("invariants.lua", INVARIANTS_ON_BUS),
    ("README.md", concat!(include_str!("python/README.md"), include_str!("on_bus/README.md"))),
];

const TYPESCRIPT_SERVICE: &[(&str, &str)] = &[
    ("service.ts", include_str!("typescript/service.ts")),
    ("api.ts", include_str!("typescript/api.ts")),
    ("e2e.ts", include_str!("typescript/e2e.ts")),
    ("service.test.ts", include_str!("typescript/service.test.ts")),
    ("package.json", include_str!("typescript/package.json")),
    // The npm of Debian 12 would copy the client before it is built.
    (".npmrc", "install-links=false\n"),
    (".gitignore", "node_modules/\ndist/\n*.db*\n*.token\n*.headers\n"),
    ("tsconfig.json", include_str!("typescript/tsconfig.json")),
    ("workload.lua", concat!(include_str!("typescript/flags.lua"), include_str!("on_bus/workload.lua"))),
    ("invariants.lua", INVARIANTS_ON_BUS),
    ("README.md", concat!(include_str!("typescript/README.md"), include_str!("on_bus/README.md"))),
];

const RUST_SERVICE: &[(&str, &str)] = &[
    ("Cargo.toml", include_str!("rust/manifest.toml")),
    ("src/events.rs", include_str!("rust/events.rs")),
    ("src/shop.rs", include_str!("rust/shop.rs")),
    ("src/main.rs", include_str!("rust/main.rs")),
    ("src/tests.rs", include_str!("rust/tests.rs")),
    (".gitignore", "/target\n*.db*\n*.token\n*.headers\n"),
    ("README.md", include_str!("rust/README.md")),
];

/// The directory in which a Python or TypeScript service gets a copy of the client library, which is in no registry.
const CLIENT_DIRECTORY: &str = "dacapo-client";

const PYTHON_CLIENT: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/python.rs"));
const TYPESCRIPT_CLIENT: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/typescript.rs"));

const LICENSES: &[(&str, &str)] =
    &[("LICENSE-MIT", include_str!("../../LICENSE-MIT")), ("LICENSE-APACHE", include_str!("../../LICENSE-APACHE"))];

/// What a service is written in.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Language {
    Lua,
    Python,
    Typescript,
    Rust,
}

/// The template of a program. `PYTHON` in its files is replaced by the interpreter's command.
const PROGRAM: &[(&str, &str)] = &[
    ("app.py", include_str!("program/app.py")),
    ("workload.lua", include_str!("program/workload.lua")),
    ("README.md", include_str!("program/README.md")),
];

/// This interpreter is preferred to the `python3` in `PATH`, which may be a script that starts another program.
const SYSTEM_PYTHON: &str = "/usr/bin/python3";

/// Writes the files of the chosen template into a new directory, which is named after the service or program.
pub(crate) fn run(terminal: &Terminal, arguments: &NewArguments) -> anyhow::Result<Exit> {
    let name = &arguments.name;
    let is_allowed = |character: char| character.is_ascii_alphanumeric() || matches!(character, '-' | '_');
    // A folder that begins with - is taken for an option by other programs.
    if name.starts_with('-') || !name.chars().all(is_allowed) {
        return Err(Usage::error(format!(
            "{name:?} cannot be the name of a service; use letters, digits, - and _, and no - at the beginning"
        )));
    }
    ServiceName::new(name.clone()).map_err(|error| Usage::error(error.to_string()))?;
    let folder = Path::new(name);
    if folder.exists() {
        return Err(Usage::error(format!("{name} exists already; choose another name, or remove it")));
    }
    let python = if Path::new(SYSTEM_PYTHON).exists() { SYSTEM_PYTHON } else { "python3" };
    let (simulate, follow_readme) = ("dacapo sim", "and follow README.md, which begins with installing the client");
    let (files, next_step) = match (arguments.what, arguments.language) {
        (NewWhat::Service, None | Some(Language::Lua)) => (LUA_SERVICE, simulate),
        (NewWhat::Service, Some(Language::Python | Language::Typescript | Language::Rust)) if name == "bus" => {
            return Err(Usage::error("`bus` is the name of the simulated bus; choose another name"));
        }
        (NewWhat::Service, Some(Language::Python)) => (PYTHON_SERVICE, follow_readme),
        (NewWhat::Service, Some(Language::Typescript)) => (TYPESCRIPT_SERVICE, follow_readme),
        (NewWhat::Service, Some(Language::Rust)) if name.starts_with(|first: char| first.is_ascii_digit()) => {
            return Err(Usage::error(format!("{name:?} cannot be the name of a crate; begin it with a letter")));
        }
        (NewWhat::Service, Some(Language::Rust)) => {
            (RUST_SERVICE, "cargo test    # Cargo.toml expects Dacapo's source in ../dacapo")
        }
        (NewWhat::Program, None | Some(Language::Python)) => (PROGRAM, simulate),
        (NewWhat::Program, Some(_)) => {
            return Err(Usage::error("the template of a program is in Python; leave out --language"));
        }
    };
    let write = |path: &Path, text: &str| {
        if let Some(parent) = path.parent() {
            fs::create_dir_all(parent).with_context(|| format!("cannot create the directory {}", parent.display()))?;
        }
        fs::write(path, text).with_context(|| format!("cannot write {}", path.display()))?;
        terminal.object("written", &serde_json::json!({ "file": path.display().to_string() }));
        anyhow::Ok(())
    };
    for (file, text) in files {
        let path = folder.join(file.replace("NAME", name));
        write(&path, &text.replace("PYTHON ", &format!("{python} ")).replace("NAME", name))?;
        terminal.line(format_args!("{} {}", strong("wrote"), path.display()));
    }
    let client_files = match (arguments.what, arguments.language) {
        (NewWhat::Service, Some(Language::Python)) => [PYTHON_CLIENT, LICENSES].concat(),
        (NewWhat::Service, Some(Language::Typescript)) => {
            [TYPESCRIPT_CLIENT, &[("package.json", include_str!("typescript/client.json"))], LICENSES].concat()
        }
        _ => Vec::new(),
    };
    client_files.iter().try_for_each(|(file, text)| write(&folder.join(CLIENT_DIRECTORY).join(file), text))?;
    if !client_files.is_empty() {
        terminal.line(format_args!("{} {name}/{CLIENT_DIRECTORY}/", strong("wrote")));
    }
    terminal.line(format_args!("\nnext:  cd {name}\n       {next_step}"));
    Ok(Exit::Passed)
}
