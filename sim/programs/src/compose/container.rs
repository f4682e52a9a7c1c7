//! Turns a service into a program that has its image as its root. The service's settings override those of the image.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
};

use super::{ComposeError, Project, fields::Field, health, mounts, service::Service};
use crate::{
    images::{Image, Settings, users},
    program::{Program, ProgramSpec},
    root::Root,
    signal,
    system::CodeSpec,
};

/// A wrapper script, as (path, content), that removes PostgreSQL's lock files. A power cut can leave them empty, and
/// PostgreSQL then refuses to start. That would end most campaigns.
const UNLOCK: (&str, &str) = (
    "/.dacapo-unlock",
    "for file in \"$PGDATA/postmaster.pid\" /var/run/postgresql/.s.PGSQL.*.lock; do [ ! -e \"$file\" ] || rm -f \"$file\"; done\nexec \"$@\"\n",
);

pub(super) fn program(service: &Service, image: Arc<Image>, project: &mut Project) -> Result<Program, ComposeError> {
    let settings = &image.settings;
    let mut fields = service.field.fields()?;
    let mut spec = service.spec.clone();
    let added = fields.read("group_add", Field::words)?.unwrap_or_default();
    let user =
        users::find(&image.root, service.user.as_ref().unwrap_or(&settings.user), &added).map_err(|unknown| {
            service
                .field
                .error(format!("needs the {unknown}, which the image {} does not have; use a number", image.pin.name))
        })?;
    let mut variables =
        BTreeMap::from([("PATH".to_owned(), super::SYS_PATH.join(":")), ("HOME".to_owned(), user.home)]);
    variables.extend(
        settings.env.iter().filter_map(|it| it.split_once('=')).map(|(name, value)| (name.into(), value.into())),
    );
    variables.extend(service.variables.clone());
    let mut words = command_line(service, settings)?;
    if starts_postgres(&words, &variables)
        && !service.ours.keeps_locks
        && image.root.has_command("sh", &variables["PATH"])
    {
        spec.files.push((UNLOCK.0.into(), UNLOCK.1.into()));
        words.splice(..0, ["sh", UNLOCK.0].map(str::to_owned));
        project
            .notes
            .push(format!("PostgreSQL's lock files are removed before each start of {} (`keep_locks`)", service.name));
    }
    spec.code = CodeSpec::Command(words);
    spec.variables = variables.into_iter().collect();
    spec.steps = service.ours.steps.iter().cloned().map(CodeSpec::Command).collect();
    (spec.user, spec.groups) = (Some(user.ids), user.groups);
    spec.directory = Some(from_root(&fields.text("working_dir")?.unwrap_or_else(|| settings.working_dir.clone())));
    health::inherit(service, settings, &mut spec);
    let stop_signal = service.stop_signal.as_ref().map_or(Ok(settings.stop_signal.as_str()), Field::text)?;
    if !stop_signal.is_empty() {
        let wrong = |why| service.field.error(format!("needs another `stop_signal`: {why}"));
        spec.stop_signal = signal::number(stop_signal).map_err(wrong)?;
    }
    let holds_output = |folder: &Path| image.root.resolve(&folder.join(".dacapo")).exists();
    if service.context.is_some()
        && from_root(&settings.working_dir).ancestors().chain([Path::new("/app")]).any(holds_output)
    {
        project.notes.push(format!("the image of {} holds Dacapo's output, and so changes with each run; add .dacapo and any report's directory to .dockerignore", service.name));
    }
    let volumes: Vec<PathBuf> = settings.volumes.iter().map(|it| from_root(it)).collect();
    (spec.root, spec.image) = (Some(image.root.clone()), Some(image));
    for key in ["group_add", "pull_policy", "pull_refresh_after"] {
        project.ignored.entry(key.to_owned()).or_default().remove(service.name.as_str());
    }
    project.ignored.retain(|_, services| !services.is_empty());
    spec.runtime = super::runtime::read(service, project)?;
    mounts::set_for_container(service, &volumes, &mut spec, project);
    Ok(Program { spec })
}

/// Returns a program with only those settings of a service that are known without its image.
pub(super) fn outline(service: &Service, project: &mut Project) -> Program {
    let root = Some(Root { folder: PathBuf::new(), index: PathBuf::new() });
    let mut spec = ProgramSpec { root, ..service.spec.clone() };
    mounts::set_for_container(service, &[], &mut spec, project);
    Program { spec }
}

fn from_root(path: &str) -> PathBuf {
    super::normalise(&Path::new("/").join(path))
}

/// Returns the whole command. An overridden entrypoint does not get the image's command, unless it is empty.
fn command_line(service: &Service, settings: &Settings) -> Result<Vec<String>, ComposeError> {
    let own_command = service.command.as_ref().filter(|it| !it.is_empty());
    let takes_image_command = service.entrypoint.as_ref().is_none_or(Vec::is_empty);
    let command = own_command.or(takes_image_command.then_some(&settings.cmd));
    let entrypoint = service.entrypoint.as_ref().unwrap_or(&settings.entrypoint);
    let all = entrypoint.iter().chain(command.into_iter().flatten());
    let words: Vec<String> = all.skip_while(|word| word.is_empty()).cloned().collect();
    if words.is_empty() {
        return Err(service.field.error("has no command, nor has its image; add `command: PROGRAM ARGUMENT…`"));
    }
    Ok(words)
}

/// Whether it is the server of the image `postgres`, or of one that is made from that.
fn starts_postgres(words: &[String], variables: &BTreeMap<String, String>) -> bool {
    let [entrypoint, first, ..] = words else { return false };
    variables.contains_key("PGDATA")
        && entrypoint.ends_with("docker-entrypoint.sh")
        && (first == "postgres" || first.starts_with('-'))
}
