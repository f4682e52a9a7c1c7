//! What a story says of time: the jumps of the clocks, and the timers that still wait at the end.

use std::cmp::Reverse;

use dacapo_core::{
    Event, Key, Timestamp,
    finding::{Line, LineKind},
    trace::What,
};
use dacapo_picture::words::count;

use super::Past;
use crate::{
    engine::waiting_timers::WaitingTimers,
    plan::{Plan, time_jump},
};

/// At most this many jumps are described, and this many timers.
const SHOWN_MAX: usize = 3;

pub(super) fn sentences(past: &Past<'_>, plan: &Plan) -> Vec<String> {
    let end_us = past.records.last().map_or(0, |record| record.at.0);
    let mut sentences = jumps(past, plan);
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

/// Describes the jumps for keys that the violation names, then those of faults. If there are none, it takes the latest jumps.
fn jumps(past: &Past<'_>, plan: &Plan) -> Vec<String> {
    let mut jumps: Vec<_> = past.records.iter().filter_map(|it| Some((it.at, time_jump::recorded(it)?))).collect();
    let is_key = |word: &&str| word.contains(char::is_alphabetic) && word.contains(char::is_numeric);
    let is_named = |words: &str| words.split([' ', ',']).filter(is_key).any(|key| past.names(key));
    let is_of_fault = |at: &Timestamp| at.0 < plan.settings.duration_us;
    jumps.sort_by_cached_key(|(at, words)| Reverse((is_named(words), is_of_fault(at), *at)));
    let relevant = jumps.iter().filter(|(at, words)| is_named(words) || is_of_fault(at)).count();
    let shown = if relevant > 0 { relevant } else { jumps.len() };
    let others = jumps.split_off(shown.min(SHOWN_MAX)).len() as u64;
    jumps.sort_unstable();
    let mut sentences: Vec<String> =
        jumps.iter().map(|(at, words)| format!("At {at} the simulator {words}.")).collect();
    if others > 0 {
        sentences.push(format!("The clocks make {}.", count(others, "other jump", "other jumps")));
    }
    sentences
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
