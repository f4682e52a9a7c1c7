//! What a story says of time: the jumps of the clocks, and the timers that still wait at the end.

use dacapo_core::{
    Event, Key,
    finding::{Line, LineKind},
    timer,
    trace::{Record, What},
};
use dacapo_picture::words::count;

use super::{FAULTS_MAX, Past, subject::Subject};
use crate::{
    plans::plan::{Plan, time_jump},
    runs::engine::waiting_timers::WaitingTimers,
};

/// At most this many jumps are described, and this many timers.
const SHOWN_MAX: usize = 3;

pub(super) fn sentences(past: &Past<'_>, plan: &Plan, subject: Option<&Subject<'_>>) -> Vec<String> {
    let end_us = past.records.last().map_or(0, |record| record.at.0);
    let mut sentences = jumps(past, plan, subject);
    sentences.extend(plan.describe_time_jumps(end_us));
    // If a waiting timer may be the cause, the story begins with the timers instead.
    if !past.may_lack_timer() {
        sentences.extend(waiting_timers(past));
    }
    sentences
}

/// Adds a sentence that the story lacks: at its time if the story's sentences have times, or else at the end.
pub(super) fn insert(story: &mut Vec<Line>, sentence: String) {
    if story.iter().any(|line| line.text == sentence) {
        return;
    }
    let first_after =
        |own: f64| story.iter().position(|line| line.kind == LineKind::Sentence && seconds_of(&line.text) > Some(own));
    let has_times = story.first().is_some_and(|line| seconds_of(&line.text).is_some());
    let index = seconds_of(&sentence).filter(|_| has_times).and_then(first_after).unwrap_or(story.len());
    story.insert(index, LineKind::Sentence.line(sentence));
}

/// The time of a sentence that begins like `At 1.500s`.
fn seconds_of(sentence: &str) -> Option<f64> {
    sentence.strip_prefix("At ")?.split_once("s ")?.0.parse().ok()
}

/// Describes the latest jumps that matter.
fn jumps(past: &Past<'_>, plan: &Plan, subject: Option<&Subject<'_>>) -> Vec<String> {
    let jumps = jumps_that_matter(past, plan, subject);
    let (others, shown) = jumps.split_at(jumps.len().saturating_sub(SHOWN_MAX));
    let describe = |jump: &&Record| Some(format!("At {} the simulator {}.", jump.at, time_jump::recorded(jump)?));
    let mut sentences: Vec<String> = shown.iter().filter_map(describe).collect();
    if !others.is_empty() {
        sentences.push(format!("The clocks make {}.", count(others.len() as u64, "other jump", "other jumps")));
    }
    sentences
}

/// The jumps that are made for a key of the failing id, or fire one of its timers. A plan with few faults may need their jumps
/// too. Without an id, the keys are those that the violation names; if no jump is for one, all may matter.
pub(super) fn jumps_that_matter<'a>(past: &Past<'a>, plan: &Plan, subject: Option<&Subject<'_>>) -> Vec<&'a Record> {
    let keys = subject.map(Subject::keys);
    let is_own = |key: &str| match &keys {
        Some(keys) => keys.contains(key),
        None => key.contains(char::is_alphabetic) && key.contains(char::is_numeric) && past.names(key),
    };
    let fires_own_timer = |record: &Record| {
        let What::CommitDurable { commit } = &record.what else { return false };
        commit.events.iter().any(|it| it.id.as_str().starts_with(timer::ID_PREFIX) && is_own(it.key.as_str()))
    };
    let (mut all, mut own) = (Vec::new(), Vec::new());
    // Each part begins with a jump, but for the first.
    for part in past.records.chunk_by(|_, next| time_jump::recorded(next).is_none()) {
        let (jump, Some(words)) = (&part[0], time_jump::recorded(&part[0])) else { continue };
        let may_be_needed = jump.at.0 < plan.settings.duration_us && plan.faults.len() <= FAULTS_MAX;
        if may_be_needed || words.split([' ', ',']).any(is_own) || part.iter().any(fires_own_timer) {
            own.push(jump);
        }
        all.push(jump);
    }
    if subject.is_none() && own.is_empty() { all } else { own }
}

/// Describes the timers that still wait, if the violation is at the end of the run (step 0). Those of named keys come first.
pub(super) fn waiting_timers(past: &Past<'_>) -> Option<String> {
    if past.violation.step > 0 {
        return None;
    }
    let mut log: Vec<&Event> = Vec::new();
    for record in past.records {
        match &record.what {
            What::CommitDurable { commit } | What::Found { commit } => log.extend(commit.events.iter().map(|it| &**it)),
            What::LogReplaced { position, .. } => log.retain(|event| event.position <= *position),
            _ => {}
        }
    }
    let mut timers = WaitingTimers::default();
    for event in &log {
        timers.observe(event);
    }
    let is_named = |key: &Key| past.names(key.as_str());
    let mut waiting: Vec<_> = timers.iter().collect();
    if waiting.is_empty() {
        return None;
    }
    waiting.sort_by_cached_key(|(timer, due)| (!is_named(&timer.key), *due));
    let (now, mut named) = (log.last()?.time, Vec::new());
    for (timer, due) in waiting.iter().take(SHOWN_MAX) {
        let left = time_jump::length(due.0.saturating_sub(now.0));
        named.push(format!("{} of {} (due in {left})", timer.name, timer.key));
    }
    let more = if waiting.len() > SHOWN_MAX { ", and others" } else { "" };
    let all = count(waiting.len() as u64, "timer still waits", "timers still wait");
    Some(format!("At the end {all}: {}{more}.", named.join(", ")))
}

#[cfg(test)]
mod tests {
    use dacapo_core::Timestamp;

    use super::*;

    #[test]
    fn a_jump_is_reported_once_and_at_its_time() {
        let [held, expired, jump] =
            [2, 10, 9].map(|seconds| format!("At {} it happens.", Timestamp(seconds * 1_000_000)));
        let (detail, waiting) = ("It emits Held.", "At the end 2 timers still wait.");
        let mut story =
            vec![LineKind::Sentence.line(&held), LineKind::Detail.line(detail), LineKind::Sentence.line(&expired)];
        for sentence in [&jump, &jump, waiting] {
            insert(&mut story, sentence.to_owned());
        }
        let shown: Vec<&str> = story.iter().map(|line| line.text.as_str()).collect();
        assert_eq!(shown, [&held, detail, &jump, &expired, waiting]);
    }
}
