//! Validates and derives the names of services and of their containers.
//!
//! A service may have any name that Compose allows, and is always found under it. Its hosts are `NAME-0`, `NAME-1` and so on. Where
//! those mean something else, as `customer-0` does, plans and reports call the service `NAME-service`.

use dacapo_core::ServiceName;
use dacapo_harness::basics::cast;

use super::{
    ComposeError, Project,
    fields::{Field, Fields},
};
use crate::program::Program;

/// The longest name in DNS.
const NAME_BYTES_MAX: usize = 253;

/// At most this much of a service's name stays in the name that replaces it.
const STEM_BYTES_MAX: usize = 50;

pub(super) fn of_service(name: &str, field: &Field) -> Result<ServiceName, ComposeError> {
    checked(name, ServiceName::BYTES_MAX, field).map(ServiceName::of)
}

/// Checks a further name under which a host is found.
pub(super) fn alias(name: &str, field: &Field) -> Result<String, ComposeError> {
    checked(name, NAME_BYTES_MAX, field).map(str::to_owned)
}

pub(super) fn checked<'a>(name: &'a str, bytes_max: usize, field: &Field) -> Result<&'a str, ComposeError> {
    let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'));
    if !is_plain || !(1..=bytes_max).contains(&name.len()) {
        return Err(field.error(format!("is no name of a host; use up to {bytes_max} letters, digits, -, _ and .")));
    }
    Ok(name)
}

/// Compose's name for a container that has no `container_name`. Instances count from 0, containers from 1.
pub(super) fn of_container(project: &Project, service: &str, instance: usize) -> String {
    format!("{}-{service}-{}", project.name, instance + 1)
}

/// The service whose first container has this name.
pub(super) fn service_of<'a>(container: &str, services: &'a Fields, project: &Project) -> Option<&'a str> {
    let is_match = |(service, field): &&(String, Field)| match field.to_json()["container_name"].as_str() {
        None | Some("") => of_container(project, service, 0) == container,
        Some(own) => own == container,
    };
    services.0.iter().find(is_match).map(|(service, _)| service.as_str())
}

/// The name of the machine that hosts share with this program. It also names a folder, so it must not be `customers` or a dot.
pub(super) fn of_machine(program: &Program) -> String {
    match program.name() {
        name @ ("customers" | "." | "..") => format!("{name}+"),
        name => name.to_owned(),
    }
}

/// Renames the programs whose hosts would have the names of customers, or of other services.
pub(super) fn make_unique(programs: &mut [Program], project: &mut Project) {
    for n in 0..programs.len() {
        let (written, instances) = (programs[n].spec.service.clone(), programs[n].spec.instances);
        let is_service = |name: &str| programs.iter().any(|it| it.written_name().eq_ignore_ascii_case(name));
        let mut hosts = (0..instances).map(|instance| cast::instance(&written, instance));
        let Some(taken) = hosts.find(|host| *host == cast::customer(0) || is_service(host.as_str())) else { continue };
        let name = free_name(written.as_str(), programs);
        project
            .notes
            .push(format!("plans and reports call {written} {name}, since {taken} is the name of another host"));
        for Program { spec } in &mut *programs {
            let needed = spec.needs.iter_mut().map(|(service, _)| service);
            let linked = spec.network.links.iter_mut().map(|(_, service)| service);
            for service in needed.chain(linked).chain([&mut spec.service]).filter(|service| **service == written) {
                service.clone_from(&name);
            }
        }
        programs[n].spec.aliases.push(written.to_string());
        programs[n].spec.written_name = Some(written);
    }
}

/// Returns a name with which no program's name begins, so that no program has the name of one of its hosts.
fn free_name(written: &str, programs: &[Program]) -> ServiceName {
    let stem = format!("{written:.STEM_BYTES_MAX$}-service");
    let (mut name, mut number) = (stem.clone(), 1);
    while programs.iter().any(|program| program.name().starts_with(&name)) {
        number += 1;
        name = format!("{stem}{number}");
    }
    ServiceName::of(name)
}
