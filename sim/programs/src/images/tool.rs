//! Drives the user's docker, podman or buildah. The tool pulls, builds and saves images, but never runs a service.
//!
//! * A tool is identified by its `version` output, since podman is often installed as `docker`.
//! * The id of a build never comes from a tag that an earlier build may have left.
//! * Docker is never given a path in the cache, which its snap package cannot open. It reads and writes through pipes.

use std::{
    collections::VecDeque,
    fs::{self, File},
    hash::{BuildHasher as _, RandomState},
    io::{self, BufRead as _, BufReader, IsTerminal as _, Read, Write as _},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    thread,
};

use dacapo_core::{digest::digest_of, readable::readable};

use super::{announce, binds::Binds, name};

/// The environment variable that names the tool to use, or `none`.
pub(crate) const VARIABLE: &str = "DACAPO_CONTAINER_TOOL";

const COMMANDS: [&str; 4] = ["docker", "podman", "buildah", "podman-remote"];

/// If a tool fails, at most this many of its last lines are shown.
const LINES_MAX: usize = 20;

/// The arguments for building an image.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Build {
    /// A folder, or the address of a repository.
    pub(crate) context: String,
    /// The text of the Dockerfile, if it is given inline.
    pub(crate) inline: Option<String>,
    /// Such as `--target=test`. All three tools accept the same options.
    pub(crate) options: Vec<String>,
    /// The values of secrets, which may come from `.env`.
    pub(crate) variables: Vec<(String, String)>,
    /// Whether base images are pulled even if the tool has them.
    pub(crate) pulls: bool,
    pub(crate) binds: Binds,
    pub(crate) bases: Vec<Base>,
}

/// The image of another service that a build uses. It is built first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Base {
    /// What the Dockerfile calls it.
    pub(crate) name: String,
    /// Whether `name` is a key of `additional_contexts`, and not the name of an image.
    pub(crate) is_context: bool,
    pub(crate) build: Build,
}

impl Build {
    /// The tag under which the tool keeps this build's latest result. It differs from the user's tags and another checkout's.
    fn tag(&self) -> String {
        let own = digest_of(0, &(&self.context, &self.inline, &self.options));
        let whole = self.bases.iter().fold(own, |digest, base| digest_of(digest, &(&base.name, base.build.tag())));
        format!("localhost/dacapo-build:{whole:016x}")
    }

    /// Returns the ignore file that is named after the Dockerfile. A copy of the Dockerfile would not find it.
    fn own_ignore_file(&self) -> Option<PathBuf> {
        let named = self.options.iter().find_map(|option| option.strip_prefix("--file="));
        let dockerfile = Path::new(&self.context).join(named.unwrap_or("Dockerfile"));
        let files = ["containerignore", "dockerignore"].map(|end| format!("{}.{end}", dockerfile.display()));
        files.into_iter().map(PathBuf::from).find(|file| file.is_file())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Docker,
    Podman,
    Buildah,
}

impl Kind {
    /// Detects the tool from the client section of its `version` output. Docker's client may have podman as its server.
    fn detect(version: &str, file: &Path) -> Self {
        let client = version.split("\nServer").next().unwrap_or_default().trim_start();
        if client.contains("Image Spec:") {
            Self::Buildah
        } else if client.contains("Podman Engine") || client.starts_with("Version:") || file.ends_with("podman") {
            Self::Podman
        } else {
            Self::Docker
        }
    }
}

/// What goes through a command's standard input or output, besides its messages.
#[derive(Clone, Copy)]
enum Redirect<'a> {
    Nothing,
    Input(&'a str),
    Output(&'a Path),
}

#[derive(Debug)]
pub(super) struct Tool {
    kind: Kind,
    file: PathBuf,
}

impl Tool {
    /// Returns the first tool that is installed and works. The error says why there is none.
    pub(super) fn find(chosen: Option<&str>, path: &str) -> Result<Self, String> {
        let (commands, mut reason) = match chosen {
            None => (COMMANDS.to_vec(), "no docker, podman or buildah is in PATH".to_owned()),
            Some("none") => return Err(format!("{VARIABLE} is none")),
            Some(command) => (vec![command], format!("{VARIABLE} is {}, which is not in PATH", readable(command))),
        };
        for command in commands {
            let mut files = std::env::split_paths(path).map(|folder| folder.join(command));
            let Some(file) = files.find(|file| file.is_absolute() && file.is_file()) else { continue };
            // Docker's client fails at this if no engine runs.
            match query(&file, &["version"]) {
                Ok(version) => return Ok(Self { kind: Kind::detect(&version, &file), file }),
                Err(error) => reason = format!("{command} does not work ({error})"),
            }
        }
        Err(reason)
    }

    pub(super) fn name(&self) -> &'static str {
        match self.kind {
            Kind::Docker => "docker",
            Kind::Podman => "podman",
            Kind::Buildah => "buildah",
        }
    }

    /// Returns the id of a local image, followed by the digests by which it can be pulled.
    pub(super) fn references(&self, image: &str) -> Option<Vec<String>> {
        let words = if self.kind == Kind::Buildah {
            ["inspect", "--type=image", "--format={{.FromImageID}}", image]
        } else {
            ["image", "inspect", "--format={{.Id}}{{range .RepoDigests}} {{.}}{{end}}", image]
        };
        let output = query(&self.file, &words).ok()?;
        let is_useful = |it: &&str| name::is_immutable(it) && !it.starts_with("localhost/");
        let references: Vec<_> = output.split_whitespace().filter(is_useful).map(str::to_owned).collect();
        (!references.is_empty()).then_some(references)
    }

    pub(super) fn pull(&self, image: &str) -> Result<(), String> {
        announce(&format!("pulling {image} with {}", self.name()));
        let mut command = self.command("pull");
        if self.kind == Kind::Buildah {
            // By default, buildah does not pull an image that it already has.
            command.arg("--policy=always");
        }
        command.arg(name::qualified(image));
        self.run(command, Redirect::Nothing)
    }

    pub(super) fn tag(&self, id: &str, name: &str) -> Result<(), String> {
        query(&self.file, &["tag", id, name])
            .map(drop)
            .map_err(|error| format!("`{} tag` has failed: {error}", self.name()))
    }

    /// Builds an image whose bases were built, and returns its id.
    pub(super) fn build(&self, build: &Build, scratch: &Path) -> Result<String, String> {
        // If the tool refuses one of the `optional` options, the build is repeated without them.
        let (mut needed, mut optional) = (build.options.clone(), Vec::new());
        for base in &build.bases {
            // An image's name is also set as a tag, but a campaign in another checkout may move that tag.
            let options = if base.is_context { &mut needed } else { &mut optional };
            options.push(format!("--build-context={}=docker-image://{}", base.name, base.build.tag()));
        }
        if self.kind == Kind::Docker {
            // Otherwise, a builder that runs in a container does not pass its result to the engine.
            optional.push("--load".to_owned());
        }
        // The cache of podman and buildah misses changes in bind mounts, so they get a Dockerfile with digests of those files.
        let marked = if self.kind == Kind::Docker { None } else { build.binds.with_digests(build.context.as_ref()) };
        if marked.is_some() {
            needed.retain(|option| !option.starts_with("--file="));
            optional.extend(build.own_ignore_file().map(|file| format!("--ignorefile={}", file.display())));
        }
        let attempt = |options: &[String]| {
            let mut command = self.command("build");
            command.args(["--tag", &build.tag()]).args(options).envs(build.variables.iter().cloned());
            match self.kind {
                Kind::Docker => self.build_with_docker(command, build),
                Kind::Podman | Kind::Buildah => self.build_with_buildah(command, build, marked.as_deref(), scratch),
            }
        };
        let id = match attempt(&[needed.as_slice(), &optional].concat()) {
            // Docker without buildx rejects `--build-context` and `--load`, and needs neither.
            Err(error) if optional.iter().any(|option| is_refused(option, &error)) => attempt(&needed),
            result => result,
        };
        id?.ok_or_else(|| format!("`{} build` has left no image; use a builder that can load its result", self.name()))
    }

    pub(super) fn save(&self, id: &str, file: &Path) -> Result<(), String> {
        let mut command = self.command(if self.kind == Kind::Buildah { "push" } else { "save" });
        match self.kind {
            Kind::Docker => command.arg(id),
            Kind::Podman => command.arg("--output").arg(file).args(["--quiet", id]),
            Kind::Buildah => command.args(["--quiet", id, &format!("docker-archive:{}", file.display())]),
        };
        self.run(command, if self.kind == Kind::Docker { Redirect::Output(file) } else { Redirect::Nothing })
    }

    /// With containerd's store, `--iidfile` may hold an id that the engine does not know. So the result briefly gets a second,
    /// unique tag, by which its id is looked up.
    fn build_with_docker(&self, mut command: Command, build: &Build) -> Result<Option<String>, String> {
        let unique = format!("{}-{:016x}", build.tag(), RandomState::new().hash_one(std::process::id()));
        command.args(["--tag", &unique]).args(build.pulls.then_some("--pull"));
        // An attestation has the time of the build, and would give an unchanged image a new id.
        command.env("BUILDX_NO_DEFAULT_ATTESTATIONS", "1");
        if !build.bases.is_empty() {
            // Only the engine's own builder sees the engine's images. It has the name of the context.
            let context = query(&self.file, &["context", "show"]).unwrap_or_else(|_| "default".to_owned());
            command.env("BUILDX_BUILDER", context.trim());
        }
        command.args(build.inline.as_ref().map(|_| "--file=-")).arg(&build.context);
        self.run(command, build.inline.as_deref().map_or(Redirect::Nothing, Redirect::Input))?;
        let id = self.references(&unique).and_then(|references| references.into_iter().next());
        // If a concurrent build has taken the other tag, removing the unique one would delete the image.
        if self.references(&build.tag()).is_some_and(|latest| latest.first() == id.as_ref()) {
            let _ = query(&self.file, &["rmi", &unique]);
        }
        Ok(id)
    }

    /// Podman builds with the code of buildah.
    fn build_with_buildah(
        &self,
        mut command: Command,
        build: &Build,
        marked: Option<&str>,
        scratch: &Path,
    ) -> Result<Option<String>, String> {
        let (id_file, dockerfile) = (scratch.join("id"), scratch.join("Dockerfile"));
        // The format of OCI has no health checks, and buildah caches no steps by default.
        command.args(["--format=docker", "--layers", "--iidfile"]).arg(&id_file);
        if let Some(text) = marked.or(build.inline.as_deref()) {
            fs::write(&dockerfile, text).map_err(|error| format!("cannot write {}: {error}", dockerfile.display()))?;
            command.arg("--file").arg(dockerfile);
        }
        command.args(build.pulls.then_some("--pull-always")).arg(&build.context);
        self.run(command, Redirect::Nothing)?;
        let written = fs::read_to_string(id_file).unwrap_or_default();
        let id = written.trim().trim_start_matches("sha256:");
        Ok(name::is_immutable(id).then(|| id.to_owned()))
    }

    fn command(&self, verb: &str) -> Command {
        let mut command = Command::new(&self.file);
        command.arg(verb);
        command
    }

    /// Runs a command that may take minutes. The error includes its last lines of output.
    fn run(&self, command: Command, redirect: Redirect<'_>) -> Result<(), String> {
        let called = format!("`{} {}`", self.name(), command.get_args().next().unwrap_or_default().display());
        match run(command, redirect) {
            Ok(None) => Ok(()),
            Ok(Some(lines)) => Err(format!("{called} has failed{lines}")),
            Err(error) => Err(format!("cannot run {called}: {error}")),
        }
    }
}

/// Whether the output says that the tool does not know this option. A build step would not print such a line.
fn is_refused(option: &str, output: &str) -> bool {
    let refusal = format!("unknown flag: {}", option.split('=').next().unwrap_or(option));
    output.lines().any(|line| line.trim_start_matches([' ', '|']).trim_start_matches("Error: ") == refusal)
}

/// Runs a quick command. Returns its output, or the first line of its error.
fn query(file: &Path, words: &[&str]) -> Result<String, String> {
    let output = Command::new(file).args(words).stdin(Stdio::null()).output().map_err(|error| error.to_string())?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    Err(readable(String::from_utf8_lossy(&output.stderr).trim().lines().next().unwrap_or_default()).to_string())
}

/// Runs a command. If it fails, returns its last lines of output.
fn run(mut command: Command, redirect: Redirect<'_>) -> io::Result<Option<String>> {
    let (messages, writer) = io::pipe()?;
    command.stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer);
    let mut child = match redirect {
        Redirect::Nothing => command.spawn()?,
        Redirect::Input(_) => command.stdin(Stdio::piped()).spawn()?,
        Redirect::Output(_) => command.stdout(Stdio::piped()).spawn()?,
    };
    // The command holds the writing end of the pipe, which must close for the reader to finish.
    drop(command);
    thread::scope(|scope| {
        let lines = scope.spawn(|| last_lines(messages));
        let mut saved = Ok(0);
        if let (Redirect::Input(text), Some(mut input)) = (redirect, child.stdin.take()) {
            // If the tool exits early, its own output gives the reason.
            let _ = input.write_all(text.as_bytes());
        }
        if let (Redirect::Output(path), Some(mut output)) = (redirect, child.stdout.take()) {
            saved = File::create(path).and_then(|mut file| io::copy(&mut output, &mut file));
            saved = saved.map_err(|error| io::Error::other(format!("cannot write {}: {error}", path.display())));
        }
        let status = child.wait()?;
        saved?;
        Ok(lines.join().ok().filter(|_| !status.success()))
    })
}

/// Returns the last lines, each preceded by a line break. On a terminal, all lines are also printed as they arrive.
fn last_lines(messages: impl Read) -> String {
    let mut last = VecDeque::new();
    for line in BufReader::new(messages).split(b'\n').map_while(Result::ok) {
        let line = format!("  | {}", readable(String::from_utf8_lossy(&line).trim_end()));
        if io::stderr().is_terminal() {
            announce(&line);
        }
        last.truncate(LINES_MAX - 1);
        last.push_front(format!("\n{line}"));
    }
    last.into_iter().rev().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tool_is_known_by_its_client_and_not_by_its_name() {
        for (version, kind) in [
            ("Client:       Podman Engine\nVersion:      4.3.1\n", Kind::Podman),
            ("Version:      3.4.4\nAPI Version:  3.4.4\n", Kind::Podman),
            ("Version:         1.28.2\nImage Spec:      1.0.2\n", Kind::Buildah),
            ("Client:\n Version: 27.0.1\n\nServer: linux/amd64\n Podman Engine:\n", Kind::Docker),
        ] {
            assert_eq!(Kind::detect(version, "/usr/bin/docker".as_ref()), kind, "{version}");
        }
    }
}
