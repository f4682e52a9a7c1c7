//! Finds what cannot be simulated, such as Docker's socket and devices. Reports it all at once, with a file that leaves it out.

use std::path::{Path, PathBuf};

use serde_json::Value;

use super::{
    ComposeError, Project,
    fields::{Field, Fields},
    images::StandIn,
    keys, names,
};

const OVERRIDE_FILE: &str = "left-out.yaml";

/// The keys that cannot be simulated, each with what it asks for.
const KEYS: [(&str, &str); 8] = [
    ("devices", "devices"),
    ("gpus", "a graphics card"),
    ("models", "Docker's model runner"),
    ("post_start", "a hook"),
    ("pre_start", "a hook"),
    ("pre_stop", "a hook"),
    ("provider", "a plug-in of Compose"),
    ("use_api_socket", "Docker's socket"),
];

/// Folders that expose the running machine.
const MACHINE_FOLDERS: [&str; 9] = [
    "/dev",
    "/proc",
    "/sys",
    "/lib/modules",
    "/run/dbus",
    "/run/udev",
    "/var/run/dbus",
    "/var/lib/docker",
    "/tmp/.X11-unix",
];

/// Parts of the names of images that are useless without the container engine or the real machine.
#[rustfmt::skip]
const WATCHERS: [&str; 14] = [
    "acme-companion", "autoheal", "cadvisor", "diun", "docker-gen", "dozzle", "logspout", "nginx-proxy", "node-exporter", "ofelia",
    "portainer", "socket-proxy", "traefik", "watchtower",
];

#[derive(Default)]
struct Obstacles {
    sentences: Vec<String>,
    /// The lines of the suggested override file.
    lines: Vec<String>,
    /// If false, a note is enough: an installed program gets a copy of a folder, or an empty one if it does not exist.
    is_fatal: bool,
}

/// Checks all services that run.
pub(super) fn check(services: &Fields, files: &[PathBuf], project: &mut Project) -> Result<(), ComposeError> {
    let mut found = Obstacles::default();
    for (name, field) in &services.0 {
        found.inspect(name, field, services, project)?;
    }
    if !found.is_fatal {
        project.notes.extend(found.sentences.iter().map(|it| format!("{it}, which no simulation has")));
        return Ok(());
    }
    let own = files.iter().map(|file| file.to_string_lossy()).chain([OVERRIDE_FILE.into()]);
    let flags: Vec<String> =
        own.map(|file| format!("--compose {}", shlex::try_quote(&file).unwrap_or_default())).collect();
    Err(ComposeError(format!(
        "some services ask for what no simulation has:\n  {}\nThis second file leaves all of it out. Save it as \
         {OVERRIDE_FILE}, and run with `{}`:\n\n  services:\n    {}\n\nIf a service is of \
         no use without it, give that `x-dacapo: {{ skip: true }}`.",
        found.sentences.join("\n  "),
        flags.join(" "),
        found.lines.join("\n    ")
    )))
}

impl Obstacles {
    fn inspect(&mut self, name: &str, field: &Field, all: &Fields, project: &Project) -> Result<(), ComposeError> {
        let mut fields = field.fields()?;
        let mut ours = fields.map("x-dacapo")?;
        let replicas = fields.map("deploy")?.take("replicas").or(fields.take("scale"));
        let is_left_out =
            ours.read("skip", Field::flag)? == Some(true) || replicas.is_some_and(|it| it.text() == Ok("0"));
        if is_left_out || !keys::is_enabled(&mut fields, project)? {
            return Ok(());
        }
        let (image, is_built) = (fields.text("image")?, fields.take("build").is_some());
        let has_own_command = ours.take("command").or(ours.take("entrypoint")).is_some();
        let can_do_without_image = || image.as_ref().is_none_or(|image| StandIn::of(image, &[]).is_some());
        let is_installed = has_own_command || (!is_built && can_do_without_image());
        // A service that is useless without its obstacles is skipped as a whole.
        let mut is_useless = image.is_some_and(|image| {
            WATCHERS.iter().any(|part| image.rsplit('/').next().is_some_and(|last| last.contains(part)))
        });
        let mut lines = Vec::new();
        let foreign = fields.take("network_mode").filter(|mode| is_foreign(mode, all, project));
        let keys = KEYS.iter().filter_map(|&(key, what)| Some((key, what, fields.take(key).filter(is_used)?)));
        for (key, what, field) in keys.chain(foreign.map(|it| ("network_mode", "a container of another project", it))) {
            self.sentences.push(field.error(format!("asks for {what}")).0);
            self.is_fatal = true;
            is_useless |= key == "provider";
            lines.push(format!("  {key}: !reset null"));
        }
        let (mounts, mut kept) = (fields.items("volumes")?, Vec::new());
        let paths: Vec<_> = mounts.iter().map(mount_paths).collect();
        let before = self.sentences.len();
        for (n, (mount, (source, target))) in mounts.iter().zip(&paths).enumerate() {
            match source.as_ref().map(|source| project.path(source)).and_then(|path| Some((unbindable(&path)?, path))) {
                // A later mount with the same target replaces this one.
                _ if paths[n + 1..].iter().any(|(_, later)| later == target) => {}
                Some((what, path)) => {
                    self.sentences.push(mount.error(format!("binds {}, {what}", path.display())).0);
                    self.is_fatal |= !is_installed || is_special(&path);
                }
                None => kept.push(format!("    - {}", mount.to_written())),
            }
        }
        if self.sentences.len() > before {
            lines.push(format!("  volumes: {}", if kept.is_empty() { "!reset []" } else { "!override" }));
            lines.extend(kept);
        }
        if !lines.is_empty() {
            self.lines.push(format!("{}:", names::of_service(name, field)?));
            self.lines.extend(if is_useless { vec!["  x-dacapo: { skip: true }".to_owned()] } else { lines });
        }
        Ok(())
    }
}

/// Drops those keys of `KEYS` that are present but ask for nothing, such as an empty list.
pub(super) fn discard_unused(fields: &mut Fields) {
    fields.0.retain(|(key, field)| KEYS.iter().all(|(other, _)| key != other) || is_used(field));
}

fn is_used(field: &Field) -> bool {
    !field.is_null() && field.flag() != Ok(false) && field.to_json() != Value::Array(Vec::new())
}

fn is_foreign(mode: &Field, services: &Fields, project: &Project) -> bool {
    let container = mode.text().ok().and_then(|mode| mode.strip_prefix("container:"));
    container.is_some_and(|wanted| names::service_of(wanted, services, project).is_none())
}

/// Returns the source of a mount if it is a bind mount, and its target.
fn mount_paths(mount: &Field) -> (Option<String>, String) {
    let written = mount.to_json();
    let (source, target) = match written.as_str().map(|text| (text, text.split_once(':'))) {
        Some((_, Some((source, rest)))) => {
            (source.starts_with(['.', '/', '~']).then_some(source), rest.split(':').next())
        }
        Some((target, None)) => (None, Some(target)),
        None => (written["source"].as_str().filter(|_| written["type"] == "bind"), written["target"].as_str()),
    };
    (source.map(str::to_owned), target.unwrap_or_default().to_owned())
}

/// Describes a path if it cannot be bound. Well-known names are refused too, so that all machines judge a file alike.
pub(super) fn unbindable(path: &Path) -> Option<&'static str> {
    if ["docker.sock", "podman.sock", "containerd.sock"].iter().any(|name| path.ends_with(name)) {
        return Some("the socket of a container engine");
    }
    if path == Path::new("/dev/null") {
        return None;
    }
    if is_special(path) {
        return Some("a socket or device of this machine");
    }
    let is_whole = ["/", "/run", "/var/run", "/dev/shm"].iter().any(|folder| path == Path::new(folder));
    let is_below = MACHINE_FOLDERS.iter().any(|folder| path.starts_with(folder)) && !path.starts_with("/dev/shm");
    (is_whole || is_below).then_some("a part of the running machine")
}

fn is_special(path: &Path) -> bool {
    path.metadata().is_ok_and(|found| !found.is_file() && !found.is_dir())
}
