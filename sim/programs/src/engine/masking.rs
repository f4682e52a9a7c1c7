//! Masks secrets in the records of a run: those given to the programs, and the tokens in their calls to providers.
//!
//! Masking happens after the run, so properties and the fingerprint see what the programs really printed.

use std::{collections::BTreeSet, fs, path::Path};

use dacapo_core::trace::{InProgram, Record, What};
use dacapo_harness::{Plan, runs::recorder::Recorded};

use crate::{
    observe::{
        protocols::secrets::{self, PlanSecrets, is_distinctive, is_secret, without},
        story::PATH_TOKENS_MAX,
    },
    root::MountSource,
    system::HostSpec,
};

/// Where the `secrets` of a compose file are mounted by default. A file over `FILE_BYTES_MAX` is not a password or key.
const SECRETS_DIR: &str = "/run/secrets";
const FILE_BYTES_MAX: u64 = 16 << 10;

/// The secrets in the variables, commands and secret files of these hosts, and in the plan.
pub(crate) fn given_secrets(hosts: &[HostSpec], plan: &Plan) -> BTreeSet<String> {
    let (mut candidates, mut names) = (PlanSecrets::of(plan).values, BTreeSet::new());
    for host in hosts {
        names.insert(host.service.as_str());
        for (name, value) in &host.variables {
            let found = secrets::of_variable(name, value);
            if found.is_empty() {
                names.insert(value.as_str());
            }
            candidates.extend(found);
        }
        candidates.extend(secrets::of_flags(&host.code.to_string()).into_iter().filter(|it| is_distinctive(it)));
        for content in read_secret_files(host) {
            candidates.extend(content.lines().flat_map(|line| secrets::of_variable("secret", line.trim())));
        }
    }
    // A password that is also a name would hide that name, and so give itself away. Names are those of services, the
    // values of other variables (such as a user), and words like `password`.
    let is_also_name = |secret: &String| names.contains(secret.as_str()) || is_secret(secret);
    candidates.retain(|secret| is_distinctive(secret) || !is_also_name(secret));
    candidates
}

pub(super) fn mask_run(recorded: &mut Recorded, hosts: &[HostSpec], plan: &Plan) {
    if recorded.records.is_empty() && recorded.violation.is_none() {
        return;
    }
    let mut known = given_secrets(hosts, plan);
    if let Some(violation) = &mut recorded.violation {
        violation.message = without(&violation.message, &known);
    }
    recorded.reached.rewrite_violations(&|message| without(message, &known));
    known.extend(path_tokens(&recorded.records, hosts).into_iter().take(PATH_TOKENS_MAX));
    for record in &mut recorded.records {
        mask_record(&mut record.what, &known);
    }
}

pub(crate) fn mask_record(what: &mut What, known: &BTreeSet<String>) {
    let mask = |text: &mut String| *text = without(text, known);
    match what {
        What::Said { text }
        | What::Message { text, .. }
        | What::Stopped { reason: text }
        | What::OperationAnswered { body: text, .. }
        | What::Program(InProgram::Warning { text, .. } | InProgram::Exited { said: text, .. }) => mask(text),
        What::OperationSent { path, body, .. } => [path, body].into_iter().for_each(mask),
        What::Program(InProgram::Compared { text, done, difference, .. }) => {
            done.iter_mut().chain(difference).chain([text]).for_each(mask);
        }
        What::Program(InProgram::Found(finding)) => finding.mask(&|text| without(text, known)),
        _ => {}
    }
}

/// Returns the tokens in the URL paths of requests to hosts that have a public name.
fn path_tokens(records: &[Record], hosts: &[HostSpec]) -> BTreeSet<String> {
    let mut tokens = BTreeSet::new();
    for record in records {
        if let What::Message { to, text } = &record.what
            && hosts.iter().any(|host| host.name == *to && !host.network.public_names.is_empty())
        {
            // The text begins with `METHOD PATH`.
            tokens.extend(secrets::in_path(text.split(' ').nth(1).unwrap_or_default()));
        }
    }
    tokens
}

fn read_secret_files(host: &HostSpec) -> Vec<String> {
    let read = |file: &Path| {
        let is_small = fs::metadata(file).is_ok_and(|it| it.is_file() && it.len() <= FILE_BYTES_MAX);
        is_small.then(|| fs::read_to_string(file).ok()).flatten()
    };
    let mut contents = Vec::new();
    for (_, bytes) in host.files.iter().filter(|(path, _)| path.starts_with(SECRETS_DIR)) {
        contents.push(String::from_utf8_lossy(bytes).into_owned());
    }
    for (_, source) in host.copies.iter().filter(|(path, _)| path.starts_with(SECRETS_DIR)) {
        contents.extend(read(source));
    }
    for mount in host.mounts.iter().filter(|mount| mount.target.starts_with(SECRETS_DIR)) {
        match &mount.source {
            MountSource::Text(text) => contents.push(text.clone()),
            MountSource::Bind(source) => contents.extend(read(source)),
            _ => {}
        }
    }
    contents
}
