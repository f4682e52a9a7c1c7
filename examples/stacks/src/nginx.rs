//! nginx with its master and two workers.

use dacapo_programs::prelude::*;

use crate::{SetupError, go, setup::installed, workload::numbers};

/// A proxy in front of the [service in Go](go). nginx can store files itself, but does not sync them.
pub fn simulation() -> Result<Simulation, SetupError> {
    let proxy = executable("proxy", 1, installed("nginx")?)
        .argument("-c")
        .argument("/srv/nginx.conf")
        .file("/srv/nginx.conf", include_str!("../files/nginx/nginx.conf"));
    Ok(numbers(Simulation::of_programs([go::store()?, proxy]).named("nginx"), &["proxy"]))
}
