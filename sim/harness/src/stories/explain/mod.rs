//! Writes the *story* of a violation: what led to it, in sentences. All facts come from the trace. The scenario supplies
//! the wording for events and states.
//!
//! | module | what lives there |
//! |---|---|
//! | `steps` | the steps that belong to a violation |
//! | `writes` | who wrote each event, which version the writer knew, and which it demanded |
//! | `subject` | the id that fails, and the events that its invariant saw |
//! | `breach` | the data with which the page of a run draws that id |
//! | `rule` | the request and the states of a violated rule |
//! | `named_id` | the id in a message that names no key |
//! | `origins` | the request behind each event |
//! | `failing_id` | what shrinking must keep of that id |
//! | `needs` | whether a violation needs a fault or a jump of a clock |
//! | `handlings` | how events were handled, and at which lines of code; for promises of services |
//! | `brief` | the short form of a story, for a campaign's report |
//! | `key` | the versions of a key, and decisions that raced on it |
//! | `calls` | calls to other systems, and their outcomes |
//! | `messages` | the story of some events and requests, message by message; for promises of the bus |
//! | `timeline` | the requests with their responses, and the faults; shown beside the story, or instead of it for programs |
//! | `time` | jumps of the clocks, and the timers that still wait |
//! | `trial`, `trial_events` | a request of a recorded test, and how its trial differs from calm runs |
//! | `missed_write` | a lost or stale value of a history: who served each side, and the fault between them |
//! | `cause` | the statements and file calls of programs that led to it |
//! | `output` | what programs wrote, and how they ended |

mod breach;
mod brief;
mod calls;
mod cause;
mod failing_id;
mod handlings;
mod key;
mod messages;
mod missed_write;
mod named_id;
mod needs;
mod origins;
mod output;
mod rule;
mod steps;
mod subject;
mod time;
pub(crate) mod timeline;
mod trial;
mod trial_events;
mod writes;

use dacapo_core::{
    finding::{Finding, Line, LineKind, as_text},
    readable::readable,
    trace::{Record, What},
};
use dacapo_picture::{detail::Detail, run::has_bus, words::clipped};
use dacapo_properties::{PROMISES, Scenario, Violation, cluster, of_programs};

pub(crate) use self::{
    breach::build_breach as breach_of,
    brief::{lines as brief_lines, text as brief_text},
    cause::add_undone,
    failing_id::FailingId,
    handlings::{callers::choose as choose_lines, sources::complete as complete_sources},
    needs::Needs,
};
use self::{brief::ShownEvents, origins::Origins, subject::Subject, timeline::Timeline, writes::Writes};
pub use self::{
    key::{Decision, Race},
    steps::steps,
};
use crate::{
    plans::plan::Plan,
    runs::{engine::phases::BEYOND_LIMITS, judging::properties},
};

/// With more faults than this, few of them are related to the violation.
const FAULTS_MAX: usize = 4;

const TITLE_CHARS_MAX: usize = 160;

/// The properties that apply to every program's process.
const PROCESS_PROPERTIES: [&str; 5] = ["no_panic", "keeps_running", "starts_again", "everything_ends", BEYOND_LIMITS];

/// A run up to its violation.
struct Past<'a> {
    scenario: &'a dyn Scenario,
    records: &'a [Record],
    violation: &'a Violation,
    finding: Option<&'a Finding>,
    writes: Writes<'a>,
    has_bus: bool,
    detail: &'a Detail,
}

impl<'a> Past<'a> {
    fn of(scenario: &'a dyn Scenario, records: &'a [Record], violation: &'a Violation) -> Self {
        // A violation at the end of the run has the step 0. The record after that of a violation may hold a trial's finding.
        let end = records.partition_point(|record| violation.step == 0 || record.step <= violation.step);
        let writes = Writes::of(&records[..end], scenario.has_programs_on_bus());
        let finding = records.get(end).and_then(trial::finding_in).filter(|it| it.violates(violation.property));
        Self {
            scenario,
            records: &records[..end],
            violation,
            finding,
            writes,
            has_bus: has_bus(records),
            detail: Detail::NONE,
        }
    }

    /// Whether the story is about events. The story of a program that crashes or does not respond is not, even on a bus.
    fn is_about_events(&self) -> bool {
        self.has_bus && !(self.scenario.has_programs_on_bus() && PROCESS_PROPERTIES.contains(&self.violation.property))
    }

    /// Whether the violated promise is one about services, rather than one of the bus or a handler's own check.
    fn is_of_service(&self) -> bool {
        let mut promises = PROMISES.iter().chain(cluster::PROMISES).chain(of_programs::PROMISES);
        let is_of_bus = promises.any(|promise| promise.name == self.violation.property);
        let is_of_handler =
            self.at(self.violation.step).is_some_and(|it| matches!(it.what, What::HandlerChecked { .. }));
        // A program reports such a check itself, so no record has it.
        !is_of_bus && !is_of_handler && self.violation.property != dacapo_properties::handlers::TRANSACTIONS.name
    }

    /// Whether the violated property is an invariant that the application itself has stated, on a bus.
    fn is_of_invariant(&self) -> bool {
        self.is_about_events() && self.is_of_service() && properties::named(self.violation.property).is_none()
    }

    /// Whether any waiting timer may be why an invariant fails. A workflow or a fold leaves the ids of such timers undecided.
    fn may_lack_timer(&self) -> bool {
        let is_declared = self.scenario.declarations().list().iter().any(|it| it.name == self.violation.property);
        self.is_of_invariant() && !is_declared
    }

    fn is_stall(&self) -> bool {
        self.violation.property == "everything_ends"
    }

    /// The record of a step.
    fn at(&self, step: u64) -> Option<&'a Record> {
        self.records.get(usize::try_from(step.checked_sub(1)?).ok()?)
    }

    /// Whether the violation's message contains this name as a whole word.
    fn names(&self, name: &str) -> bool {
        self.offset_of(name).is_some()
    }

    /// The offset at which the message first contains this name as a whole word.
    fn offset_of(&self, name: &str) -> Option<usize> {
        let message = &self.violation.message;
        let in_word = |c: char| c.is_alphanumeric() || matches!(c, '-' | '_');
        let is_whole =
            |at: usize| !message[..at].ends_with(in_word) && !message[at + name.len()..].starts_with(in_word);
        message.match_indices(name).map(|(at, _)| at).find(|at| is_whole(*at))
    }
}

/// Like `explain`, and also uses the run's detail. A detail whose cause has been marked already holds the story.
pub(crate) fn explain_with(
    scenario: &dyn Scenario,
    plan: &Plan,
    records: &[Record],
    detail: &Detail,
    violation: &Violation,
) -> Vec<Line> {
    if !detail.story.is_empty() {
        return detail.story.clone();
    }
    explain_knowing(scenario, plan, (records, detail), violation, &Needs::default())
}

/// Builds the story, using what further runs have shown that the violation needs.
pub(crate) fn explain_knowing(
    scenario: &dyn Scenario,
    plan: &Plan,
    (records, detail): (&[Record], &Detail),
    violation: &Violation,
    needs: &Needs,
) -> Vec<Line> {
    let past = Past { detail, ..Past::of(scenario, records, violation) };
    if let Some(story) = trial::story(&past, plan) {
        return made_readable(story);
    }
    if !past.is_about_events() {
        let mut story = Timeline::of(&past, plan).story();
        if past.has_bus {
            story.extend(time::sentences(&past, plan, None).into_iter().map(|text| LineKind::Sentence.line(text)));
        }
        return made_readable(story);
    }
    let subject = if past.is_of_service() { Subject::of(&past, plan) } else { None };
    let mut shown = ShownEvents::default();
    let handlings_story = handlings::story::of(&past, plan, subject.as_ref(), needs, &mut shown);
    let mut story = handlings_story.unwrap_or_else(|| {
        let sentences = messages::sentences(&past, plan).into_iter().map(|text| LineKind::Sentence.line(text));
        sentences.chain(handlings::story::of_fold(&past)).collect()
    });
    // A closing line that names the pattern of the mistake stays last.
    let pattern = story.pop_if(|line| line.kind == LineKind::Pattern);
    for sentence in time::sentences(&past, plan, subject.as_ref()) {
        time::insert(&mut story, sentence);
    }
    story.extend(rule::lines(&past, plan));
    story.extend(pattern);
    if past.is_of_invariant() && !plan.has_trial() {
        story.splice(..0, [needs.opening(&past, plan), request_lines(&past, plan, subject.as_ref(), &shown)].concat());
        title_from_message(&mut story, violation);
    }
    if !detail.secrets.is_empty() {
        for line in &mut story {
            for text in line.brief.iter_mut().chain([&mut line.text]) {
                *text = crate::plans::secrets::masked(text, &detail.secrets);
            }
        }
    }
    made_readable(story)
}

fn request_lines(past: &Past<'_>, plan: &Plan, subject: Option<&Subject<'_>>, shown: &ShownEvents<'_>) -> Vec<Line> {
    // In a large plan, a race is explained by its two decisions alone.
    let is_race = key::History::of(past).is_some_and(|history| history.is_violating_race());
    if is_race && plan.operations.len() > timeline::IN_ORDER_MAX {
        return Vec::new();
    }
    let (origins, keys) = (Origins::of(past, plan), subject.map_or_default(Subject::keys));
    let wanted = origins.of_keys(&keys).iter().map(|origin| origin.operation.id).collect();
    let Some((heading, listed)) = timeline::requests_in_order(past, &wanted) else { return Vec::new() };
    brief::requests(heading, listed, &origins, shown)
}

/// Uses the invariant's message as the title of a story that has identified no mistake.
fn title_from_message(story: &mut [Line], violation: &Violation) {
    if story.iter().all(|line| line.mistake.is_none())
        && let Some(last) = story.last_mut()
    {
        last.mistake = violation.message.lines().next().map(|message| clipped(message, TITLE_CHARS_MAX));
    }
}

/// Marks the programs' actions that appear in the story of [`explain_with`].
pub(crate) fn mark_actions(
    scenario: &dyn Scenario,
    plan: &Plan,
    records: &[Record],
    detail: &mut Detail,
    violation: &Violation,
) {
    let past = Past { detail, ..Past::of(scenario, records, violation) };
    let (shown, deciding) = if let Some(cause) = trial::cause(&past, plan) {
        (cause.shown, cause.deciding)
    } else {
        let timeline = Timeline::of(&past, plan);
        (timeline.shown, timeline.deciding)
    };
    for action in &mut detail.actions {
        (action.is_told, action.is_deciding) = (shown.contains(&action.id), deciding.contains(&action.id));
    }
}

fn made_readable(mut story: Vec<Line>) -> Vec<Line> {
    for line in &mut story {
        for text in line.brief.iter_mut().chain([&mut line.text]) {
            *text = readable(text).to_string();
        }
        if let Some(comparison) = &mut line.comparison {
            comparison.rewrite(&|text| readable(text).to_string());
        }
    }
    story
}

/// The requests with their responses, and the faults, one per line. It is empty if the story of [`explain`] is just that.
pub(crate) fn timeline(scenario: &dyn Scenario, plan: &Plan, records: &[Record], violation: &Violation) -> Vec<String> {
    let past = Past::of(scenario, records, violation);
    if past.is_about_events() { as_text(&made_readable(Timeline::of(&past, plan).story())) } else { Vec::new() }
}

/// The steps that [`explain`] describes for a run without a bus, and the violation's own step.
pub(crate) fn listed_steps(
    scenario: &dyn Scenario,
    plan: &Plan,
    records: &[Record],
    detail: &Detail,
    violation: &Violation,
) -> Vec<u64> {
    let mut steps = Timeline::of(&Past { detail, ..Past::of(scenario, records, violation) }, plan).steps();
    if violation.step > 0 && steps.last() != Some(&violation.step) {
        steps.push(violation.step);
    }
    steps
}

/// The operations that touch what the violation names.
pub(crate) fn named_operations(scenario: &dyn Scenario, records: &[Record], violation: &Violation) -> Vec<u64> {
    timeline::named_operations(&Past::of(scenario, records, violation))
}

/// The decisions that raced with each other, if a race led to the violation.
pub fn race(scenario: &dyn Scenario, records: &[Record], violation: &Violation) -> Option<Race> {
    key::History::of(&Past::of(scenario, records, violation))?.race()
}
