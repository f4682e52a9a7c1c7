//! Chooses the form of a violation's story, and writes its ending.
//!
//! A story normally consists of the [scenes](super::scenes) of the failing id. There are two other forms: a race between two
//! decisions on one key, and an event that never reached the log.

use dacapo_core::{
    Event,
    finding::{Line, LineKind, Role},
    invocation::Kind,
    trace::What,
};
use dacapo_properties::Known;

use super::{
    Handlings,
    scenes::Scenes,
    signs::{Sign, Suspect, conclude},
    suspicion::rank_by_roles,
    unpublished,
    words::{deciding, placed},
};
use crate::{
    plans::plan::Plan,
    stories::explain::{
        Needs, Past,
        brief::ShownEvents,
        key::History,
        messages,
        subject::{Ending, Subject},
    },
};

/// Builds the story. Returns `None` if the violation is about neither a handler nor an id in the log.
/// `subject` is the failing id, with its events.
pub(in crate::stories::explain) fn of<'a>(
    past: &'a Past<'a>,
    plan: &'a Plan,
    subject: Option<&Subject<'a>>,
    needs: &Needs,
    shown: &mut ShownEvents<'a>,
) -> Option<Vec<Line>> {
    let handlings = Handlings::of(past);
    // Only the id of a declaration has a line of code.
    let is_declared = subject.is_some_and(|it| it.line.is_some());
    let is_at_event = subject.is_some_and(|it| it.ending == Ending::Violates);
    let dead_read_model = || handlings.dead_read_model().filter(|_| past.is_of_service() && !is_at_event);
    if !is_declared && let Some(failed) = handlings.quoted().or_else(dead_read_model) {
        return Some(handlings.story(plan, &Subject::of_key(past, &failed.handling.event.key)?, &[failed], shown));
    }
    // A read model that hangs is not caused by a handler.
    if !past.is_of_service() || past.violation.property == "read_models_keep_up" {
        return None;
    }
    let Some(subject) = subject else {
        let has_events = false;
        return unpublished::story(past, has_events).or_else(|| handlings.story_of_named_request());
    };
    let suspects = handlings.suspects(subject, needs);
    // If no event violates and no known mistake shows, an event that never reached the log may be the explanation.
    if !is_at_event
        && suspects.iter().all(|suspect| suspect.sign == Sign::None)
        && let Some(lost) = unpublished::story(past, true)
    {
        return Some(if is_declared {
            [handlings.story(plan, subject, &suspects, shown), lost].concat()
        } else {
            lost
        });
    }
    // A handler that read nothing cannot have lost a race.
    let has_read = handlings.producer_of(subject.last).is_none_or(|it| !it.deciding().reads.is_empty());
    let is_merely_late = !has_read && suspects.iter().any(|it| handlings.overtaker(it.handling).is_some());
    Some(match History::of(past) {
        Some(history) if !is_declared && !is_merely_late && history.is_violating_race() => {
            shown.all = history.shown();
            handlings.race(plan, &history, subject.last)
        }
        _ => handlings.story(plan, subject, &suspects, shown),
    })
}

/// A line about the fold in a program at which the violation was detected.
pub(in crate::stories::explain) fn of_fold(past: &Past<'_>) -> Option<Line> {
    let record = past.at(past.violation.step).filter(|_| past.scenario.has_programs_on_bus())?;
    let What::Applied { position, service, .. } = &record.what else { return None };
    let fold = past.detail.invocations.iter().rfind(|it| it.kind == Kind::Fold && it.position == *position)?;
    let event_type = &past.writes.at(*position)?.event_type;
    let line = LineKind::Sentence.line(format!("{} folds {event_type} into {}.", fold.host, fold.key));
    let mut line = deciding(line, Some(fold.stack.first()?), Some(Role::Fold));
    line.mistake = Some(format!("Wrong state after {event_type} in {service}"));
    Some(line)
}

impl<'a> Handlings<'a> {
    /// The story of a race: the versions of a key, which writer expected which, and the source lines of the last decision.
    fn race(&self, plan: &Plan, history: &History<'a>, last: &Event) -> Vec<Line> {
        let sentences = [history.sentences(), messages::mishaps(self.past, plan, &history.shown())].concat();
        let mut story: Vec<Line> = sentences.into_iter().map(|text| LineKind::Sentence.line(text)).collect();
        let Event { event_type, key, source, .. } = last;
        if let Some((run, line)) = self.emitter_of(last).zip(self.line_of(last)) {
            let cause = self
                .producer_of(last)
                .map_or("a request".to_owned(), |it| format!("{} on {}", it.event.event_type, it.event.key));
            let head = LineKind::Sentence.line(format!("At {} {} has decided that for {cause}.", run.at, run.host));
            story.push(placed(head, run.stack.first()));
            let is_state_shown = history.race().is_some_and(|race| race.before.is_some());
            if !is_state_shown && let Some(read) = run.reads.iter().find(|read| read.key == key.as_str()) {
                story.push(self.read_line(run, read, Some(Role::DecidingRead)));
            }
            story.push(deciding(
                LineKind::Detail.line(format!("It emits {event_type}.")),
                Some(line),
                Some(Role::StaleWrite),
            ));
        }
        conclude(&mut story, (format!("{event_type} is decided on a stale state in {source}"), None));
        story
    }

    fn story(
        &self,
        plan: &'a Plan,
        subject: &Subject<'a>,
        suspects: &[Suspect<'_, 'a>],
        shown: &mut ShownEvents<'a>,
    ) -> Vec<Line> {
        let mut known = Known::default();
        self.past.records.iter().for_each(|record| known.observe(record));
        let scenes = Scenes::new(self, plan, subject, suspects);
        let mut story = scenes.to_lines(&known, shown);
        let Subject { id, last, .. } = subject;
        let mut sentences = Vec::new();
        // A race for the last event's key is mentioned, unless the writer is known not to have read that key.
        if let Some(race) = History::until(self.past, last).filter(History::is_race).and_then(|it| it.race())
            && self.emitter_of(last).is_none_or(|run| run.reads.iter().any(|read| read.key == last.key.as_str()))
        {
            sentences.push(race.why);
        }
        let of_key: Vec<&Event> = self.events().filter(|event| event.key == last.key).collect();
        sentences.extend(self.past.scenario.state_words(&last.key, &of_key).map(|state| format!("Then {state}.")));
        story.extend(sentences.into_iter().map(|text| LineKind::Sentence.line(text)));

        // The line of the failed declaration. A violated rule ends the story with lines of its own instead.
        let line = subject.line.as_ref().filter(|_| !subject.is_of_rule);
        let is_unsatisfied = line.is_some() && subject.ending == Ending::Precedes;
        if is_unsatisfied || matches!(subject.ending, Ending::Stuck(_)) {
            story.push(LineKind::Sentence.line(format!("The last step of {id} is {}.", self.named(last))));
            story.extend(self.takers(&known, last, &scenes.suspected()));
        }
        if let Some(line) = line {
            let when = if subject.ending == Ending::Violates { last.event_type.as_str() } else { "rest" };
            let name = self.past.violation.property;
            story.push(LineKind::Failure.line(format!("{name} fails for {id} at {when}. [{line}]")));
        }
        if let Some(pattern) = suspects.first().and_then(|suspect| self.pattern(*suspect)) {
            conclude(&mut story, pattern);
        } else {
            rank_by_roles(&mut story, subject);
        }
        story
    }
}
