//! Classic mistakes in small programs. Each makes its mistake if the variable `MISTAKE` is set, and is its own corrected
//! twin otherwise. All have the same workload, and nothing tells the simulator where to look.

mod table;
mod workload;

use std::{
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use dacapo_example_stacks::{
    SetupError,
    setup::{build, build_folder, installed},
};
use dacapo_programs::prelude::*;

pub use self::table::MISTAKES;

/// What a mistake is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names say it")]
pub enum Topic {
    Disk,
    Network,
    Signals,
    Time,
    Threads,
}

/// What a simulation has besides one instance of the program and the default faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Setting {
    Nothing,
    /// The program passes numbers on to the host `store`.
    Store,
    /// The same for two minutes.
    StoreForLong,
    /// Two instances have one disk.
    SharedFiles,
    /// A request has 20,000 bytes.
    LargeRequests,
    /// These faults, of which some are not among the default ones.
    Faults(&'static [Family]),
}

/// A row of the table.
#[derive(Debug, Clone, Copy)]
pub struct Mistake {
    /// Its program, in the folder `programs`.
    pub file: &'static str,
    /// What it is about.
    pub topic: Topic,
    setting: Setting,
}

impl Mistake {
    /// The name of its file, without the ending.
    pub fn name(&self) -> &'static str {
        self.file.split('.').next().unwrap_or_default()
    }

    /// What it does wrong: the first line of its file.
    pub fn description(&self) -> std::io::Result<String> {
        let text = std::fs::read_to_string(here("programs").join(self.file))?;
        Ok(text.lines().next().unwrap_or_default().trim_matches(['/', '"', ' ']).to_owned())
    }

    /// The smallest plan that was found for it.
    pub fn plan(&self) -> PathBuf {
        here("plans").join(self.name()).with_extension("json")
    }

    /// The simulation of the program with its mistake, or of its twin. Failures are not shrunk.
    pub fn simulation(&self, is_made: bool) -> Result<Simulation, SetupError> {
        let mut app = started("app", if self.setting == Setting::SharedFiles { 2 } else { 1 }, self.file)?;
        if is_made {
            app = app.variable("MISTAKE", "1");
        }
        let has_store = matches!(self.setting, Setting::Store | Setting::StoreForLong);
        let store = has_store.then(|| started("store", 1, "store.c")).transpose()?;
        let simulation = Simulation::of_programs([app.sharing_files()].into_iter().chain(store));
        let digits = if self.setting == Setting::LargeRequests { 20_000 } else { 1 };
        let simulation = workload::numbers(simulation, if has_store { "store" } else { "app" }, digits);
        let simulation = simulation.named(self.name()).shrink_within(Duration::ZERO);
        Ok(match self.setting {
            Setting::StoreForLong => simulation.lasting(Duration::from_secs(120)).settling(Duration::from_secs(30)),
            Setting::Faults(families) => simulation.faults(Faults::only(families.iter().copied())),
            _ => simulation,
        })
    }
}

fn here(folder: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)
}

/// The program in a file, compiled if need be.
fn started(name: &str, instances: usize, file: &str) -> Result<Program, SetupError> {
    let (programs, folder) = (here("programs"), build_folder("mistakes")?);
    let built = folder.join(file).with_extension("");
    let script = |interpreter: &str, library: &str| -> Result<Program, SetupError> {
        let copy = |program: Program, file| program.copy(programs.join(file), Path::new("/srv").join(file));
        Ok([file, library].into_iter().fold(executable(name, instances, installed(interpreter)?), copy))
    };
    let program = match file.rsplit('.').next() {
        Some("py") => script("python3", "serve.py")?.argument("-S").argument("-B").argument(format!("/srv/{file}")),
        Some("js") => script("node", "serve.js")?.argument(format!("/srv/{file}")),
        Some("go") => {
            let mut go = Command::new(installed("go")?);
            go.env("CGO_ENABLED", "0").current_dir(&programs);
            build(go.args(["build", "-o"]).arg(&built).args([file, "serve.go"]))?;
            executable(name, instances, built)
        }
        _ => {
            // Another test may run the former file meanwhile.
            let (mut cc, new) = (Command::new(installed("cc")?), built.with_extension(std::process::id().to_string()));
            build(
                cc.args(["-O1", "-Wall", "-Wextra", "-Werror", "-pthread", "-o"]).arg(&new).arg(programs.join(file)),
            )?;
            std::fs::rename(new, &built)?;
            executable(name, instances, built)
        }
    };
    Ok(program.directory("/data"))
}
