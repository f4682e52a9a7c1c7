//! A failure on the terminal: the report of [`dacapo_harness::report`], with what was saved and the commands to look
//! into it.

use std::{fmt::Display, path::PathBuf};

use dacapo_harness::{
    campaign::result::{SeedFailure, SeedResult},
    finding::Identity,
    report::{FailureReport, Layout, Printer, Style, Violated},
    simulation::Acceptance,
};
use dacapo_reporting::run::Blamed;
use dacapo_sim::{Engine, Plan, bugbase::Added};

use super::{
    accepted, failed_seeds::SeedRun, groups::Group, host_logs, project, report::Found, summary::CampaignInfo,
    summary_text::some_of,
};
use crate::{
    bugs::state::State,
    subject::Subject,
    terminal::{Terminal, bad, faint, strong},
};

/// What was saved of a failure.
pub(crate) struct SavedFailure {
    /// The bug.
    pub(crate) added: Added,
    /// With all that differs in any of its seeds.
    pub(crate) identity: Identity,
    /// New or known.
    pub(crate) state: State,
    /// The file of the promoted bug that has come back.
    pub(crate) regression: Option<PathBuf>,
    /// Other seeds of the campaign that found it.
    pub(crate) again: Vec<u64>,
    /// The result of its smallest plan, which violates something.
    pub(crate) small: Option<SeedResult>,
    /// A smaller plan breaks the same property in another way.
    pub(crate) otherwise: Option<Added>,
    /// The flag `--bugs` for commands, with a space before it; empty for the default directory.
    pub(crate) bugs: String,
    /// The HTML page of the run, and the directory of its recording.
    pub(crate) picture: Option<(PathBuf, PathBuf)>,
    /// The step that decided it.
    pub(crate) blamed: Option<Blamed>,
}

impl Printer for Terminal {
    fn print(&self, layout: Layout<'_>, text: &str) {
        match layout {
            Layout::Sentence => self.sentence(text),
            Layout::Item => self.item(text),
            Layout::Status(label) => self.status(label, text),
            Layout::Command(label) => self.command(label, text),
        }
    }

    fn styled(&self, style: Style, text: &dyn Display) -> String {
        match style {
            Style::Bad => bad(text),
            Style::Strong => strong(text),
            Style::Faint => faint(text),
        }
    }
}

/// Prints the report.
pub(super) fn write(out: &dyn Printer, group: &Group<'_>, info: &CampaignInfo<'_>) -> anyhow::Result<()> {
    let result = group.first.0;
    let head = |word: &str, rest: String| out.print(Layout::Sentence, &(out.styled(Style::Bad, &word) + &rest));
    let run = format!("{} {}", info.subject.run_noun(), result.seed);
    match &result.failure {
        Some(SeedFailure::Violated(violated)) => return violation(out, group, violated, info),
        Some(SeedFailure::Differs(difference)) => {
            head("NOT DETERMINISTIC", format!(": two runs of {run} differ"));
            difference.lines().for_each(|line| out.print(Layout::Item, line));
        }
        Some(SeedFailure::Harness(reason)) => {
            head("SIMULATOR ERROR", format!(" at {run}: {reason}"));
            let whose = "This is a bug in Dacapo or a problem of this machine. It says nothing about your services.";
            out.print(Layout::Sentence, whose);
        }
        Some(SeedFailure::Unusable(reason)) => head("CANNOT RUN", format!(" {run}: {reason}")),
        Some(SeedFailure::Undecided(reason)) => {
            head("UNDECIDED", format!(" at {run}: {reason}"));
            if info.as_drawn {
                out.print(Layout::Command("trace"), &format!("{} {} --trace", program(), replay_of_seed(result, info)));
            }
        }
        None => return Ok(()),
    }
    out.print(Layout::Status("code"), &code(result, info));
    Ok(())
}

/// Prints what a plan violates and what led to it, for verbs that go on in their own way.
pub(crate) fn tell(terminal: &Terminal, result: &SeedResult, plan: &Plan) {
    if let Some(violated) = result.violated() {
        FailureReport::of(violated, plan).print_story_with(terminal, result.finding().as_ref());
    }
}

/// The result that a report tells of: that of the smallest plan that is known.
pub(super) fn smallest<'a>(result: &'a SeedResult, kept: Option<&'a SavedFailure>) -> &'a SeedResult {
    kept.and_then(|kept| kept.small.as_ref()).unwrap_or(result)
}

fn violation(out: &dyn Printer, group: &Group<'_>, violated: &Violated, info: &CampaignInfo<'_>) -> anyhow::Result<()> {
    let (result, kept) = (group.first.0, group.first.1.as_ref());
    let plan = Plan::from_json(&violated.plan)?;
    let mut report = report_of(violated, &plan, kept, info);
    report.facts = group.facts();
    let strong = |id: &String| out.styled(Style::Strong, id);
    let is_trial = plan.has_trial();
    let mut commands =
        Vec::from_iter(replay_of(result, kept.filter(|_| is_trial || result.is_saved), info).map(|it| ("repeat", it)));
    if let Some(SavedFailure { added, state, again, otherwise, bugs, picture, blamed, .. }) = kept {
        let bug = &added.bug;
        let is_repeated = *state == State::Known && bug.count > 1;
        let times = if is_repeated { format!("found {} times", bug.count) } else { state.word().to_owned() };
        if report.shrunk.is_some() && info.as_drawn && !is_trial && !result.is_saved {
            report.facts.push(("", "the seed itself runs the unshrunk plan, and may tell another story".to_owned()));
        }
        report.facts.extend(blamed.as_ref().map(|blamed| ("decided", blamed.text.clone())));
        report.facts.push(("saved", format!("{} ({times}) in {}", strong(&bug.id), added.path.display())));
        report
            .facts
            .extend(is_repeated.then(|| ("state", format!("{}: an earlier run has found it too", state.word()))));
        let others = if is_trial { "also trials" } else { "other seeds" };
        report.facts.extend((!again.is_empty()).then(|| (others, some_of(again.iter().map(u64::to_string)))));
        let history =
            picture.as_ref().map(|(page, _)| page.with_extension("history.json")).filter(|file| file.is_file());
        report.facts.extend(history.map(|file| ("history", file.display().to_string())));
        report.facts.extend(picture.as_ref().and_then(|(page, _)| host_logs::pattern(page)).map(|logs| ("logs", logs)));
        report.otherwise = otherwise.as_ref().map(|Added { bug, .. }| (bug.message.as_str(), strong(&bug.id)));
        report.picture = picture.as_ref().map(|(page, _)| Ok(page.as_path()));
        commands.push(match bug.small {
            Some(_) => ("trace", format!("replay {}{bugs} --trace", bug.id)),
            None => ("shrink", format!("shrink {}{bugs}", bug.id)),
        });
        commands.extend(info.subject.is_programs().then(|| ("debug", format!("replay {}{bugs} --hold", bug.id))));
        // A trial names its own moment.
        commands.extend((!is_trial).then(|| ("explain", format!("blame {}{bugs}", bug.id))));
        commands.extend(picture.as_ref().map(|(_, run)| ("view", format!("view {}", word(run.display())))));
    }
    if !result.left_out.is_empty() {
        report.facts.push((
            "note",
            "this happens without the faults of the accepted finding that the run met first".to_owned(),
        ));
    }
    report.facts.push(("code", code(result, info)));
    report.commands = commands.into_iter().map(|(label, rest)| (label, format!("{} {rest}", program()))).collect();
    report.commands.extend(acceptances(std::iter::once(group.first).chain(group.others.iter().copied()), info));
    report.print_with(out, smallest(result, kept).finding().as_ref(), &group.diagnosis());
    Ok(())
}

/// The report of the smallest plan that is known, without facts and commands.
pub(super) fn report_of<'a>(
    violated: &'a Violated,
    plan: &'a Plan,
    kept: Option<&'a SavedFailure>,
    info: &CampaignInfo<'_>,
) -> FailureReport<'a> {
    let mut report = match kept.and_then(|kept| Some((kept.small.as_ref()?.violated()?, &kept.added.bug))) {
        Some((small, bug)) => FailureReport {
            shrunk: bug.small.as_ref().map(|small| (&bug.plan, small.minimality)),
            shrink_further: &["`dacapo shrink` with a longer --time may find a smaller one"],
            faults_of: info.verbose.then_some(violated),
            ..FailureReport::of(small, bug.smallest())
        },
        None => FailureReport { faults_of: Some(violated), ..FailureReport::of(violated, plan) },
    };
    report.with_records = info.verbose;
    report.regression = kept.and_then(|kept| kept.regression.as_deref());
    report
}

/// The lines that say how to accept these findings, each once.
pub(super) fn acceptances<'a>(
    found: impl Iterator<Item = &'a Found<'a>>,
    info: &CampaignInfo<'_>,
) -> Vec<(&'static str, String)> {
    let mut lines = Vec::new();
    for line in found.flat_map(|(result, kept)| acceptance(result, kept.as_ref(), info)) {
        if !lines.contains(&line) {
            lines.push(line);
        }
    }
    lines
}

fn acceptance(
    result: &SeedResult,
    kept: Option<&SavedFailure>,
    info: &CampaignInfo<'_>,
) -> Vec<(&'static str, String)> {
    if let Some(of_all_seeds) = kept.and_then(|kept| Acceptance::of_finding(&kept.identity)) {
        return accepted::lines(info.subject, &of_all_seeds);
    }
    let Some((violated, (_, plan))) = result.violated().zip(result.occurrence_in_plan()) else { return Vec::new() };
    let report = report_of(violated, &plan, kept, info);
    accepted::advice(info.subject, smallest(result, kept), report.plan, report.shrunk.is_some())
}

/// `replay` with the id of a bug, or else with the seed. The seed of a trial has the test recorded anew.
pub(super) fn replay_of(result: &SeedResult, kept: Option<&SavedFailure>, info: &CampaignInfo<'_>) -> Option<String> {
    let by_id = kept.map(|it| format!("replay {}{}", it.added.bug.id, it.bugs));
    by_id.or_else(|| info.as_drawn.then(|| replay_of_seed(result, info)))
}

/// ` --engine stack`, unless that is the one that runs this scenario without the flag.
pub(crate) fn engine_flag(subject: &Subject, engine: Engine, without: Engine) -> String {
    if engine == subject.engine(without) { String::new() } else { format!(" --engine {engine}") }
}

/// `replay 42`, with all options that are not the default.
pub(crate) fn replay_of_seed(result: &SeedResult, info: &CampaignInfo<'_>) -> String {
    let left_out = result.left_out.iter().map(|fault| format!(" --without-fault {fault}")).collect::<Vec<_>>().concat();
    format!("replay {}{}{left_out}", result.seed, SeedRun::of(result, info).flags().concat())
}

/// The flags with which a seed stands for a run of this scenario and profile, each with a space before it.
pub(super) fn run_flags(subject: &Subject, profile: &str) -> [String; 2] {
    let is_default = subject.is_example() && project::is_none_here();
    let scenario = if is_default { String::new() } else { subject.scenario_flag() };
    [scenario, if profile == "swarm" { String::new() } else { format!(" --profile {}", word(profile)) }]
}

fn code(result: &SeedResult, info: &CampaignInfo<'_>) -> String {
    if info.subject.has_test() {
        return format!("{}, fingerprint {:016x}", info.provenance.short(), result.fingerprint);
    }
    let engine = info.subject.engine_words(result.engine);
    format!("{}, profile {}, {engine}, fingerprint {:016x}", info.provenance.short(), info.profile, result.fingerprint)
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
