//! `dacapo replay`: finds the plan that the command line names, and replays it.

use clap::ValueEnum as _;
use dacapo_campaign::{
    bugs,
    output::commands::run_flags,
    running::replay::{self, Replay},
    seed::Seed,
    subject::Subject,
};
use dacapo_harness::Plan;
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
    shell::{program, quote},
};

use super::arguments::ReplayArguments;
use crate::{arguments::VERSION, view};

/// Runs the verb.
pub(crate) fn run(terminal: &Terminal, arguments: &ReplayArguments) -> anyhow::Result<Exit> {
    if let Some(listen) = arguments.listen.filter(|listen| !listen.ip().is_loopback()) {
        return Err(Usage::error(format!(
            "anybody who reaches {listen} could read the run; use 127.0.0.1, or share it with `dacapo view --behind-proxy`"
        )));
    }
    let (subject, named) = arguments.plan.find(terminal)?;
    let command = format!("{} {}", program(), replay_command(arguments, &subject, &named.plan));
    let replay = Replay {
        engine: arguments.plan.engine(&subject, &named),
        subject,
        name: &arguments.plan.what,
        bug: named.known.clone(),
        fixed_property: named.fixed_property.clone(),
        plan: if arguments.as_found { named.plan } else { named.smallest() },
        as_found: arguments.as_found,
        has_other_scenario: arguments.plan.run.changes_scenario(),
        without_fault: &arguments.without_fault,
        without_operation: &arguments.without_operation,
        until: arguments.until,
        hold: (arguments.hold.as_deref(), &arguments.action),
        trace: arguments.trace.as_deref(),
        verify: arguments.verify,
        strict: arguments.plan.strict,
        verbose: arguments.verbose,
        bugs: &arguments.plan.bugs,
        record_as: arguments.view.then_some(command),
        version: VERSION,
    };
    let (exit, recording) = replay::run(terminal, &replay)?;
    if let Some(path) = recording {
        view::show_run(terminal, &path, arguments.listen)?;
    }
    Ok(exit)
}

/// The command that repeats this replay.
fn replay_command(arguments: &ReplayArguments, subject: &Subject, plan: &Plan) -> String {
    let given = &arguments.plan;
    let mut command = format!("replay {}{}", quote(&given.what), bugs::bugs_flag(&given.bugs));
    if given.what.parse::<Seed>().is_ok() {
        command.push_str(&run_flags(subject, &plan.profile).concat());
    } else if let Ok(Some(own)) = given.run.own_subject() {
        command.push_str(&own.own_flags());
    } else if given.run.changes_scenario() {
        command.push_str(&subject.own_flags());
    }
    let mut flag = |name: &str, value: &str| command.extend([" --", name, " ", quote(value).as_str()]);
    if let Some(engine) = given.engine.and_then(|engine| engine.to_possible_value()) {
        flag("engine", engine.get_name());
    }
    if let Some(bug) = &given.bug {
        flag("bug", bug);
    }
    for fault in &arguments.without_fault {
        flag("without-fault", &fault.to_string());
    }
    for operation in &arguments.without_operation {
        flag("without-operation", &operation.to_string());
    }
    if given.strict {
        command.push_str(" --strict");
    }
    if arguments.as_found {
        command.push_str(" --as-found");
    }
    command
}
