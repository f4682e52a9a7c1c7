//! Reads the keys of a service that have rules of their own: profiles, variables, dependencies, and those without effect.

use std::collections::BTreeMap;

use super::{
    ComposeError, Project,
    fields::{Field, Fields},
    obstacles,
};
use crate::system::Condition;

/// Keys that say how a container is isolated, tuned or monitored. A simulated host has none of that.
#[rustfmt::skip]
const IGNORED: &[&str] = &[
    "annotations", "attach", "blkio_config", "cap_add", "cap_drop", "cgroup", "cgroup_parent", "cpu_count", "cpu_percent",
    "cpu_period", "cpu_quota", "cpu_rt_period", "cpu_rt_runtime", "cpu_shares", "cpus", "cpuset", "credential_spec", "develop",
    "device_cgroup_rules", "dns", "dns_opt", "dns_search", "domainname", "expose", "external_links", "group_add", "init", "ipc",
    "isolation", "label_file", "labels", "logging", "mac_address", "mem_limit", "mem_reservation", "mem_swappiness",
    "memswap_limit", "oom_kill_disable", "oom_score_adj", "pid", "pids_limit", "platform", "privileged", "pull_policy",
    "pull_refresh_after", "read_only", "runtime", "security_opt", "shm_size", "stdin_open", "stop_grace_period", "storage_opt",
    "sysctls", "tty", "ulimits", "userns_mode", "uts",
];

/// Records the keys that have no effect, and refuses all others that are left.
pub(super) fn finish(mut fields: Fields, service: &str, project: &mut Project) -> Result<(), ComposeError> {
    obstacles::discard_unused(&mut fields);
    fields.ignore(IGNORED, service, &mut project.ignored);
    fields.finish()
}

/// Whether a service is enabled: it has no profiles, or one that `COMPOSE_PROFILES` names.
pub(super) fn is_enabled(fields: &mut Fields, project: &Project) -> Result<bool, ComposeError> {
    let chosen = project.variables.get("COMPOSE_PROFILES").map_or("", String::as_str);
    let profiles = fields.items("profiles")?;
    let is_named =
        |profile: &Field| chosen.split(',').any(|it| it == "*" || profile.text().is_ok_and(|own| own == it.trim()));
    Ok(profiles.is_empty() || profiles.iter().any(is_named))
}

/// Reads a service's `environment`, which overrides its `env_file`s. A name without a value anywhere unsets that of a file.
pub(super) fn variables(fields: &mut Fields, project: &mut Project) -> Result<BTreeMap<String, String>, ComposeError> {
    let mut own = BTreeMap::new();
    for (name, value) in fields.map("environment")?.0.into_iter().filter(|(name, _)| !name.is_empty()) {
        let value =
            if value.is_null() { project.variables.get(&name).cloned() } else { Some(value.text()?.to_owned()) };
        own.insert(name, value);
    }
    let set = || own.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?)));
    // Its `env_file`s may refer to its own variables too.
    let inner = set().chain(project.variables.values.clone()).collect();
    let outer = std::mem::replace(&mut project.variables.values, inner);
    let mut all = Vec::new();
    for file in fields.items("env_file")? {
        let mut long = file.long_form("path")?;
        let path = project.path(&long.text("path")?.ok_or_else(|| file.error("needs a `path`"))?);
        let is_required = long.read("required", Field::flag)?.unwrap_or(true);
        let raw =
            long.read("format", |it| if it.text()? == "raw" { Ok(()) } else { Err(it.error("must be `raw`")) })?;
        long.finish()?;
        if path.exists() {
            project.read_variables(&path, raw.is_some(), &mut all)?;
        } else if is_required {
            return Err(file
                .error(format!("names {}, which does not exist; make it, or say `required: false`", path.display())));
        }
    }
    project.variables.values = outer;
    let erased = all.iter().filter(|(name, _)| own.get(name) == Some(&None));
    project.variables.surprises.extend(
        erased.map(|(name, _)| format!("{name} without a value in `environment` hides that of the `env_file`")),
    );
    Ok(all.into_iter().filter(|(name, _)| !own.contains_key(name)).chain(set()).collect())
}

/// Reads a service's dependencies, as (service name, condition, whether it must exist, field for errors).
pub(super) fn dependencies(fields: &mut Fields) -> Result<Vec<(String, Condition, bool, Field)>, ComposeError> {
    let mut needs = Vec::new();
    for link in fields.items("links")? {
        needs.push((link.text()?.split(':').next().unwrap_or_default().to_owned(), Condition::Started, true, link));
    }
    for (name, field) in fields.map("depends_on")?.0 {
        let mut long = field.fields()?;
        let condition = long.read("condition", |condition| match condition.text()? {
            "service_started" => Ok(Condition::Started),
            "service_healthy" => Ok(Condition::Healthy),
            "service_completed_successfully" => Ok(Condition::Completed),
            _ => Err(condition.error("must be service_started, service_healthy or service_completed_successfully")),
        })?;
        let is_required = long.read("required", Field::flag)?.unwrap_or(true);
        // `restart` concerns only restarts by Compose's own commands.
        long.take("restart");
        long.finish()?;
        needs.push((name, condition.unwrap_or(Condition::Started), is_required, field));
    }
    Ok(needs)
}
