//! Turns an anomaly into a finding and its story: the request, what was done to it, and what then differs from baselines.

use std::collections::BTreeSet;

use dacapo_core::finding::{Finding, Line, LineKind, Location, reworded};
use dacapo_harness::{
    Plan,
    plans::{
        plan::{Aim, Circumstance, Hold, Trial},
        secrets::{is_distinctive, masked},
    },
};
use dacapo_picture::detail::meaning::Differing;

use super::{Anomaly, Severity, TrialKind, Verdict, reads, server_errors, severity_of};
use crate::{
    script::{HOURS_US, Hit, Part, Role, RunResponse, ScriptRun, SendMode, in_words, races_two_reads},
    trials::{
        choose::crashes,
        circumstances::{self, Account},
        compare::{Difference, Origin, worst_harm},
    },
};

/// At most this many differences are reported for each baseline.
const DIFFERENCES_MAX: usize = 3;

/// A finding, and where the search for its cause begins.
pub(crate) struct Story {
    pub(crate) finding: Finding,
    /// The trace steps of the tried requests, of the fault, and of the reads that differ.
    pub(crate) steps: Vec<u64>,
    pub(crate) differing: Vec<Differing>,
}

/// What was done to the first tried request. `long` also has bodies and statuses.
struct Intervention {
    short: String,
    long: String,
}

/// The first differences from one baseline.
struct Excerpt<'a> {
    condition: &'static str,
    differences: Vec<&'a Difference>,
}

/// Builds the story of an anomaly. `given` are the secrets that the programs are given.
pub(super) fn of(plan: &Plan, trial: &Trial, run: &ScriptRun, anomaly: &Anomaly, given: &BTreeSet<String>) -> Story {
    let (verdict, severity) = (anomaly.verdict, severity_of(anomaly.verdict, trial));
    let tried: Vec<&RunResponse> = [0, 1].into_iter().flat_map(|n| run.of(Part::Tried(n))).collect();
    // A circumstance or a scheduled job brings its own phrases, its *account*.
    let account = circumstances::rule_of(trial).map(|rule| rule.account(trial, run, anomaly));
    let account = account.or_else(|| super::scheduled::account(plan, trial, run, anomaly));
    let done = match (&tried[..], &account) {
        (_, Some(Account { done, .. })) => Intervention { short: done.clone(), long: format!("{done}.") },
        _ if verdict == Verdict::StepIsMissed => missed_aim(trial),
        (&[first, second], _) => done_to_pair(trial, run, [first, second]),
        _ => done_to_one(plan, trial, run),
    };
    // The summary is one line: what was done, the first difference from each of two baselines, and the outcome.
    let mut summary = Vec::new();
    let among_others = || run.of(Part::After).find(|response| response.id == trial.tried[0]);
    let subject = tried.first().copied().or_else(among_others);
    let mut story = Vec::from_iter(subject.map(|response| LineKind::Request.line(with_body(response))));
    // A program may end before the response.
    story.extend((story.is_empty() && account.is_some()).then(|| LineKind::Request.line(&trial.route)));
    story.push(LineKind::Sentence.line(done.long));
    story.push(LineKind::DifferencesHeading.line("What followed fits no calm run:"));
    let mut operations: Vec<u64> = tried.iter().map(|response| response.operation).collect();
    let excerpts = first_differences(trial, run, anomaly);
    for Excerpt { condition, differences } in &excerpts {
        let condition = account.as_ref().map_or(*condition, |account| account.otherwise);
        let is_retried = run.of(Part::Retry).next().is_some();
        // Circumstances about hosts use the parts of a trial for their own rounds, so the usual phrases of time do not apply.
        let has_rounds = trial.circumstance().and_then(Circumstance::host).is_some();
        let when = |it: &Difference, is_retried| if has_rounds { "" } else { when(it, is_retried) };
        let framed = |it: &Difference, words: String| format!("{}{words} {condition}", when(it, is_retried));
        summary.extend((summary.len() < 2).then(|| framed(differences[0], differences[0].sentence(&trial.secrets))));
        for difference in differences {
            let is_in_summary = summary.contains(&framed(difference, difference.sentence(&trial.secrets)));
            story.push(line_of(trial, difference, [when(difference, is_retried), condition], is_in_summary));
        }
        if let Origin::Response { operation, .. } = differences[0].origin {
            operations.push(operation);
        }
    }
    // A circumstance gives its own reason why it did not happen.
    let is_explained = verdict == Verdict::StepIsMissed && trial.circumstance().and_then(Circumstance::host).is_some();
    summary.extend(is_explained.then(|| "the other trials still count".to_owned()));
    let (own_outcome, pattern) = account.filter(|_| !verdict.is_blind()).map_or_default(|it| (it.outcome, it.pattern));
    if let Some(outcome) = own_outcome.or_else(|| outcome(verdict, run, &tried)).filter(|_| !is_explained) {
        story.push(LineKind::Difference.line(&outcome));
        summary.push(outcome);
    }
    story.extend(pattern.map(|pattern| LineKind::Pattern.line(format!("Pattern: {pattern}."))));
    story.extend(pattern_of_pair(trial, anomaly).map(|text| LineKind::Pattern.line(text)));
    if matches!(verdict, Verdict::TwiceAsOnce | Verdict::InAnyOrder) && severity == Severity::Warning {
        let route = shlex::try_quote(&trial.route).unwrap_or_default();
        summary.push(format!("if it is a webhook, demand this with --test-webhook {route}"));
    }
    let mut steps: Vec<u64> =
        operations.iter().filter_map(|it| run.steps.get(it)).flatten().copied().chain(run.fault_step).collect();
    steps.sort_unstable();
    steps.dedup();
    // The statements of two simultaneous reads cannot be distinguished, and would suggest a wrong cause.
    if trial.kind() == TrialKind::Timing && pattern_of_pair(trial, anomaly).is_some() {
        steps.clear();
    }
    let is_about_host = matches!(verdict, Verdict::LostAtPowerCut | Verdict::ForgetsAtRestart | Verdict::StartsAgain);
    let host = plan.faults.first().and_then(|fault| Some(fault.what.hosts().first()?.to_string()));
    let mut differs: Vec<Vec<Location>> = anomaly.wrong_values(trial).into_iter().map(Vec::from_iter).collect();
    // In the places that identify the finding, secrets that are surely data are erased. The remaining secrets are only masked.
    let values =
        given.union(&trial.secrets).filter(|secret| !may_be_name(secret, run)).cloned().collect::<BTreeSet<_>>();
    for location in differs.iter_mut().flatten() {
        location.erase_data(&|name| masked(name, &values));
    }
    let mut finding = Finding::new(verdict, severity, &trial.route, trial.kind(), differs);
    for location in finding.differs.iter_mut().flatten() {
        location.mask_data(&|name| masked(name, &trial.secrets));
    }
    finding.host = host.filter(|_| is_about_host).or_else(|| trial.circumstance().and_then(Circumstance::host));
    finding.summary = format!("{}; {}", done.short, summary.join("; "));
    finding.harm = worst_harm(trial, excerpts.iter().flat_map(|it| it.differences.iter().copied()));
    finding.statuses = tried.iter().map(|response| response.answer.status).collect();
    if let Some(pattern) = story.last_mut().filter(|line| line.kind == LineKind::Pattern) {
        pattern.mistake = mistake(trial, verdict).map(str::to_owned);
    }
    finding.story = story;
    Story { finding, steps, differing: differing(run, anomaly) }
}

impl Story {
    /// Removes the outcome, and keeps only what was done.
    pub(super) fn without_outcome(mut self) -> Self {
        let Finding { summary, story, .. } = &mut self.finding;
        if let Some(outcome) = story.iter().find(|line| line.kind == LineKind::Difference) {
            summary.truncate(summary.trim_end_matches(&outcome.text).len());
        }
        story.retain(|line| !matches!(line.kind, LineKind::Difference | LineKind::Pattern));
        self
    }

    /// Adds how long the trial has waited, if that wait has fixed the result, or if a job may be stuck.
    pub(super) fn after_wait(mut self, trial: &Trial, waited_us: u64) -> Self {
        let (finding, waited) = (&mut self.finding, in_words(waited_us));
        let has_job = trial.request(trial.tried[0]).is_some_and(|request| request.work_us > 0);
        if finding.verdict == Verdict::MendsLate {
            finding.summary.extend(["; all is right after a wait of ", &waited]);
        } else if finding.verdict.may_repair_itself() && has_job && waited_us >= HOURS_US {
            finding.story.push(LineKind::Difference.line(format!("a wait of {waited} does not mend it")));
        }
        self
    }

    /// Adds how the run ended, in place of a difference.
    pub(super) fn ending(mut self, how: &str) -> Self {
        self.finding.summary.push_str(how.lines().next().unwrap_or_default());
        self.finding.story.extend(how.lines().map(|text| LineKind::Difference.line(text)));
        self
    }
}

/// The story line of a difference. `when` says when it shows, and `condition` which baseline has the expected value.
pub(super) fn line_of(
    trial: &Trial,
    difference: &Difference,
    [when, condition]: [&str; 2],
    is_in_summary: bool,
) -> Line {
    let is_row = matches!(difference.origin, Origin::Table { .. }) && when.is_empty();
    let kind = if is_row && !is_in_summary { LineKind::FurtherRow } else { LineKind::Difference };
    let mut line = kind.line(format!("{when}{} {condition}", difference.evidence(&trial.secrets)));
    let mut comparison = difference.comparison(&trial.secrets, &reworded(condition));
    comparison.subject.insert_str(0, when);
    line.comparison = Some(Box::new(comparison));
    line
}

/// The beginning of the title, for a pattern that says more than its verdict.
fn mistake(trial: &Trial, verdict: Verdict) -> Option<&'static str> {
    match verdict {
        Verdict::AsIfInTurn if trial.job.is_some() => Some("Race with the scheduled job for work begun"),
        Verdict::AsIfInTurn if races_two_reads(trial) => Some("State shared between requests"),
        Verdict::NoErrorInTurn => Some("Lost early webhook"),
        _ => None,
    }
}

/// The values from which the search for the cause begins. Later responses mostly follow from the first difference, so they are
/// omitted. Calls are kept, since they are compared only at the end.
fn differing(run: &ScriptRun, anomaly: &Anomaly) -> Vec<Differing> {
    let mut all = Vec::new();
    for differences in anomaly.mismatches.iter().map(|mismatch| &mismatch.differences) {
        let is_first =
            |it: &&Difference| it.part == differences[0].part || !matches!(it.origin, Origin::Response { .. });
        for difference in differences.iter().filter(is_first) {
            let mut differing = difference.differing(run);
            differing.is_late = differences[0].part > Part::Look || matches!(difference.origin, Origin::Call { .. });
            all.push(differing);
        }
    }
    all
}

/// Whether a secret is a plain word, or names a table or a column. Any other secret, such as a token, is data wherever it appears.
fn may_be_name(secret: &str, run: &ScriptRun) -> bool {
    let mut tables = run.readings.iter().flat_map(|reading| &reading.tables);
    (!is_distinctive(secret) && secret.contains(char::is_alphabetic))
        || tables.any(|table| table.name == secret || table.columns.iter().any(|it| it.name == secret))
}

fn missed_aim(trial: &Trial) -> Intervention {
    let aim = trial.aim.as_ref().map_or_default(Aim::to_string);
    let short = format!("was sent, but its aim ({aim}) was missed");
    Intervention { long: format!("{short}."), short }
}

fn done_to_pair(trial: &Trial, run: &ScriptRun, [first, second]: [&RunResponse; 2]) -> Intervention {
    let (got, is_copy) = (format!("{} and {}", status(first), status(second)), first.id == second.id);
    let how = |rival: &str| match trial.kind() {
        TrialKind::Twice => "was sent twice in turn".to_owned(),
        TrialKind::Swapped => format!("was overtaken by {rival}"),
        _ if is_copy => "was sent twice at once".to_owned(),
        _ if trial.request(second.id).is_some_and(|it| it.is_as_other_user) => {
            format!("was sent together with another user's {rival}")
        }
        _ => format!("was sent together with {rival}"),
    };
    let they = if is_copy { "" } else { "they " };
    let mut long = format!("{}, and {they}got {got}.", how(&with_body(second)));
    if let (Some(Aim::Hold(hold)), Some(hit)) = (&trial.aim, &run.hit) {
        long.extend([" The second came ", &place_of_hold(hold, hit), "."]);
    }
    Intervention { short: how(&second.line), long }
}

/// Describes where a hold was, such as `between the first one's SELECT of seats and its UPDATE of seats`.
fn place_of_hold(hold: &Hold, Hit { access, previous, .. }: &Hit) -> String {
    let whose = if hold.is_in_background { "the background work's" } else { "the first one's" };
    match previous {
        _ if hold.is_of_reply => format!("between {whose} {access} and the reply to it"),
        _ if hold.lead_us > 0 => format!("when {whose} {access} had taken {} s", hold.lead_us / 1_000_000),
        Some(previous) => format!("between {whose} {previous} and its {access}"),
        None => format!("before {whose} {access}"),
    }
}

fn done_to_one(plan: &Plan, trial: &Trial, run: &ScriptRun) -> Intervention {
    let access = run.hit.as_ref().map_or("", |hit| &hit.access);
    let harm = match trial.kind() {
        TrialKind::Delay => format!("its {access} was delayed"),
        TrialKind::Unavailable => format!("the provider was unavailable for its {access}"),
        TrialKind::Silence => format!("its {access} was carried out, but never answered"),
        _ => plan.faults.first().map_or_default(crashes::describe),
    };
    let short = format!("was sent, and {harm}");
    let got = run.of(Part::Tried(0)).next().map_or_else(|| "no response".to_owned(), status);
    let refused = run.of(Part::Retry).last().filter(|retry| !retry.answer.is_success());
    let retry = refused.map_or_default(|retry| format!(" Its retry failed with {}.", status(retry)));
    Intervention { long: format!("{short}. It got {got}.{retry}"), short }
}

/// Picks for each baseline one difference each in responses, rows and calls, and then another of the first part that differs.
fn first_differences<'a>(trial: &Trial, run: &ScriptRun, anomaly: &'a Anomaly) -> Vec<Excerpt<'a>> {
    let mut excerpts: Vec<Excerpt<'_>> = Vec::new();
    let mut mismatches: Vec<_> = anomaly.mismatches.iter().collect();
    // Only one order of two copies is reported. The more distant one also differs in whose cookies later requests carry.
    if let [first, second, ..] = mismatches[..]
        && trial.races_copy()
        && second.mode == super::REVERSED
        && second.differences.len() < first.differences.len()
    {
        mismatches.swap(0, 1);
    }
    for mismatch in mismatches {
        let (all, mut differences) = (&mismatch.differences, Vec::<&Difference>::new());
        for difference in all {
            let kind = std::mem::discriminant(&difference.origin);
            if differences.iter().all(|other| std::mem::discriminant(&other.origin) != kind) {
                differences.push(original_duplicate(run, difference, all).unwrap_or(difference));
            }
        }
        // Acceptances may quote the difference of a response.
        differences.sort_by_key(|it| !matches!(it.origin, Origin::Response { .. }));
        let next = all.iter().find(|it| it.part == differences[0].part && !differences.contains(it));
        differences.extend(next.filter(|_| differences.len() < DIFFERENCES_MAX));
        let condition = condition(mismatch.mode, trial);
        if excerpts.iter().all(|other| other.differences != differences && other.condition != condition) {
            excerpts.push(Excerpt { condition, differences });
        }
    }
    // If all baselines give the same excerpt, its condition names them all.
    if let [only] = &mut excerpts[..]
        && anomaly.mismatches.len() > 1
        && !trial.races_copy()
    {
        only.condition = "in any calm run";
    }
    excerpts
}

/// Picks the duplicate in the table with the fewest foreign keys, since a duplicate row also duplicates the rows that refer to it.
/// `None` unless `first` is a duplicate.
fn original_duplicate<'a>(run: &ScriptRun, first: &Difference, all: &'a [Difference]) -> Option<&'a Difference> {
    first.table_with_duplicate()?;
    let references = |difference: &Difference| {
        let name = difference.table_with_duplicate()?;
        let table = run.readings.iter().flat_map(|reading| &reading.tables).find(|table| table.name == name)?;
        Some(table.columns.iter().filter(|column| matches!(column.role, Role::Reference { .. })).count())
    };
    all.iter().filter(|it| it.part == first.part && references(it).is_some()).min_by_key(|it| references(it))
}

/// The pattern line for a mistake that shows in the responses of two requests, but in no step.
fn pattern_of_pair(trial: &Trial, anomaly: &Anomaly) -> Option<&'static str> {
    let is_of_racer = matches!(anomaly.nearest()?.differences.first()?.part, Part::Tried(_));
    match anomaly.verdict {
        Verdict::AsIfInTurn if is_of_racer && races_two_reads(trial) => Some(reads::PATTERN),
        Verdict::NoErrorInTurn => Some(server_errors::EARLY_WEBHOOK),
        _ => None,
    }
}

/// Says what is wrong, for the verdicts that are not based on a difference.
fn outcome(verdict: Verdict, run: &ScriptRun, tried: &[&RunResponse]) -> Option<String> {
    match verdict {
        Verdict::NoErrorInRace => {
            let failed = tried.iter().find(|response| response.answer.is_unhandled())?;
            let how = if failed.answer.status == 0 { "gets no response" } else { "answers 500" };
            Some(format!("{} {how}, but never if they are sent in turn", failed.line))
        }
        Verdict::StepIsMissed => Some("if the application has changed, run the campaign again".to_owned()),
        Verdict::RowsUnread => {
            let stores: Vec<_> = run.unread().iter().map(|(store, why)| format!("{store} ({why})")).collect();
            Some(format!("only responses were judged for {}", stores.join(", ")))
        }
        Verdict::CallTimesOut => Some("the caller still waits after 2 minutes; give the call a timeout".to_owned()),
        _ => None,
    }
}

const fn when(difference: &Difference, is_retried: bool) -> &'static str {
    let is_of_calls = matches!(difference.origin, Origin::Call { .. });
    match difference.part {
        _ if is_of_calls && is_retried => "after a retry, ",
        _ if is_of_calls => "",
        Part::Retry => "the retry of ",
        Part::LookAgain => "after a retry, ",
        Part::After => "later in the test, ",
        _ => "",
    }
}

fn condition(mode: SendMode, trial: &Trial) -> &'static str {
    match mode {
        SendMode::Lost | SendMode::Omitted => "if the request never arrives",
        _ if trial.kind() == TrialKind::Delay => "without the delay",
        SendMode::AsTried | SendMode::Unanswered | SendMode::Control(_) => "if the request is carried out",
        _ if trial.tried.len() == 1 => "if the request is carried out",
        SendMode::BeforeWork => "if the second comes before the background work",
        SendMode::InTurn([]) => "if neither is sent",
        SendMode::InTurn([_]) if trial.races_copy() => "if it is sent once",
        SendMode::InTurn(_) if trial.races_copy() => "if they are sent in turn",
        SendMode::InTurn([0]) => "if only the first is sent",
        SendMode::InTurn([_]) => "if only the second is sent",
        SendMode::InTurn(_) if trial.kind() == TrialKind::Swapped => "in the test's order",
        SendMode::InTurn([0, _]) => "if they are sent in this order",
        SendMode::InTurn(_) => "if they are sent in the other order",
    }
}

pub(super) fn with_body(response: &RunResponse) -> String {
    format!("{} {}", response.line, response.sent).trim_end().to_owned()
}

fn status(response: &RunResponse) -> String {
    if response.answer.status == 0 { "no response".to_owned() } else { response.answer.status.to_string() }
}
