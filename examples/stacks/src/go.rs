//! A static service in Go that keeps a file for each key.

use std::process::Command;

use dacapo_programs::prelude::*;

use crate::{
    SetupError,
    setup::{build, build_folder, installed, source},
    workload::numbers,
};

/// Compiles the service, and runs one instance.
pub fn simulation() -> Result<Simulation, SetupError> {
    Ok(numbers(Simulation::of_programs([store()?]).named("go"), &["store"]))
}

/// The program `store`, which listens at port 8000.
pub(crate) fn store() -> Result<Program, SetupError> {
    let (mut go, folder) = (Command::new(installed("go")?), build_folder("go")?);
    go.env("CGO_ENABLED", "0");
    build(go.args(["build", "-o"]).arg(folder.join("store")).arg(source("go/store.go")))?;
    Ok(executable("store", 1, folder.join("store")).directory("/srv/data"))
}
