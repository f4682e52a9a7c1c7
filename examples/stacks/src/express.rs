//! express under Node, on Redis.

use std::process::Command;

use dacapo_programs::prelude::*;

use crate::{
    SetupError, redis,
    setup::{build, build_folder, installed},
    workload::numbers,
};

/// Installs the packages with npm if they are missing, and runs the application and its Redis.
pub fn simulation() -> Result<Simulation, SetupError> {
    let (node, folder) = (installed("node")?, build_folder("express")?);
    let modules = folder.join("node_modules");
    // npm writes this file last.
    if !modules.join(".package-lock.json").exists() {
        let options = ["install", "--ignore-scripts", "--no-audit", "--no-fund", "--prefix"];
        build(Command::new(installed("npm")?).args(options).arg(&folder).args(["express@5", "redis@5"]))?;
    }
    let web = executable("web", 1, node)
        .argument("/srv/app.js")
        .file("/srv/app.js", include_str!("../files/express/app.js"))
        .variable("NODE_PATH", modules.to_string_lossy());
    Ok(numbers(Simulation::of_programs([redis::server("redis", "")?, web]).named("express"), &["web"]))
}
