//! Keeps the secrets of flags and plans out of errors, JUnit and `--json`, and warns where a plan must be written out with its secrets.

use std::collections::BTreeSet;

use dacapo_core::readable::readable;
use dacapo_harness::{
    Plan,
    plans::secrets::{self, PlanSecrets},
};
use dacapo_picture::words::count;
use serde_json::Value;

use crate::shell::quote;

/// The start of a scenario of programs, as a JSON string. No other scenario has secrets.
const PROGRAMS_PREFIX: &str = "\"programs --";

/// Masks the secrets in a line of `--json`, except inside its plan. Also returns a warning if that plan has secrets.
pub(crate) fn masked_line(line: String) -> (String, Option<String>) {
    if !line.contains(PROGRAMS_PREFIX) {
        return (line, None);
    }
    let Ok(mut object) = serde_json::from_str::<Value>(&line) else { return (line, None) };
    let plan = match object.get("plan").or_else(|| object.pointer("/violation/plan")) {
        Some(Value::String(text)) => Plan::from_json(text).ok(),
        Some(plan) => Plan::from_json(&plan.to_string()).ok(),
        // There is no plan, but the flags of the scenario must still be masked.
        None if object.get("scenario").is_some() => None,
        None => return (line, None),
    };
    let found = plan.as_ref().map_or_default(PlanSecrets::of);
    let warning = (!found.places.is_empty())
        .then(|| format!("a plan in this output holds {}, since its replay needs them", found.places.join(", and ")));
    let original = object.clone();
    mask("", &mut object, &found.values);
    (if object == original { line } else { object.to_string() }, warning)
}

/// An error with its causes, without control characters and without the secrets of this command line.
pub fn masked_error(error: &anyhow::Error) -> String {
    masked(&format!("{error:#}")).lines().map(readable).collect::<Vec<_>>().join("\n")
}

/// A text without the secrets of this command line, and without those in the flags of any command that it has.
pub fn masked(text: &str) -> String {
    let own: Vec<String> = std::env::args_os().map(|it| quote(it.display())).collect();
    let commands = text.lines().filter(|line| line.contains(" --")).map(str::to_owned).chain([own.join(" ")]);
    secrets::without(text, &commands.flat_map(|command| secrets::of_flags(&command)).collect())
}

/// Describes what a user would publish by committing this plan of programs.
pub fn commit_notice(plan: &Plan) -> String {
    let requests = plan.trial().map_or(plan.operation_count(), |trial| trial.requests.len() as u64);
    let content = format!(
        "this file would commit the flags of your programs, and {} with headers and bodies",
        count(requests, "request", "requests")
    );
    match &PlanSecrets::of(plan).places[..] {
        [] => format!("note: {content}. No secret was recognised in it"),
        places => {
            format!("warning: {content}. It holds {}. Commit it only if those are made up", places.join(", and "))
        }
    }
}

/// Masks the `known` secrets, and secret flags, in a member of this `name`. A plan or a file must stay usable as it is.
fn mask(name: &str, value: &mut Value, known: &BTreeSet<String>) {
    match (name, value) {
        ("plan" | "file", _) => {}
        ("scenario" | "command", Value::String(line)) => *line = secrets::masked_flags(line),
        (_, Value::String(text)) => *text = secrets::without(text, known),
        (_, Value::Array(items)) => items.iter_mut().for_each(|item| mask(name, item, known)),
        (_, Value::Object(members)) => members.iter_mut().for_each(|(name, member)| mask(name, member, known)),
        _ => {}
    }
}
