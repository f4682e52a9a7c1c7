//! A service on the JDK's HTTP server that keeps a file for each key.

use std::process::Command;

use dacapo_programs::prelude::*;

use crate::{
    SetupError,
    setup::{build, build_folder, installed, source},
    workload::numbers,
};

/// Compiles the service, and runs one instance.
pub fn simulation() -> Result<Simulation, SetupError> {
    let classes = build_folder("java")?;
    build(Command::new(installed("javac")?).arg("-d").arg(&classes).arg(source("java/Store.java")))?;
    let arguments = ["-Xmx64m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", "/srv/classes", "Store"];
    let java = arguments.into_iter().fold(executable("store", 1, installed("java")?), Program::argument);
    let store = java.copy(classes, "/srv/classes").directory("/srv/data");
    Ok(numbers(Simulation::of_programs([store]).named("java"), &["store"]))
}
