//! The report of a failure: which property, what happened, which faults were involved, and the commands to look into
//! it.

use std::{fmt::Display, path::PathBuf};

use dacapo_core::Timestamp;
use dacapo_reporting::run::Blamed;
use dacapo_sim::{
    Engine, Engines,
    bugbase::{Added, Small},
};

use super::{
    result::{Failure, FaultLine, SeedResult, StoryLine, Violated},
    summary::CampaignInfo,
    summary_text::some_of,
};
use crate::{
    diagnose::plan_text,
    programs, scenarios,
    seed::Seed,
    terminal::{Terminal, bad, count, faint, strong},
};

/// How many faults are printed if it is unknown which are needed; a plan may hold dozens.
const FAULTS_SHOWN_MAX: usize = 6;

/// What was saved of a failure.
pub(crate) struct SavedFailure {
    /// The bug.
    pub(crate) added: Added,
    /// Other seeds of the campaign that found it.
    pub(crate) again: Vec<Seed>,
    /// What its smallest plan breaks.
    pub(crate) small: Option<Violated>,
    /// A smaller plan breaks the same property in another way.
    pub(crate) otherwise: Option<Added>,
    /// The flag `--bugs` for commands, with a space before it; empty for the default directory.
    pub(crate) bugs: String,
    /// The HTML page of the run, and the directory of its recording.
    pub(crate) picture: Option<(PathBuf, PathBuf)>,
    /// The step that decided it.
    pub(crate) blamed: Option<Blamed>,
}

/// Prints the report.
pub(crate) fn write(terminal: &Terminal, result: &SeedResult, kept: Option<&SavedFailure>, info: &CampaignInfo<'_>) {
    match &result.failure {
        Some(Failure::Violated(violated)) => violation(terminal, result, violated, kept, info),
        Some(Failure::Differs(difference)) => {
            terminal.line(format_args!("{}: two runs of seed {} differ", bad("NOT DETERMINISTIC"), result.seed));
            difference.lines().for_each(|line| terminal.item(line));
            provenance(terminal, result, info);
        }
        Some(Failure::Harness(reason)) => {
            terminal.line(format_args!("{} at seed {}: {reason}", bad("SIMULATOR ERROR"), result.seed));
            terminal.line("This is a bug in Dacapo or a problem of this machine. It says nothing about your services.");
            provenance(terminal, result, info);
        }
        None => {}
    }
}

/// What is violated and what led to it, the same wherever a failure is shown. Its records are told if there is nothing
/// else to say, or if the user wants everything.
pub(crate) fn tell(terminal: &Terminal, violated: &Violated, with_records: bool) {
    terminal.sentence(format_args!("{} {}: {}", bad("VIOLATED"), strong(&violated.property), violated.sentence));
    terminal.line("");
    for sentence in &violated.told {
        terminal.item(format_args!("  {sentence}"));
    }
    if !violated.told.is_empty() {
        terminal.line("");
    }
    let place = match violated.step {
        0 => "at the end of the run".to_owned(),
        step => format!("at step {step}, {}", Timestamp(violated.at_us)),
    };
    terminal.sentence(format_args!("{} ({place})", violated.message));
    if with_records || violated.told.is_empty() {
        for line in &violated.story {
            terminal.item(story_line(line));
        }
    }
    terminal.line("");
}

fn violation(
    terminal: &Terminal,
    result: &SeedResult,
    violated: &Violated,
    kept: Option<&SavedFailure>,
    info: &CampaignInfo<'_>,
) {
    // The smallest plan is the easiest to understand, and the one that is examined further.
    let small = kept.and_then(|kept| kept.small.as_ref());
    tell(terminal, small.unwrap_or(violated), info.verbose);
    if small.is_none() || info.verbose {
        faults(terminal, violated);
    }
    terminal.status(
        "plan",
        format_args!(
            "{}, {}",
            count(result.operations, "operation", "operations"),
            count(result.faults_planned, "fault", "faults")
        ),
    );
    if let Some(SavedFailure { added, again, otherwise, blamed, .. }) = kept {
        if let Some(Small { plan, minimality }) = &added.bug.small {
            let told = if small.is_some() { ", told above" } else { "" };
            terminal.status(
                "smallest",
                format_args!("{}{told}; {}", plan_text::size(plan), plan_text::minimality(*minimality)),
            );
        }
        if let Some(blamed) = blamed {
            terminal.status("decided", &blamed.text);
        }
        let times = if added.is_new { "new".to_owned() } else { format!("found {} times", added.bug.count) };
        terminal.status("saved", format_args!("{} ({times}) in {}", strong(&added.bug.id), added.path.display()));
        if !again.is_empty() {
            terminal.status("other seeds", some_of(again.iter().map(Seed::to_string)));
        }
        if let Some(Added { bug, .. }) = otherwise {
            let size = plan_text::size(bug.smallest());
            terminal.status("also", format_args!("{}, another failure of this property: {size}", strong(&bug.id)));
            terminal.status("", &bug.message);
        }
    }
    if let Some((page, _)) = kept.and_then(|kept| kept.picture.as_ref()) {
        terminal.status("picture", strong(page.display()));
    }
    provenance(terminal, result, info);
    if info.as_drawn || kept.is_some() {
        terminal.line("");
    }
    let say = |name: &str, command: String| terminal.command(name, format_args!("{} {command}", program()));
    if info.as_drawn {
        say("repeat", replay_of_seed(result, info));
    }
    if let Some(SavedFailure { added, bugs, picture, .. }) = kept {
        let bug = &added.bug;
        match bug.small {
            Some(_) => say("trace", format!("replay {}{bugs} --trace", bug.id)),
            None => say("shrink", format!("shrink {}{bugs}", bug.id)),
        }
        say("explain", format!("blame {}{bugs}", bug.id));
        if let Some((_, run)) = picture {
            say("view", format!("view {}", word(run.display())));
        }
    }
}

/// ` --engine stack`, unless that is the one that runs this scenario without the flag.
pub(crate) fn engine_flag(scenario: &str, engine: Engine, without: Engine) -> String {
    if engine == scenarios::engine(scenario, without) { String::new() } else { format!(" --engine {engine}") }
}

/// `replay 42`, with all options that are not the default.
pub(crate) fn replay_of_seed(result: &SeedResult, info: &CampaignInfo<'_>) -> String {
    let without = Engines::Both.of(result.seed.0);
    let mut replay = format!("replay {}{}", result.seed, engine_flag(info.scenario, result.engine, without));
    if info.scenario != "bank" {
        replay.push_str(&programs::scenario_flag(info.scenario));
    }
    let flags = [("profile", Some(info.profile).filter(|profile| *profile != "swarm")), ("bug", info.bug)];
    for (flag, value) in flags {
        if let Some(value) = value {
            replay.extend([" --", flag, " ", word(value).as_str()]);
        }
    }
    replay
}

fn faults(terminal: &Terminal, violated: &Violated) {
    let mut label = "faults";
    let mut say = |text: String| {
        terminal.status(label, text);
        label = "";
    };
    let needed: Vec<&FaultLine> = violated.faults.iter().filter(|fault| fault.needed == Some(true)).collect();
    if violated.faults.is_empty() {
        say("none had begun".to_owned());
    } else if violated.without_faults == Some(true) {
        say("none needed: the property is violated without any fault".to_owned());
    } else if let Some(first) = needed.first() {
        // Each changes what happens after it, so that the failure may need less than all of them.
        say("this run passes if any one of these is left out; to fail, fewer may be enough".to_owned());
        for fault in &needed {
            say(fault_line(fault));
        }
        let others = (violated.faults.len() - needed.len()) as u64;
        say(faint(format_args!(
            "{} had begun; to run without one: --without-fault {}",
            count(others, "other", "others"),
            first.fault
        )));
    } else {
        if violated.without_faults.is_some() {
            say("some are needed, but any single one can be left out; the last ones were".to_owned());
        }
        let hidden = violated.faults.len().saturating_sub(FAULTS_SHOWN_MAX);
        for fault in &violated.faults[hidden..] {
            say(fault_line(fault));
        }
        if hidden > 0 {
            say(faint(format_args!("{} before them", count(hidden as u64, "other", "others"))));
        }
    }
}

fn fault_line(fault: &FaultLine) -> String {
    let state = if fault.on { "still active" } else { "over by then" };
    format!("#{} {} (began at step {}, {}; {state})", fault.fault, fault.text, fault.step, Timestamp(fault.at_us))
}

/// `  step 812   12.345s  accounts-1   completes …`
pub(crate) fn story_line(line: &StoryLine) -> String {
    line.to_string()
}

fn provenance(terminal: &Terminal, result: &SeedResult, info: &CampaignInfo<'_>) {
    terminal.status(
        "code",
        format_args!(
            "{}, profile {}, {}, fingerprint {:016x}",
            info.provenance.short(),
            info.profile,
            scenarios::engine_words(info.scenario, result.engine),
            result.fingerprint
        ),
    );
}

/// How this program was called, so that the printed commands can be copied.
pub(crate) fn program() -> String {
    std::env::args().next().filter(|name| !name.contains(' ')).unwrap_or_else(|| "dacapo".to_owned())
}

/// A word of a printed command: in quotes if a shell would take it apart or change it.
pub(crate) fn word(text: impl Display) -> String {
    let text = text.to_string();
    let is_plain = |character: char| character.is_alphanumeric() || "-_./:,+@%=".contains(character);
    if !text.is_empty() && text.chars().all(is_plain) { text } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

#[cfg(test)]
mod tests {
    use super::word;

    #[test]
    fn a_shell_reads_each_word_as_it_was() {
        for plain in ["lua:services:workload.lua", ".dacapo/bugs", "bank-lua:läden", "/srv/a-1_b"] {
            assert_eq!(word(plain), plain);
        }
        for (text, typed) in
            [("my bugs", "'my bugs'"), ("$HOME", "'$HOME'"), ("ann's", r"'ann'\''s'"), ("", "''"), ("a;b", "'a;b'")]
        {
            assert_eq!(word(text), typed);
        }
    }
}
