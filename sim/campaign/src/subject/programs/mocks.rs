//! Runs the mocks for programs on a bus. Each `bus:outside` of the workload becomes a host, which serves the Lua function
//! that was given. Without a function, the program of that name is the mock.

use std::{path::Path, process::ExitCode};

use dacapo_core::ServiceName;
use dacapo_programs::{Program, program, serve_mock};
use dacapo_service::lua::{LuaSettings, LuaWorkload, Script, ScriptError};
use dacapo_terminal::exit::Usage;

use super::hosted::exit_code;

/// The environment variables that tell a mock's host which function of which workload it serves.
const WORKLOAD: &str = "DACAPO_WORKLOAD";
const OUTSIDE: &str = "DACAPO_MOCK";

/// Adds the mocks of a workload to the programs, and returns their names.
pub(super) fn add_mocks(file: &Path, programs: &mut Vec<Program>) -> anyhow::Result<Vec<ServiceName>> {
    let workload = load_workload(file).map_err(|error| Usage::error(error.to_string()))?;
    for name in workload.outsides() {
        let has_function = workload.serves(&name);
        let program_of_name = programs.iter_mut().find(|it| it.written_name() == name.as_str());
        match (program_of_name, has_function) {
            (Some(existing), false) => *existing = existing.clone().mock(),
            (None, true) => {
                let host = program(name.as_str(), 1, main).serving_mock().directory(".");
                programs.push(host.variable(WORKLOAD, file.to_string_lossy()).variable(OUTSIDE, name.as_str()));
            }
            (Some(_), true) => {
                return Err(Usage::error(format!(
                    "{name} has two mocks, a program and a function; leave the program out, or write bus:outside(\"{name}\")"
                )));
            }
            (None, false) => {
                return Err(Usage::error(format!(
                    "bus:outside(\"{name}\") has no mock; give it a function, or add --program {name}=COMMAND"
                )));
            }
        }
    }
    Ok(workload.outsides())
}

fn load_workload(file: &Path) -> Result<LuaWorkload, ScriptError> {
    LuaWorkload::on_bus(&Script::read(file)?, &LuaSettings::default())
}

fn main() -> ExitCode {
    exit_code(run())
}

fn run() -> anyhow::Result<()> {
    let workload = load_workload(Path::new(&std::env::var(WORKLOAD)?))?;
    let name = ServiceName::of(std::env::var(OUTSIDE)?);
    Ok(serve_mock(&|request| workload.respond(&name, request))?)
}
