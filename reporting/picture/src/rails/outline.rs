//! Decides in which order the events of an id are shown, and which are collapsed ("folded") into one line.
//!
//! * Lines follow the log. Only the record of a request moves up, before the events that it wrote.
//! * The middle of a stretch that repeats is folded. So is the middle of a history that is still long.
//! * A marked event is never folded, nor are its nearest causes and neighbours.

use std::{collections::BTreeSet, sync::Arc};

use dacapo_core::{Event, Position};

use crate::repeats;

/// This many lines are shown at each end of a long history.
const END_LINES: usize = 50;
/// This many causes of a marked event are shown, and this many lines on each side of it.
const CONTEXT_LINES: usize = 3;

/// An event, or several that are folded.
#[derive(Clone, Copy)]
#[expect(missing_docs, reason = "each variant explains its fields")]
pub enum Line {
    /// One event, by its index. `cause` is the line of its nearest cause that is shown.
    Event { index: usize, cause: Option<usize> },
    /// A number of folded events, starting at the index `first`.
    Fold { first: usize, events: usize, is_repeat: bool },
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Visibility {
    Shown,
    Repeated,
    Cut,
}

/// Returns the lines. `events` are in log order, and `causes` is the result of [`crate::causes::among`] for them.
pub fn outline(events: &[Arc<Event>], causes: &[Option<usize>], marked: &BTreeSet<Position>) -> Vec<Line> {
    let order = display_order(events, causes);
    let mut lines = Vec::new();
    // For each event: its line, or else that of its nearest cause that is shown.
    let mut anchors: Vec<Option<usize>> = vec![None; order.len()];
    for (&index, visibility) in order.iter().zip(visibilities(events, causes, &order, marked)) {
        let cause = causes[index].and_then(|cause| anchors[cause]);
        if visibility == Visibility::Shown {
            anchors[index] = Some(lines.len());
            lines.push(Line::Event { index, cause });
            continue;
        }
        anchors[index] = cause;
        let repeats = visibility == Visibility::Repeated;
        if let Some(Line::Fold { events, is_repeat, .. }) = lines.last_mut() {
            *events += 1;
            *is_repeat &= repeats;
        } else {
            lines.push(Line::Fold { first: index, events: 1, is_repeat: repeats });
        }
    }
    lines
}

/// The indices of the events, in the order of their lines.
fn display_order(events: &[Arc<Event>], causes: &[Option<usize>]) -> Vec<usize> {
    let mut order = Vec::with_capacity(events.len());
    let mut is_placed = vec![false; events.len()];
    for (index, cause) in causes.iter().enumerate() {
        // An event that has a cause but no `causation` was written by a request, whose record follows it in the log.
        let request = cause.filter(|_| events[index].causation.is_none());
        for next in request.into_iter().chain([index]) {
            if !std::mem::replace(&mut is_placed[next], true) {
                order.push(next);
            }
        }
    }
    order
}

/// Returns the visibility of each entry of `order`.
fn visibilities(
    events: &[Arc<Event>],
    causes: &[Option<usize>],
    order: &[usize],
    marked: &BTreeSet<Position>,
) -> Vec<Visibility> {
    let mut all = vec![Visibility::Shown; order.len()];
    let types: Vec<&str> = order.iter().map(|index| events[*index].event_type.as_str()).collect();
    for middle in repeats::middles(&types) {
        all[middle].fill(Visibility::Repeated);
    }
    let shown: Vec<usize> = (0..all.len()).filter(|place| all[*place] == Visibility::Shown).collect();
    if shown.len() > 2 * END_LINES + CONTEXT_LINES {
        all[shown[END_LINES]..shown[shown.len() - END_LINES]].fill(Visibility::Cut);
    }
    let mut near_causes = BTreeSet::new();
    for index in (0..events.len()).filter(|index| marked.contains(&events[*index].position)) {
        near_causes.extend(std::iter::successors(causes[index], |cause| causes[*cause]).take(CONTEXT_LINES));
    }
    for (place, index) in order.iter().enumerate() {
        if marked.contains(&events[*index].position) {
            all[place.saturating_sub(CONTEXT_LINES)..order.len().min(place + CONTEXT_LINES + 1)]
                .fill(Visibility::Shown);
        } else if near_causes.contains(index) {
            all[place] = Visibility::Shown;
        }
    }
    all
}
