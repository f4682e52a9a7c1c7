//! Chooses the services whose first start is *prepared*: done once for all runs, in the preparation.
//!
//! By default those are the servers among the images. A job, such as a migration, may leave its work in the memory of another
//! service, and may not tolerate a second run. So its first start happens in each run, as does that of all its dependants.
//! The engine later excludes the services whose second start turns out to change data.

use std::fs;

use super::{ComposeError, Project, service::Service};
use crate::{
    images::Image,
    program::{Program, ProgramSpec},
    system::{CodeSpec, Condition, Restart},
};

/// Imports the parts of Python's standard library that most programs need, which compiles them.
const IMPORTS: &str = "import argparse, asyncio, csv, dataclasses, datetime, decimal, http.cookiejar, http.cookies, http.server, \
                       importlib.metadata, json, logging.config, pathlib, secrets, tempfile, urllib.request, uuid";

/// Sets `first_start` of each program. Each program must come after those that it depends on.
pub(super) fn choose(
    services: &[&Service],
    programs: &mut [Program],
    project: &mut Project,
) -> Result<(), ComposeError> {
    for (n, service) in services.iter().enumerate() {
        let spec = &programs[n].spec;
        let mut needed = programs.iter().filter(|it| spec.needs.iter().any(|(name, _)| *name == it.spec.service));
        let needs_are_met = needed.all(|it| it.spec.first_start.is_prepared);
        let is_job = programs.iter().any(|it| it.spec.needs.contains(&(spec.service.clone(), Condition::Completed)));
        let is_prepared = service.ours.starts_once.unwrap_or(needs_are_met && !is_job && is_server(service, spec)?);
        programs[n].spec.first_start.is_prepared = is_prepared && !spec.is_client && !spec.is_test;
    }
    // A service with a prepared start needs its dependencies prepared too.
    for n in (0..programs.len()).rev() {
        let (earlier, later) = programs.split_at_mut(n);
        let spec = &mut later[0].spec;
        for other in earlier.iter_mut().filter(|it| spec.needs.iter().any(|(name, _)| *name == it.spec.service)) {
            other.spec.first_start.is_prepared |= spec.first_start.is_prepared;
        }
        spec.first_start.must_succeed = is_database(services[n], spec);
        // A start as root can write the bytecode by itself, so the compiler is then only a spare.
        let compiles_itself = spec.first_start.is_prepared && matches!(spec.user, Some([0, _]));
        let start = &mut spec.first_start;
        start.is_demanded = services[n].ours.starts_once == Some(true);
        start.is_own_code = services[n].context.is_some() && !start.must_succeed;
        let compiler = spec.image.as_deref().and_then(compiler);
        (start.compiler, start.spare_compiler) = if compiles_itself { (None, compiler) } else { (compiler, None) };
    }
    let names: Vec<&str> = programs.iter().filter(|it| it.spec.first_start.is_prepared).map(Program::name).collect();
    if !names.is_empty() {
        project.notes.push(format!(
            "runs begin after a first start and stop of {}, except where a second start is found to change data \
             (`first_start`)",
            names.join(", ")
        ));
    }
    Ok(())
}

/// Whether a service looks like a server. Its image's ports and volumes do not count if it runs something else, such as a client.
fn is_server(service: &Service, spec: &ProgramSpec) -> Result<bool, ComposeError> {
    let (Some(image), mut fields) = (&spec.image, service.field.fields()?) else { return Ok(false) };
    let runs_other = !spec.needs.is_empty() && (service.command.is_some() || service.entrypoint.is_some());
    let image_looks_like_server = !image.settings.exposed_ports.is_empty() || !image.settings.volumes.is_empty();
    let by_image = image_looks_like_server && !runs_other;
    Ok(by_image || spec.health.is_some() || fields.take("ports").or(fields.take("expose")).is_some())
}

/// Whether a service looks like a database. Other services may fail until their dependencies are there, and rely on restarts.
fn is_database(service: &Service, spec: &ProgramSpec) -> bool {
    let Some(image) = spec.image.as_ref().filter(|it| spec.needs.is_empty() && !it.settings.volumes.is_empty()) else {
        return false;
    };
    let has_init_folder = image.root.resolve("/docker-entrypoint-initdb.d".as_ref()).exists();
    let is_pulled = service.context.is_none();
    has_init_folder || (is_pulled && spec.restart != Restart::Always)
}

/// Returns a command that compiles Python's modules, if the image lacks their bytecode. Otherwise each run would compile them.
fn compiler(image: &Image) -> Option<CodeSpec> {
    let has = |path: String| image.root.resolve(path.as_ref()).exists();
    let libraries = fs::read_dir(image.root.resolve("/usr/local/lib".as_ref())).ok()?.flatten();
    let python =
        libraries.filter_map(|it| it.file_name().into_string().ok()).filter(|it| it.starts_with("python3.")).max()?;
    (has(format!("/usr/local/lib/{python}/asyncio")) && !has(format!("/usr/local/lib/{python}/asyncio/__pycache__")))
        .then(|| {
            CodeSpec::Command([&format!("/usr/local/bin/{python}"), "-I", "-c", IMPORTS].map(str::to_owned).into())
        })
}
