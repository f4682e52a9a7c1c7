//! Works out, from a server's command, variables and small files, which software it runs and which hosts it names.

use std::{collections::BTreeSet, fs, path::Path};

use super::hosts::host_names;
use crate::{
    root::MountSource,
    system::{CodeSpec, HostSpec},
};

/// The variable in which a user lists the peers of a server.
pub(crate) const PEERS: &str = "DACAPO_PEERS";

/// A larger file is not taken for configuration.
const FILE_BYTES_MAX: u64 = 64 * 1_024;

/// Programs that only launch what their arguments name. Versions are stripped before the comparison.
const LAUNCHERS: &[&str] = &[
    "sh", "bash", "env", "tini", "python", "node", "ruby", "perl", "php", "java", "dotnet", "deno", "bun", "npm",
    "npx", "yarn", "pnpm", "uv", "poetry", "bundle", "run", "gunicorn", "uvicorn",
];

pub(super) struct Configuration {
    /// The name of its program or script. It is empty if its image decides that.
    pub(super) software: String,
    /// Each variable with its name, each argument with its flag, and each line of its files, in lower case.
    settings: Vec<String>,
    mentions: Vec<Mention>,
}

/// The name of a host in a setting.
struct Mention {
    name: String,
    /// The index in `settings`.
    setting: usize,
    /// A port follows the name, or it is part of a URL.
    is_address: bool,
}

/// Where a setting comes from. A service's name is often an ordinary word, so it is weaker evidence in longer text.
#[derive(Clone, Copy)]
enum Origin {
    Command,
    File,
    Script,
}

impl Configuration {
    pub(super) fn of(host: &HostSpec, servers: &[&HostSpec]) -> Self {
        let words = command_words(host);
        let known: BTreeSet<&str> = servers.iter().flat_map(|server| names_of(server)).collect();
        let mut all = Self { software: software(&words), settings: Vec::new(), mentions: Vec::new() };
        for (name, value) in &host.variables {
            all.add(name, value, Origin::Command, &known);
        }
        let mut flag = "";
        for word in words.iter().skip(1) {
            if word.starts_with('-') {
                flag = word;
            }
            all.add(flag, word, Origin::Command, &known);
        }
        for (path, text) in files(host, &words) {
            let is_script = path.file_name().is_some_and(|name| name == all.software.as_str());
            for line in text.lines().filter(|line| !line.trim_start().starts_with('#')) {
                all.add("", line, if is_script { Origin::Script } else { Origin::File }, &known);
            }
        }
        all
    }

    pub(super) fn mentions_host(&self, host: &HostSpec) -> bool {
        self.mentions_of(host).next().is_some()
    }

    /// Whether it names this very instance of a service.
    pub(super) fn mentions_instance(&self, host: &HostSpec) -> bool {
        self.mentions.iter().any(|it| it.name == host.name.as_str() || host.network.containers.contains(&it.name))
    }

    /// Whether it names a host in a setting that has one of these words.
    pub(super) fn mentions_with(&self, host: &HostSpec, words: &[&str]) -> bool {
        self.mentions_of(host).any(|it| words.iter().any(|word| self.settings[it.setting].contains(word)))
    }

    pub(super) fn has_address_of(&self, host: &HostSpec) -> bool {
        self.mentions_of(host).any(|it| it.is_address)
    }

    pub(super) fn has_word(&self, words: &[&str]) -> bool {
        self.settings.iter().any(|setting| words.iter().any(|word| setting.contains(word)))
    }

    fn mentions_of(&self, host: &HostSpec) -> impl Iterator<Item = &Mention> {
        self.mentions.iter().filter(move |it| {
            names_of(host).any(|name| name == it.name)
                || it.name.parse().is_ok_and(|address| host.network.addresses.contains(&address))
        })
    }

    /// Adds a setting, with the hosts that it mentions. `label` is the name of its variable, or its flag.
    fn add(&mut self, label: &str, text: &str, origin: Origin, known: &BTreeSet<&str>) {
        let is_host = |word: &&str| known.contains(word) || word.parse::<std::net::Ipv4Addr>().is_ok();
        for name in host_names(text).filter(is_host) {
            let is_port = |rest: &str| rest.strip_prefix([':', ' ']).is_some_and(|it| it.starts_with(char::is_numeric));
            let is_address = text.contains(&format!("//{name}")) || text.split(name).skip(1).any(is_port);
            let is_numbered = name.contains(char::is_numeric);
            let counts = match origin {
                Origin::Command => true,
                Origin::File => is_numbered || is_address,
                Origin::Script => is_numbered,
            };
            if counts {
                self.mentions.push(Mention { name: name.to_owned(), setting: self.settings.len(), is_address });
            }
        }
        // A plan must not depend on the name of its project's folder.
        let parts = label.split('=').chain(text.split([' ', '='])).filter(|part| !part.starts_with('/'));
        self.settings.push(parts.collect::<Vec<_>>().join(" ").to_lowercase());
    }
}

/// The value of [`PEERS`], if a host has that.
pub(super) fn declared_peers(host: &HostSpec) -> Option<&str> {
    host.variables.iter().rfind(|(name, _)| name == PEERS).map(|(_, value)| value.trim())
}

/// The command of a host.
pub(super) fn command_words(host: &HostSpec) -> Vec<String> {
    match &host.code {
        CodeSpec::Program(path, arguments) => [&[path.display().to_string()], &arguments[..]].concat(),
        CodeSpec::Command(words) => words.clone(),
        CodeSpec::Function(_) => vec![format!("function-{}", host.service)],
    }
}

pub(super) fn names_of(host: &HostSpec) -> impl Iterator<Item = &str> {
    host.network_names().chain([host.name.as_str()])
}

/// The first word of a command that is not a launcher, flag or assignment. In a shell script, the last command counts.
fn software(words: &[String]) -> String {
    let is_shell_call = |it: &&[String]| it[0].ends_with("sh") && it[1].starts_with('-') && it[1].ends_with('c');
    let words: Vec<&str> = match words.windows(3).find(is_shell_call) {
        Some(call) => {
            let last = match call[2].rsplit_once("exec ") {
                Some((_, command)) => command,
                None => call[2].trim().rsplit([';', '&', '\n']).next().unwrap_or_default(),
            };
            last.split_whitespace().collect()
        }
        None => words.iter().map(String::as_str).collect(),
    };
    let mut follows_entrypoint = false;
    for word in words {
        let name = word.rsplit('/').next().unwrap_or(word);
        // The entrypoint of an image passes these flags to its server.
        if follows_entrypoint && word.starts_with('-') {
            break;
        }
        follows_entrypoint = name.contains("entrypoint");
        let is_launcher = LAUNCHERS.contains(&name.trim_end_matches(|it: char| it.is_ascii_digit() || it == '.'));
        if !(follows_entrypoint || is_launcher || word.starts_with('-') || word.contains('=')) {
            return name.to_owned();
        }
    }
    String::new()
}

/// The small text files that a host is given, or that its command names.
fn files<'a>(host: &'a HostSpec, words: &'a [String]) -> Vec<(&'a Path, String)> {
    let mut found = Vec::new();
    for (path, bytes) in host.files.iter().filter(|(_, bytes)| bytes.len() as u64 <= FILE_BYTES_MAX) {
        found.push((path.as_path(), String::from_utf8_lossy(bytes).into_owned()));
    }
    let mut binds: Vec<(&Path, &Path)> = host.copies.iter().map(|(to, from)| (to.as_path(), from.as_path())).collect();
    for mount in &host.mounts {
        match &mount.source {
            MountSource::Bind(source) => binds.push((&mount.target, source)),
            MountSource::Text(text) => found.push((&mount.target, text.clone())),
            _ => {}
        }
    }
    found.extend(binds.iter().filter_map(|(target, source)| Some((*target, read(source)?))));
    let directory = host.directory.as_deref().unwrap_or(Path::new("/"));
    for word in words {
        // Any word, or the value after its `=`, may name a file: in a bind mount, or else in the image or on the real machine.
        let named = Path::new(word.rsplit('=').next().unwrap_or(word));
        let path = directory.join(named);
        let bound = binds.iter().find_map(|(target, source)| Some(source.join(path.strip_prefix(target).ok()?)));
        let real = bound.unwrap_or_else(|| host.root.as_ref().map_or(path.clone(), |root| root.resolve(&path)));
        found.extend(read(&real).map(|text| (named, text)));
    }
    found
}

fn read(file: &Path) -> Option<String> {
    // Paths such as `/dev/stderr` lead to files of this process.
    let is_of_system = ["/dev", "/proc", "/sys"].iter().any(|folder| file.starts_with(folder));
    let status = fs::metadata(file).ok()?;
    if is_of_system || !status.is_file() || status.len() > FILE_BYTES_MAX {
        return None;
    }
    fs::read_to_string(file).ok()
}
