//! A fork: the log up to a moment, and what the services had done by then.

use std::{collections::BTreeMap, ops::RangeInclusive};

use dacapo_core::{
    Position, Term, WallTime,
    access::{TokenBook, token_key},
    moment::{Moment, MomentError},
    origin::{FORKED_BY, Origin},
    personal::Book,
    store::{Completion, Query, Reader as _, ServiceRecord, StoreError, Taken},
};

use super::{Made, Source, Target, Walk, former_types::types_at, writer::Writer};

/// How a store is forked. By default nothing that the original does happens again on the fork.
#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of its own")]
pub struct ForkOptions {
    /// The moment. In the midst of a batch it means the batch's end.
    pub at: Moment,
    /// What was open is delivered, and timers have their effect.
    pub redeliver: bool,
    /// Timers have their effect.
    pub timers: bool,
    /// Tokens stay valid, unless they were revoked since.
    pub keep_tokens: bool,
    /// Declared personal fields are moved out of all events, which begins a new chain.
    pub personal: bool,
}

/// Makes a fork.
///
/// # Errors
/// [`StoreError::NotAStore`] for what a person can correct, such as a moment that the log does not have.
pub fn fork(source: &mut Source, target: &Target<'_>, how: &ForkOptions) -> Result<Made, StoreError> {
    source.reader.has_its_values()?;
    let (end, until) = cut(source, &how.at)?;
    let standing = source.reader.standing()?;
    let book = how.personal.then(|| Book::read(&mut source.reader)).transpose()?;
    if book.as_ref().is_some_and(Book::is_empty) {
        let sentence = format!("no field of {} is personal; name them with `dacapo personal` first", source.name);
        return Err(StoreError::NotAStore(sentence));
    }
    let mut services = Vec::new();
    for today in standing.services {
        // A service that came later would do all of the past again.
        let from_here = || today.types.iter().map(|it| Taken { since: end, ..it.clone() }).collect();
        let types = types_at(source, &today, end)?.or_else(|| (!how.redeliver).then(from_here));
        services.extend(types.map(|types| ServiceRecord { types, ..today }));
    }

    // As after a restore, the term tells its buses up to when the original may have made the same calls.
    let runs_again = how.redeliver || how.timers;
    let term = if runs_again { standing.term.max(Term(target.now.0 / 1_000)) } else { standing.term };
    let (mut writer, mut walk, mut passed_over) =
        (Writer::begin(target, term, book, source.reader.mode())?, Walk::up_to(end), 0);
    while let Some(events) = walk.page(&mut source.reader)? {
        let mut ended: BTreeMap<Position, Vec<Completion>> = BTreeMap::new();
        for completion in source.reader.completions(&events.iter().map(|it| it.position).collect::<Vec<_>>())? {
            ended.entry(completion.position).or_default().push(completion);
        }
        for event in events {
            writer.append(event.clone())?;
            let mut ended = ended.remove(&event.position).unwrap_or_default();
            ended.retain(|it| match it.produced.last() {
                Some(last) => *last <= end,
                // Only its time tells when it was, and around the moment it must not overtake its lane.
                None => {
                    it.time < *until.start()
                        || (until.contains(&it.time) && writer.first_open(&it.service, &it.key).is_none())
                }
            });
            for ServiceRecord { name, types, .. } in &services {
                let takes = Taken::find(types, &event.event_type).is_some_and(|it| event.position > it.since);
                match ended.iter().position(|it| it.service == *name) {
                    Some(place) => writer.complete(ended.swap_remove(place)),
                    None if takes && how.redeliver => writer.leave_open(name, &event),
                    None if takes => {
                        writer.pass_over(name, &event, FORKED_BY);
                        passed_over += 1;
                    }
                    None => {}
                }
            }
        }
    }
    let parent = source.verified(walk.head)?;
    // Read last, so that a person who was forgotten meanwhile is forgotten here too.
    let mut later = |query| source.all(Query { cursor: Some(end), ..query });
    for event in later(Book::query())? {
        writer.append(event)?;
    }
    let changed = later(Query { types: TokenBook::types(), ..Query::default() })?;
    writer.void(FORKED_BY, |name| !how.keep_tokens || changed.iter().any(|it| it.key == token_key(name)))?;
    writer.register(services, standing.lanes, end);
    let holds_timers = !how.redeliver && !how.timers;
    let origin = Origin { from: vec![parent], new_chain: how.personal, passed_over, holds_timers };
    writer.finish(origin, end, (!how.personal).then_some(walk.head))
}

/// Where the fork ends, and for which time the log has ended there.
fn cut(source: &mut Source, at: &Moment) -> Result<(Position, RangeInclusive<WallTime>), StoreError> {
    let mut end = at.position(&mut source.reader, None).map_err(|error| match error {
        MomentError::Store(error) => error,
        error => StoreError::NotAStore(error.to_string()),
    })?;
    while let Some(before) = end.0.checked_sub(1) {
        let mut after = |cursor| source.reader.query(&Query { cursor: Some(cursor), limit: 1, ..Query::default() });
        let Some(last) = after(Position(before))?.events.pop() else { break };
        let until = match (after(end)?.events.pop(), at) {
            // Half of a transfer was never in the log. The events of a batch share time and source.
            (Some(next), _) if (next.time, &next.source) == (last.time, &last.source) => {
                end = next.position;
                continue;
            }
            (_, Moment::Time(time)) => *time,
            (Some(next), _) => WallTime(next.time.0.saturating_sub(1)),
            (None, _) => WallTime(u64::MAX),
        };
        return Ok((end, last.time..=until.max(last.time)));
    }
    Err(StoreError::NotAStore(format!(
        "{} has no event up to {at}, so there is nothing to fork; name a later moment",
        source.name
    )))
}
