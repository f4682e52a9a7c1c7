//! Turns a service into a program that is installed on this machine, instead of running its image.

use std::{fs, path::PathBuf};

use super::{
    ComposeError, Project,
    image_settings::ImageSettings,
    images::{StandIn, find},
    service::Service,
};
use crate::{
    program::{Program, ProgramSpec},
    system::CodeSpec,
};

/// The user id for a user name that only an image knows.
const SPARE_UID: u32 = 1_000;

pub(super) fn program(service: &Service, project: &mut Project) -> Result<Program, ComposeError> {
    let stand_in = stand_in(service, project);
    let words = command_line(service, stand_in.as_ref())?;
    let settings = ImageSettings::of(service, &[words.clone(), service.ours.steps.concat()].concat(), project)?;
    let default = || stand_in.as_ref().map_or_else(|| project.folder.clone(), |it| it.directory().into());
    let directory = settings.directory.or(service.directory.clone()).unwrap_or_else(default);
    let own_path = service.variables.get("PATH").into_iter().flat_map(std::env::split_paths);
    let folders: Vec<PathBuf> =
        stand_in.iter().flat_map(|it| it.folders.clone()).chain(own_path).chain(project.search.clone()).collect();
    let steps: Vec<Vec<String>> =
        stand_in.iter().filter_map(|it| it.init_step(&words)).chain(service.ours.steps.clone()).collect();
    for command in steps.iter().chain([&words]) {
        check_installed(command, service, stand_in.as_ref(), &folders)?;
        // The project's files that a command names are inputs of a run.
        project.files.extend(
            command
                .iter()
                .map(|word| directory.join(word))
                .filter(|file| file.is_file() && file.starts_with(&project.folder)),
        );
    }
    let (code, steps) = (CodeSpec::Command(words), steps.into_iter().map(CodeSpec::Command).collect());
    let mut program = Program { spec: ProgramSpec { code, steps, ..service.spec.clone() } }.directory(directory);
    program.spec.user = service.user.as_deref().and_then(|name| user_ids(name, service, stand_in.is_some(), project));
    let mut variables = settings.variables;
    variables.extend(service.variables.clone());
    variables.insert("PATH".to_owned(), folders.iter().map(|it| it.to_string_lossy()).collect::<Vec<_>>().join(":"));
    if let Some(stand_in) = &stand_in {
        program = stand_in.scripts.iter().fold(program, |it, (path, text)| it.file(path, text.as_str()));
        program = program.stop_signal(stand_in.stop_signal);
        program.spec.volumes.push(stand_in.volume.into());
        for (name, value) in stand_in.variables {
            variables.entry((*name).to_owned()).or_insert((*value).to_owned());
        }
    }
    // Interpreters find a user's packages through `HOME`.
    variables
        .entry("HOME".to_owned())
        .or_insert_with(|| project.variables.values.get("HOME").cloned().unwrap_or("/".to_owned()));
    program = variables.into_iter().fold(program, |it, (name, value)| it.variable(&name, value));
    if let Some(signal) = &service.stop_signal {
        program =
            program.try_stop_signal(signal.text()?).map_err(|why| signal.error(format!("cannot be used: {why}")))?;
    }
    Ok(program)
}

/// Returns the stand-in for the service's image, unless its `x-dacapo` names a command or an entrypoint.
fn stand_in(service: &Service, project: &mut Project) -> Option<StandIn> {
    let has_own = service.ours.command.is_some() || service.ours.entrypoint.is_some();
    let image = service.image.as_deref().filter(|_| service.context.is_none() && !has_own)?;
    let stand_in = StandIn::of(image, &project.search)?.ok()?;
    project.stand_ins.insert(image.to_owned(), stand_in.clone());
    Some(stand_in)
}

/// Suggests the line under the service's `x-dacapo` with which it would run without its image.
pub(super) fn suggest_line(service: &Service) -> String {
    let own = [&service.entrypoint, &service.command].into_iter().flatten().flatten().map(String::as_str);
    match shlex::try_join(own).unwrap_or_default() {
        own if own.is_empty() => "command: PROGRAM ARGUMENT…".to_owned(),
        own if own.starts_with('-') => "entrypoint: PROGRAM".to_owned(),
        own if own.contains(['\'', '"', '#', '\n']) || own.contains(": ") => {
            format!("command: {}", serde_json::Value::from(own.replace('$', "$$")))
        }
        own => format!("command: {}", own.replace('$', "$$")),
    }
}

/// Returns the whole command. As in a container, an overridden entrypoint does not get the image's command.
fn command_line(service: &Service, stand_in: Option<&StandIn>) -> Result<Vec<String>, ComposeError> {
    let Service { entrypoint, command, ours, .. } = service;
    let stand_in = stand_in.filter(|_| entrypoint.as_ref().is_none_or(Vec::is_empty));
    // The entrypoint and the command. Those under `x-dacapo` (`ours`) come first, then the service's, then the stand-in's.
    let parts = match (&ours.entrypoint, &ours.command, stand_in) {
        (entrypoint, Some(command), _) => [entrypoint.as_ref(), Some(command)],
        (Some(entrypoint), None, _) => [Some(entrypoint), command.as_ref()],
        (None, None, Some(image)) => [
            entrypoint.as_ref().or(Some(&image.entrypoint)),
            command.as_ref().filter(|it| !it.is_empty()).or(Some(&image.command)),
        ],
        (None, None, None) => [entrypoint.as_ref(), command.as_ref()],
    };
    let words: Vec<String> =
        parts.into_iter().flatten().flatten().skip_while(|word| word.is_empty()).cloned().collect();
    if words.is_empty() {
        Err(service.field.error("has no command; add `command: PROGRAM ARGUMENT…`"))
    } else {
        Ok(words)
    }
}

/// Fails early if a command is not installed. One with a slash is accepted, since it may be on the host's own disk.
fn check_installed(
    command: &[String],
    service: &Service,
    stand_in: Option<&StandIn>,
    folders: &[PathBuf],
) -> Result<(), ComposeError> {
    let first = command.iter().find(|word| !word.contains('=')).map_or("", String::as_str);
    let is_script = stand_in.iter().flat_map(|it| &it.scripts).any(|(path, _)| path.ends_with(first));
    let is_mounted = folders.iter().any(|folder| service.has_mounted(&folder.join(first)));
    if !first.is_empty() && (first.contains('/') || is_script || is_mounted || find(first, folders).is_some()) {
        return Ok(());
    }
    Err(service
        .field
        .error(format!("runs {first:?}, which is not in PATH; install it, or name its file, such as ./{first}")))
}

/// Resolves `user` or `user:group` to a user id and a group id. Returns `None` if the default user should be used.
fn user_ids(name: &str, service: &Service, is_stand_in: bool, project: &mut Project) -> Option<[u32; 2]> {
    let (user, group) = name.split_once(':').map_or((name, None), |(user, group)| (user, Some(group)));
    // The fields of the line that has this name or this number. Lines begin `NAME:PASSWORD:ID:`, then for a user `GROUP_ID`.
    let look_up = |file: &str, wanted: &str| -> Option<Vec<String>> {
        let text = fs::read_to_string(file).ok()?;
        let mut lines = text.lines().map(|line| line.split(':').map(str::to_owned).collect::<Vec<_>>());
        lines.find(|fields| fields.len() > 3 && (fields[0] == wanted || fields[2] == wanted))
    };
    let known = look_up("/etc/passwd", user);
    // PostgreSQL needs a user that has a name here.
    if is_stand_in && known.is_none() {
        return None;
    }
    let [number, own_group] = [2, 3].map(|column| known.as_ref().and_then(|fields| fields[column].parse().ok()));
    let number = number.or(user.parse().ok()).unwrap_or_else(|| {
        project.notes.push(format!("this machine has no user {user}, so {} runs as number {SPARE_UID}", service.name));
        SPARE_UID
    });
    let group = group.and_then(|group| group.parse().ok().or_else(|| look_up("/etc/group", group)?[2].parse().ok()));
    Some([number, group.or(own_group).unwrap_or(number)])
}
