//! Reads the settings of one service or client from a compose file, independently of how it will be started.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use dacapo_core::ServiceName;

use super::{
    ComposeError, Project,
    fields::{Field, Fields},
    keys::{self, dependencies, is_enabled, variables},
    mounts::Mount,
    names, networks,
};
use crate::{
    program::ProgramSpec,
    system::{CodeSpec, Condition, Restart},
};

/// The keys that are valid under a service's `x-dacapo`, for error messages.
const KEYS: &str = "command, entrypoint, prepare, first_start, keep_locks, ready, port, spared, without, may_exit, one_at_a_time, skip, stands_in_for, ca_files";

/// The most replicas that a run can give names to.
const REPLICAS_MAX: usize = 100;

/// A service.
#[derive(Debug)]
pub(super) struct Service {
    pub(super) name: ServiceName,
    /// Its definition in the file.
    pub(super) field: Field,
    pub(super) image: Option<String>,
    /// The folder that its image is built from.
    pub(super) context: Option<PathBuf>,
    /// The entrypoint that the file gives its container.
    pub(super) entrypoint: Option<Vec<String>>,
    pub(super) command: Option<Vec<String>>,
    pub(super) variables: BTreeMap<String, String>,
    pub(super) directory: Option<PathBuf>,
    pub(super) user: Option<String>,
    pub(super) replicas: usize,
    pub(super) stop_signal: Option<Field>,
    pub(super) mounts: Vec<Mount>,
    /// Its dependencies, as (service name, condition, whether it must exist, field for errors).
    pub(super) needs: Vec<(String, Condition, bool, Field)>,
    /// The settings that pass to its program unchanged. `code` is still empty.
    pub(super) spec: ProgramSpec,
    /// The settings under its `x-dacapo`.
    pub(super) ours: DacapoKeys,
}

/// The settings under a service's `x-dacapo`.
#[derive(Debug, Default)]
pub(super) struct DacapoKeys {
    pub(super) entrypoint: Option<Vec<String>>,
    pub(super) command: Option<Vec<String>>,
    pub(super) steps: Vec<Vec<String>>,
    /// Whether its first start is part of the preparation, if the file says so.
    pub(super) starts_once: Option<bool>,
    pub(super) keeps_locks: bool,
}

impl Service {
    /// Reads a service. Returns `None` if it is skipped, disabled by its profiles, or has no replicas.
    pub(super) fn read(
        name: &str,
        field: &Field,
        is_client: bool,
        project: &mut Project,
    ) -> Result<Option<Self>, ComposeError> {
        let mut fields = field.fields()?;
        // A client is already defined under `x-dacapo`, so it needs no such key of its own.
        let mut ours = fields.map("x-dacapo")?;
        if let Some(spared) = fields.take("spared").filter(|_| is_client) {
            ours.0.push(("spared".to_owned(), spared));
        }
        if is_client && let Some(kinds) = fields.take("without") {
            ours.0.push(("without".to_owned(), kinds));
        }
        let mut deploy = fields.map("deploy")?;
        let mut replicas = deploy.take("replicas").or(fields.take("scale"));
        if replicas.is_none() && is_client {
            replicas = fields.take("replicas");
        }
        let replicas = replicas.map_or(Ok(1), |replicas| replicas.number(0, REPLICAS_MAX))?;
        if ours.read("skip", Field::flag)? == Some(true) || !is_enabled(&mut fields, project)? || replicas == 0 {
            return Ok(None);
        }
        let restart = restart(fields.take("restart").or(deploy.map("restart_policy")?.take("condition")))?;
        let will_have_replicas = has_several_at_once(&deploy);
        let ignored = ["resources", "labels", "placement", "mode", "endpoint_mode", "update_config", "rollback_config"];
        deploy.ignore(&ignored, name, &mut project.ignored);
        deploy.finish()?;
        let mut spec = ProgramSpec::new(names::of_service(name, field)?, replicas, CodeSpec::Command(Vec::new()));
        spec.will_have_replicas = will_have_replicas;
        (spec.is_client, spec.restart) = (is_client, restart);
        super::health::read(fields.map("healthcheck")?, &mut spec, &mut project.notes)?;
        networks::read(&mut fields, &mut ours, &mut spec, project)?;
        spec.published = fields.take("ports").as_ref().map_or_default(super::test::ports);
        let context = |build: &Field| Ok(project.path(&build.fields()?.text("context")?.unwrap_or_default()));
        let service = Self {
            name: spec.service.clone(),
            field: field.clone(),
            image: fields.text("image")?,
            context: fields.read("build", context)?,
            entrypoint: fields.read("entrypoint", Field::words)?,
            command: fields.read("command", Field::words)?,
            variables: variables(&mut fields, project)?,
            directory: fields.text("working_dir")?.map(|folder| project.path(&folder)),
            user: fields.text("user")?.filter(|user| !user.is_empty()),
            replicas,
            stop_signal: fields.take("stop_signal"),
            mounts: Mount::read_all(&mut fields, project)?,
            needs: dependencies(&mut fields)?,
            ours: DacapoKeys::read(ours, &mut spec)?,
            spec,
        };
        keys::finish(fields, name, project)?;
        Ok(Some(service))
    }

    /// Whether something is mounted at a folder or above it.
    pub(super) fn has_mounted(&self, folder: &Path) -> bool {
        self.mounts.iter().any(|mount| folder.starts_with(&mount.target))
    }
}

impl DacapoKeys {
    fn read(mut fields: Fields, spec: &mut ProgramSpec) -> Result<Self, ComposeError> {
        spec.is_spared = fields.read("spared", Field::flag)?.unwrap_or_default();
        spec.without = fields.fault_kinds("without")?;
        let probe = fields.read("ready", |ready| match ready.text()? {
            "setup" => Ok(None),
            path if path.starts_with('/') => Ok(Some(path.to_owned())),
            _ => Err(ready.error("must be a path such as /health, or `setup`")),
        })?;
        spec.awaits_setup = probe == Some(None);
        spec.probe = probe.flatten();
        spec.port = fields.read("port", |port| port.number(1, u16::MAX.into()))?.map(|port| port as u16);
        spec.may_exit = fields.read("may_exit", Field::flag)?.unwrap_or_default();
        spec.is_one_at_a_time = fields.read("one_at_a_time", Field::flag)?.unwrap_or_default();
        let ours = Self {
            entrypoint: fields.read("entrypoint", Field::words)?,
            command: fields.read("command", Field::words)?,
            starts_once: fields.read("first_start", |when| match when.text()? {
                when @ ("once" | "each_run") => Ok(when == "once"),
                _ => Err(when.error("must be `once` or `each_run`")),
            })?,
            keeps_locks: fields.read("keep_locks", Field::flag)?.unwrap_or_default(),
            steps: fields.items("prepare")?.iter().map(Field::words).collect::<Result<_, _>>()?,
        };
        fields.finish_ours(KEYS)?;
        Ok(ours)
    }
}

/// Whether `deploy` asks for an instance on each node, or starts a new instance before it stops the old one.
fn has_several_at_once(deploy: &Fields) -> bool {
    deploy.0.iter().any(|(key, field)| match key.as_str() {
        "mode" => field.to_json() == "global",
        "update_config" => field.to_json()["order"] == "start-first",
        _ => false,
    })
}

/// Reads the restart policy. Without one, Compose never restarts a service. But such a file says nothing of how the service
/// runs in production, so the default here restarts it unless it exits with 0.
fn restart(field: Option<Field>) -> Result<Restart, ComposeError> {
    let Some(field) = field else { return Ok(Restart::OnFailure) };
    match field.text()?.split(':').next() {
        Some("no" | "none" | "false") => Ok(Restart::Never),
        Some("on-failure" | "") => Ok(Restart::OnFailure),
        Some("always" | "unless-stopped" | "any") => Ok(Restart::Always),
        _ => Err(field.error("must be no, always, on-failure or unless-stopped")),
    }
}
