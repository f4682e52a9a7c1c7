//! Finds the compose files of the current folder as Compose does.

use std::{
    env, fs,
    path::{Path, PathBuf},
};

use dacapo_core::text_file;

const NAMES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
const OVERRIDES: [&str; 4] =
    ["compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"];

/// Returns the files that `COMPOSE_FILE` names, or else the nearest compose file in or above this folder, and its override.
pub(crate) fn compose_files(env_files: &[String]) -> Vec<String> {
    let variable = |name| env_variable(name, env_files);
    if let Some(files) = variable("COMPOSE_FILE") {
        return files.split(&variable("COMPOSE_PATH_SEPARATOR").unwrap_or(":".to_owned())).map(str::to_owned).collect();
    }
    let first_file = |folder: &Path, names: [&str; 4]| {
        names.iter().map(|name| folder.join(name)).find(|file| file.is_file()).map(|file| file.display().to_string())
    };
    let depth = env::current_dir().map_or(1, |folder| folder.ancestors().count());
    for up in 0..depth {
        let folder: PathBuf = std::iter::repeat_n("..", up).collect();
        if let Some(file) = first_file(&folder, NAMES) {
            return std::iter::once(file).chain(first_file(&folder, OVERRIDES)).collect();
        }
    }
    Vec::new()
}

/// Looks up a variable in the environment, and then in `env_files` (by default `.env`), of which the last one wins.
fn env_variable(name: &str, env_files: &[String]) -> Option<String> {
    let in_file = |file: &str| {
        let text = text_file::decode(&fs::read(file).ok()?).ok()?;
        let mut lines = text.lines().rev().filter_map(|line| line.trim().trim_start_matches("export ").split_once('='));
        let (_, value) = lines.find(|(key, _)| key.trim() == name)?;
        Some(value.split(" #").next()?.trim().trim_matches(['"', '\'']).to_owned())
    };
    let in_files = || match env_files {
        [] => in_file(".env"),
        files => files.iter().rev().find_map(|file| in_file(file)),
    };
    env::var(name).ok().or_else(in_files).filter(|value| !value.is_empty())
}
