//! What the binary `dacapo` does: it gives the simulator its scenarios, and the bus its store and port.
//!
//! Each verb has a module of its own. This crate decides nothing about events, lanes or faults: it parses the command
//! line, calls the crate that does the work, and prints the result for people or, with `--json`, for programs. It
//! prints through `dacapo-terminal`.
//!
//! It is a library only because cargo then compiles it beside the crates that it uses, and not after them.

#![doc(hidden)]

mod administer;
mod arguments;
mod backup;
mod bench;
mod bridge;
mod bugs;
mod check;
mod client;
mod cluster;
mod completions;
mod copy;
mod crash;
mod demo;
mod diagnose;
mod doctor;
mod events;
mod forget;
mod forks;
mod help;
mod list;
mod logging;
mod new;
mod old_calls;
mod past;
mod production;
mod publish;
mod restore;
mod search;
mod serve;
mod served_stores;
mod service;
mod settings;
mod sim_command;
mod store;
mod streams;
mod token;
mod verify;
mod view;
mod why;
mod wrong_store;

use std::{
    panic::{self, AssertUnwindSafe},
    process::ExitCode,
};

use arguments::{Arguments, Verb};
use dacapo_campaign::{report, running};
use dacapo_terminal::{Terminal, exit::Exit};

/// Runs the command line of this process.
pub fn run() -> ExitCode {
    let Arguments { json, verb } = Arguments::read();
    let simulates = matches!(verb, Verb::Sim(_) | Verb::Replay(_) | Verb::Shrink(_) | Verb::Blame(_) | Verb::Bugs(_));
    let terminal = Terminal::new(json).in_github_if(simulates && report::github::is_job());
    // The panic hook has printed where it happened. Scripts must be able to distinguish the exit code from a verdict.
    let exit = panic::catch_unwind(AssertUnwindSafe(|| run_verb(&terminal, verb))).unwrap_or(Exit::Failed);
    // If the output was cut short, fail, so that a caller that saves it does not mistake a part for the whole.
    let exit = if exit == Exit::Passed && terminal.is_cut_short() { Exit::Failed } else { exit };
    exit.into()
}

fn run_verb(terminal: &Terminal, verb: Verb) -> Exit {
    if verb.opens_a_store_without_logging() {
        logging::warn_of_stores();
    }
    let result = match verb {
        Verb::Sim(arguments) => sim_command::campaign::run(terminal, &arguments),
        Verb::Replay(arguments) => sim_command::replay::run(terminal, &arguments),
        Verb::Shrink(arguments) => diagnose::shrink::run(terminal, &arguments),
        Verb::Blame(arguments) => diagnose::blame::run(terminal, &arguments),
        Verb::Bugs(arguments) => bugs::run(terminal, &arguments),
        Verb::Search(arguments) => search::run(terminal, &arguments),
        Verb::Crash(arguments) => crash::run(terminal, &arguments),
        Verb::Demo(arguments) => demo::run(terminal, &arguments),
        Verb::Serve(arguments) => serve::run(terminal, &arguments),
        Verb::AcceptLoss(arguments) => cluster::accept_loss(terminal, &arguments),
        Verb::Token(arguments) => token::run(terminal, &arguments),
        Verb::Check(arguments) => check::run(terminal, &arguments),
        Verb::Verify(arguments) => verify::run(terminal, &arguments),
        Verb::Service(arguments) => service::run(terminal, &arguments),
        Verb::Serviced(arguments) => service::serviced::run(terminal, arguments),
        Verb::New(arguments) => new::run(terminal, &arguments),
        Verb::Publish(arguments) => publish::run(terminal, &arguments),
        Verb::Bridge(arguments) => bridge::run(terminal, &arguments),
        Verb::Bench(arguments) => bench::run(terminal, &arguments),
        Verb::Events(arguments) => events::run(terminal, &arguments),
        Verb::Backup(arguments) => backup::run(terminal, &arguments),
        Verb::Copy(arguments) => copy::run(terminal, &arguments),
        Verb::Restore(arguments) => restore::run(terminal, &arguments),
        Verb::State(arguments) => past::state::run(terminal, &arguments),
        Verb::Rehearse(arguments) => past::rehearse::run(terminal, &arguments),
        Verb::Personal(arguments) => forget::personal(terminal, arguments),
        Verb::Forget(arguments) => forget::forget(terminal, &arguments),
        Verb::Why(arguments) => why::run(terminal, &arguments),
        Verb::Types(arguments) => administer::types(terminal, arguments),
        Verb::Fork(arguments) => forks::fork(terminal, arguments),
        Verb::Join(arguments) => forks::join(terminal, &arguments),
        Verb::Readers(arguments) => streams::readers(terminal, &arguments),
        Verb::Retire(arguments) => streams::retire(terminal, &arguments),
        Verb::Retry(arguments) => administer::retry(terminal, arguments),
        Verb::Skip(arguments) => administer::skip(terminal, &arguments),
        Verb::Pause(arguments) => administer::pause::run(terminal, &arguments),
        Verb::View(arguments) => view::run(terminal, &arguments),
        Verb::Export(arguments) => view::export::run(terminal, &arguments),
        Verb::Diff(arguments) => view::diff::run(terminal, &arguments),
        Verb::List(arguments) => Ok(list::run(terminal, &arguments)),
        Verb::Doctor(arguments) => doctor::run(terminal, &arguments),
        Verb::Completions(arguments) => Ok(completions::run(terminal, &arguments)),
        Verb::Man => completions::manual(terminal),
        Verb::Worker => running::worker::run(),
    };
    result.unwrap_or_else(|error| {
        terminal.error(&error);
        Exit::from_error(&error)
    })
}
