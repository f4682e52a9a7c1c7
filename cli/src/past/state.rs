//! `dacapo state`: computes the state that a key had at a given moment.

use std::{path::PathBuf, sync::Arc};

use clap::Args;
use dacapo_core::{Event, Key, Version, moment::Moment, readable::readable};
use dacapo_picture::calendar;
use dacapo_service::past::{EachStep, StateAt, changes};
use dacapo_terminal::{Terminal, exit::Exit, faint, strong};
use serde_json::{Value, json};

use super::{LANGUAGES, MOMENTS, PastArguments, cli_error, open, usage};

/// `state`
#[derive(Debug, Args)]
#[command(after_help = format!("{MOMENTS}\n\n{LANGUAGES}"))]
pub(crate) struct StateArguments {
    /// The key
    #[arg(value_parser = |name: &str| Key::new(name))]
    key: Key,
    /// The Lua script that computes its state; or bank:accounts, bank:users, bank:transactions
    #[arg(long, value_name = "FILE.lua")]
    service: PathBuf,
    /// The moment; v7 is a version of this key
    #[arg(long, value_name = "MOMENT", default_value = "now")]
    at: Moment,
    /// Also print what each event changed
    #[arg(long)]
    changes: bool,
    /// Read only this key's events. That is quick on a long log, but misses what the events of other keys change in its
    /// state
    #[arg(long, conflicts_with = "old")]
    own_events: bool,
    #[command(flatten)]
    past: PastArguments,
}

/// Prints the key's state and, with `--changes`, what each event changed.
pub(crate) fn run(terminal: &Terminal, arguments: &StateArguments) -> anyhow::Result<Exit> {
    let code = arguments.past.load(&arguments.service)?;
    let mut log = open(&arguments.past.db)?;
    let key = &arguments.key;
    let code = if arguments.own_events { code.own_events_only() } else { code };
    let each: &mut EachStep<'_, Arc<Value>> = &mut |event, before, after| {
        // Events of other keys are shown only if they change this key's state.
        if event.key == *key || before != after {
            print_changes(terminal, event, before, after);
        }
    };
    let result = code.state(log.reader(), key, &arguments.at, arguments.changes.then_some(each)).map_err(cli_error)?;
    let StateAt { service, code, version, position, happened, state, .. } = &result;
    if state.is_null() && arguments.at == Moment::Now && *version == Version::ZERO {
        return Err(usage(format!("{key} has no event, and {service} holds nothing under that name; check the key")));
    }
    terminal.object("state", &result);
    let time = happened.map_or_default(|time| format!(" ({})", calendar::show(time)));
    terminal.line(format_args!(
        "{} at position {position}{time}, by code {code} of {service}",
        strong(format_args!("{key}@{version}"))
    ));
    format!("{state:#}").lines().for_each(|line| terminal.line(readable(line)));
    Ok(Exit::Passed)
}

fn print_changes(terminal: &Terminal, event: &Event, before: &Value, after: &Value) {
    let Event { position, time, event_type, key, version, .. } = event;
    let changes = changes(before, after);
    terminal.object("changed", &json!({ "position": position, "time": time, "happened": event.happened(), "event": event_type, "key": key, "version": version, "changes": changes }));
    terminal
        .line(format_args!("{position:>7}  {}  {event_type} {key}@{version}", faint(calendar::show(event.happened()))));
    if changes.is_empty() {
        terminal.line(format_args!("{:9}{}", "", faint("unchanged")));
    }
    for change in changes {
        terminal.line(format_args!("{:9}{}", "", readable(&change.to_string())));
    }
}
