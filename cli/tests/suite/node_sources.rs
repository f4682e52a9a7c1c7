//! The hook of Node gives each call the line that has made it, through pools, queues and a source map.

#![cfg(target_os = "linux")]

use std::{collections::BTreeSet, env, fs, os::unix::fs::symlink, path::Path, process::Command};

use serde_json::Value;

use crate::support::{code, dacapo, skip, trial::Trial};

const PROGRAM: &str = include_str!("programs/lines.js");

const COMPOSE: &str = "
services:
  db: { image: postgres, environment: [POSTGRES_HOST_AUTH_METHOD=trust], healthcheck: { test: pg_isready } }
  cache: { image: redis }
  provider: { command: node dist/lines.js provider }
x-dacapo: { clients: { app: { command: ./runtime dist/lines.js } } }
";

fn marks(text: &str) -> BTreeSet<String> {
    let words = text.split(|letter: char| !letter.is_alphabetic() && letter != '_');
    words.filter(|word| word.starts_with("at_") && *word != "at_").map(str::to_owned).collect()
}

#[test]
fn each_driver_of_node_leads_to_its_own_line() {
    let packages = Path::new(&env::var("DACAPO_CLIENTS").unwrap_or_default()).join("hooks/node_modules");
    if ![&*packages.join("knex"), "/usr/lib/postgresql".as_ref(), "/usr/bin/redis-server".as_ref()]
        .into_iter()
        .all(Path::exists)
    {
        return skip("PostgreSQL, Redis or their drivers for Node are not installed");
    }
    let trial = Trial::of("node-sources");
    let directory = trial.scratch.path();
    trial.write("lines.js", PROGRAM);
    trial.write("compose.yaml", COMPOSE);
    symlink(&packages, directory.join("node_modules")).unwrap();
    // No word of the command says that this is Node.
    let folders = env::var_os("PATH").unwrap();
    let node = env::split_paths(&folders).map(|folder| folder.join("node")).find(|file| file.exists()).unwrap();
    symlink(node, directory.join("runtime")).unwrap();
    let mut compiler = Command::new(packages.join(".bin/esbuild"));
    let compiled =
        compiler.args(["lines.js", "--minify", "--sourcemap", "--outdir=dist"]).current_dir(directory).output();
    assert_eq!(code(&compiled.unwrap()), 0);

    let line = "replay 1 --compose compose.yaml --profile calm --trace trace.jsonl";
    let output = dacapo(directory).args(line.split(' ')).output().unwrap();
    assert_eq!(code(&output), 1, "{output:?}");
    let (trace, mut named) = (fs::read_to_string(directory.join("trace.jsonl")).unwrap(), BTreeSet::new());
    for record in trace.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()) {
        for action in record["detail"].as_array().into_iter().flatten() {
            let (sent, source) = (marks(&action["text"].to_string()), &action["source"]);
            if !sent.is_empty() && !source.is_null() {
                assert_eq!((&marks(&source["text"].to_string()), source["path"].as_str()), (&sent, Some("lines.js")));
                named.extend(sent);
            }
        }
    }
    assert_eq!(named, marks(PROGRAM));
    assert!(!trace.contains("sesame"));
}
