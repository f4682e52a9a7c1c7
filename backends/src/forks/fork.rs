//! Creates a fork: a copy of the log up to a moment, with what the services had done by then.

use std::{collections::BTreeMap, ops::RangeInclusive, sync::Arc};

use dacapo_core::{
    EventType, Key, Position, Term, WallTime,
    access::{TokenBook, token_key},
    bookkeeping::REQUEST_ANSWERED,
    moment::{Moment, MomentError},
    origin::{FORKED_BY, Origin},
    personal::{self, ALL_VALUES, Book, Change},
    store::{Completion, Query, Reader as _, ServiceRecord, StoreError, Taken},
};

use super::{LogScan, Made, Source, Target, former_types::types_at, writer::Writer};

/// How a store is forked. By default nothing that the original does happens again on the fork.
#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of its own")]
pub struct ForkOptions {
    /// The moment. One in the middle of a batch means the batch's end.
    pub at: Moment,
    /// Deliveries that were open at that moment are made, and timers have their effect.
    pub redeliver: bool,
    /// Timers have their effect.
    pub timers: bool,
    /// Tokens stay valid, unless they were revoked since. With this or `personal`, the fork may replace the original, and so
    /// keeps its personal values and recorded requests.
    pub keep_tokens: bool,
    /// Declared personal fields and the contents of recorded requests are moved out of all events, which begins a new chain.
    pub personal: bool,
}

/// Makes a fork.
///
/// # Errors
/// [`StoreError::NotAStore`] for what a person can correct, such as a moment that the log does not have.
pub fn fork(source: &mut Source, target: &Target<'_>, options: &ForkOptions) -> Result<Made, StoreError> {
    source.reader.check_has_values()?;
    if options.keep_tokens || options.personal {
        source.reader.check_has_requests()?;
    }
    let (end, time_at_end) = find_cut(source, &options.at)?;
    let standing = source.reader.standing()?;
    // The book says which fields are personal, and who is forgotten.
    let book = options.personal.then(|| Book::read(&mut source.reader)).transpose()?;
    let has_records = |source: &mut Source| {
        let query = Query { types: vec![EventType::of(REQUEST_ANSWERED)], limit: 1, ..Query::default() };
        source.reader.query(&query).map(|page| !page.events.is_empty())
    };
    if book.as_ref().is_some_and(Book::is_empty) && !has_records(source)? {
        let message = format!("no field of {} is personal; name them with `dacapo personal` first", source.name);
        return Err(StoreError::NotAStore(message));
    }
    let is_for_others = !options.keep_tokens && !options.personal;
    let drops_values = is_for_others && !Book::read(&mut source.reader)?.is_empty();
    let mut has_placeholders = drops_values || Origin::read(&mut source.reader)?.is_some_and(|it| it.has_placeholders);
    let mut services = Vec::new();
    for current in standing.services {
        // A service that was registered later starts at the fork's end, so that it does not handle all of the past again.
        let from_here = || current.types.iter().map(|it| Taken { since: end, ..it.clone() }).collect();
        let types = types_at(source, &current, end)?.or_else(|| (!options.redeliver).then(from_here));
        services.extend(types.map(|types| ServiceRecord { types, ..current }));
    }

    // As after a restore, the term is the time in milliseconds. It tells the fork's buses up to when the original may
    // have made the same calls.
    let runs_again = options.redeliver || options.timers;
    let term = if runs_again { standing.term.max(Term(target.now.0 / 1_000)) } else { standing.term };
    let mut writer = Writer::begin(target, term, book, source.reader.mode())?;
    let mut scan = LogScan::up_to(end);
    let mut passed_over = 0;
    while let Some(events) = scan.next_page(&mut source.reader)? {
        let mut completions: BTreeMap<Position, Vec<Completion>> = BTreeMap::new();
        for completion in source.reader.completions(&events.iter().map(|it| it.position).collect::<Vec<_>>())? {
            completions.entry(completion.position).or_default().push(completion);
        }
        for event in events {
            let without_values = is_for_others.then(|| personal::without_all(&event)).flatten();
            has_placeholders |= without_values.is_some();
            writer.append(without_values.map_or_else(|| event.clone(), Arc::new))?;
            let mut completions = completions.remove(&event.position).unwrap_or_default();
            // Keep the completions from before the cut.
            completions.retain(|it| {
                if let Some(last) = it.produced.last() {
                    return *last <= end;
                }
                // Without events, only its time tells. Close to the cut, it must not overtake an open delivery of its lane.
                let is_close = time_at_end.contains(&it.time);
                it.time < *time_at_end.start() || (is_close && writer.first_open(&it.service, &it.key).is_none())
            });
            for ServiceRecord { name, types, .. } in &services {
                let takes = Taken::find(types, &event.event_type).is_some_and(|it| event.position > it.since);
                match completions.iter().position(|it| it.service == *name) {
                    Some(index) => writer.complete(completions.swap_remove(index)),
                    None if takes && options.redeliver => writer.leave_open(name, &event),
                    None if takes => {
                        writer.skip(name, &event, FORKED_BY);
                        passed_over += 1;
                    }
                    None => {}
                }
            }
        }
    }
    let parent = source.verify(scan.head)?;
    // Read last, so that a person who was forgotten meanwhile is forgotten here too.
    let mut later = |query| source.all(Query { cursor: Some(end), ..query });
    for event in later(Book::query())? {
        writer.append(event)?;
    }
    if drops_values {
        // Instances then drop the states that they have stored of the original.
        writer.emit(Change::Forgotten(vec![Key::of(ALL_VALUES)]).event(Some(FORKED_BY)))?;
    }
    let token_changes = later(Query { types: TokenBook::types(), ..Query::default() })?;
    let has_changed_since = |name: &dacapo_core::TokenName| token_changes.iter().any(|it| it.key == token_key(name));
    writer.revoke(FORKED_BY, |name| !options.keep_tokens || has_changed_since(name))?;
    writer.register(services, standing.lanes, end);
    let holds_timers = !options.redeliver && !options.timers;
    let origin =
        Origin { from: vec![parent], new_chain: options.personal, passed_over, holds_timers, has_placeholders };
    writer.finish(origin, end, (!options.personal).then_some(scan.head))
}

/// Returns the fork's last position, and the range of time during which the source's log ended at that position.
fn find_cut(source: &mut Source, at: &Moment) -> Result<(Position, RangeInclusive<WallTime>), StoreError> {
    let mut end = at.position(&mut source.reader, None).map_err(|error| match error {
        MomentError::Store(error) => error,
        error => StoreError::NotAStore(error.to_string()),
    })?;
    // The loop ends only if there is no event at `end`, as at position 0.
    while let Some(before) = end.0.checked_sub(1) {
        let mut event_after =
            |cursor| source.reader.query(&Query { cursor: Some(cursor), limit: 1, ..Query::default() });
        let Some(last) = event_after(Position(before))?.events.pop() else { break };
        let until = match (event_after(end)?.events.pop(), at) {
            // Never cut within a batch, such as between the halves of a transfer. The events of a batch share time and source.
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
