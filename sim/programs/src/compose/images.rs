//! Stand-ins: installed servers that automatically replace the images `postgres`, `redis` and `valkey`.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

/// The folder on a host's disk that holds the scripts which imitate an image's commands.
const SCRIPTS: &str = "/usr/local/lib/dacapo";

/// The name that the images give their entrypoint, so that a service's command may refer to it.
const ENTRYPOINT: &str = "docker-entrypoint.sh";

/// An installed server that replaces an image, with that image's settings.
#[derive(Debug, Clone)]
pub(super) struct StandIn {
    /// The installed server.
    pub(super) server: PathBuf,
    pub(super) entrypoint: Vec<String>,
    /// The command, if the service has none.
    pub(super) command: Vec<String>,
    /// The scripts on its disk, as (path, text). `folders` holds the folders that come first in its `PATH`.
    pub(super) scripts: Vec<(PathBuf, String)>,
    pub(super) folders: Vec<PathBuf>,
    pub(super) variables: &'static [(&'static str, &'static str)],
    /// The folder of its data.
    pub(super) volume: &'static str,
    pub(super) stop_signal: &'static str,
    is_postgres: bool,
}

/// Splits an image reference into its name without the registry, and its tag.
fn name_and_tag(image: &str) -> (&str, &str) {
    let image = image.split('@').next().unwrap_or(image);
    let (name, tag) = image.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).unwrap_or((image, ""));
    let is_registry = |first: &str| first.contains(['.', ':']) || first == "localhost";
    let name = name.split_once('/').filter(|(first, _)| is_registry(first)).map_or(name, |(_, rest)| rest);
    let is_official = name.contains("library/") || name.ends_with("valkey/valkey") || !name.contains('/');
    (if is_official { name.rsplit('/').next().unwrap_or(name) } else { name }, tag)
}

/// The version that a text begins with: `16.2` of `16.2-alpine`.
fn version(text: &str) -> &str {
    text.split(|c: char| !c.is_ascii_digit() && c != '.').next().unwrap_or_default()
}

/// Whether the wanted PostgreSQL checks passwords with MD5 by default, and the installed one with SCRAM.
fn replaces_md5(wanted: &str, installed: &str) -> bool {
    const FIRST_WITH_SCRAM: u32 = 14;
    let uses_scram = |version: &str| Some(version.split('.').next()?.parse::<u32>().ok()? >= FIRST_WITH_SCRAM);
    uses_scram(wanted) == Some(false) && uses_scram(installed) == Some(true)
}

/// Returns the file of a command in the first of `folders` that has it.
pub(super) fn find(command: &str, folders: &[PathBuf]) -> Option<PathBuf> {
    folders.iter().map(|folder| folder.join(command)).find(|file| file.is_file())
}

impl StandIn {
    /// Returns the stand-in for an image, or `None` if none is known. The error names the program that is not installed.
    pub(super) fn of(image: &str, path: &[PathBuf]) -> Option<Result<Self, &'static str>> {
        Some(match name_and_tag(image) {
            ("postgres", tag) => Self::postgres(version(tag), path).ok_or("PostgreSQL"),
            ("redis", _) => Self::redis("redis", ["redis", "valkey"], path).ok_or("redis-server"),
            ("valkey", _) => Self::redis("valkey", ["valkey", "redis"], path).ok_or("valkey-server"),
            _ => return None,
        })
    }

    /// Debian has a folder for each version, outside `PATH`. Prefers the image's version, then one in `PATH`, then the newest.
    fn postgres(wanted: &str, path: &[PathBuf]) -> Option<Self> {
        let bin_folder = |major: &str| Path::new("/usr/lib/postgresql").join(major).join("bin");
        let folders = [bin_folder(wanted.split('.').next()?)].into_iter().chain(path.iter().cloned());
        // The range covers every major version that may be installed, the newest first.
        let folders: Vec<PathBuf> = folders.chain((10..40).rev().map(|major| bin_folder(&major.to_string()))).collect();
        let folder = find("initdb", &folders)?.canonicalize().ok()?.parent()?.to_owned();
        Some(Self {
            server: folder.join("postgres"),
            entrypoint: vec![ENTRYPOINT.to_owned()],
            command: vec!["postgres".to_owned()],
            scripts: vec![(Path::new(SCRIPTS).join(ENTRYPOINT), include_str!("postgres.sh").to_owned())],
            folders: vec![SCRIPTS.into(), folder],
            variables: &[("PGDATA", "/var/lib/postgresql/data"), ("LANG", "C.UTF-8")],
            volume: "/var/lib/postgresql/data",
            stop_signal: "INT",
            is_postgres: true,
        })
    }

    /// `kinds` lists the programs that can serve, the best first.
    fn redis(name: &str, kinds: [&str; 2], path: &[PathBuf]) -> Option<Self> {
        let (kind, server) = kinds.into_iter().find_map(|kind| Some((kind, find(&format!("{kind}-server"), path)?)))?;
        let quoted = |file: &Path| shlex::try_quote(&file.to_string_lossy()).ok().map(String::from);
        let (own, cli) = (quoted(&server)?, quoted(&server.with_file_name(format!("{kind}-cli")))?);
        // The images are built without protected mode.
        let commands = [
            ("server", format!("exec {own} \"$@\" --protected-mode no")),
            ("sentinel", format!("exec {own} \"$@\" --sentinel --protected-mode no")),
            ("cli", format!("exec {cli} \"$@\"")),
        ];
        let commands = kinds
            .iter()
            .flat_map(|kind| commands.iter().map(move |(role, text)| (format!("{kind}-{role}"), text.clone())));
        let entrypoint = format!("case ${{1:-}} in -* | *.conf) set -- {name}-server \"$@\" ;; esac\nexec \"$@\"");
        let scripts = commands.chain([(ENTRYPOINT.to_owned(), entrypoint)]);
        Some(Self {
            server,
            entrypoint: vec![ENTRYPOINT.to_owned()],
            command: vec![format!("{name}-server")],
            scripts: scripts
                .map(|(name, text)| (Path::new(SCRIPTS).join(name), format!("#!/bin/sh\n{text}\n")))
                .collect(),
            folders: vec![SCRIPTS.into()],
            variables: &[],
            volume: "/data",
            stop_signal: "TERM",
            is_postgres: false,
        })
    }

    /// Its working directory.
    pub(super) fn directory(&self) -> &'static str {
        if self.is_postgres { "/" } else { self.volume }
    }

    /// Returns the preparation step for a command, so that the image's first-start initialisation is done once for all runs.
    pub(super) fn init_step(&self, words: &[String]) -> Option<Vec<String>> {
        let [entrypoint, first, ..] = words else { return None };
        let starts_server =
            self.is_postgres && entrypoint == ENTRYPOINT && (first == "postgres" || first.starts_with('-'));
        starts_server.then(|| vec![ENTRYPOINT.to_owned(), "only-initialize".to_owned()])
    }

    /// Returns a note if the installed program or its version differs from the image's.
    pub(super) fn difference(&self, image: &str) -> Option<String> {
        let output = String::from_utf8(Command::new(&self.server).arg("--version").output().ok()?.stdout).ok()?;
        let installed = output.split([' ', '=']).map(version).find(|word| word.contains('.'))?;
        let ((name, tag), program) = (name_and_tag(image), self.server.file_name()?.to_str()?);
        let wanted = version(tag);
        let is_same = program.starts_with(name)
            && !wanted.is_empty()
            && format!("{installed}.").starts_with(&format!("{wanted}."));
        let logins = if self.is_postgres && replaces_md5(wanted, installed) {
            ". It uses SCRAM in place of MD5; if an old driver cannot log in, set POSTGRES_HOST_AUTH_METHOD=trust"
        } else {
            ""
        };
        (!is_same).then(|| format!("the installed {program} {installed} runs in place of the image {image}{logins}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logins_differ_only_between_an_old_image_and_a_new_server() {
        assert!(replaces_md5("11.1", "15.18") && replaces_md5("9", "14.0"));
        for (wanted, installed) in [("14", "15.18"), ("11.1", "13.4"), ("16", "13.4"), ("", "15.18")] {
            assert!(!replaces_md5(wanted, installed), "{wanted} and {installed}");
        }
    }

    #[test]
    fn an_image_is_known_under_each_of_its_names_and_under_no_other() {
        for image in [
            "postgres:16.2-alpine",
            "docker.io/postgres:16.2",
            "docker.io/library/postgres:16.2-alpine@sha256:0a",
            "host:5000/library/postgres:16.2",
        ] {
            assert_eq!((name_and_tag(image).0, version(name_and_tag(image).1)), ("postgres", "16.2"));
        }
        assert_eq!(name_and_tag("valkey/valkey"), ("valkey", ""));
        assert!(
            ["bitnami/redis:7", "host:5000/shop/redis", "nats"].iter().all(|image| StandIn::of(image, &[]).is_none())
        );
    }
}
