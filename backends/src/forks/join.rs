//! Creates a join: the events of two logs in one.
//!
//! Each log keeps its own order, so causes precede their effects and versions count up whatever the clocks did. Between
//! the two logs, the earlier event comes first. A shared event is written once, where it is first met.

use std::{collections::VecDeque, sync::Arc};

use dacapo_core::{
    CorrelationId, Event, Position,
    access::token_key,
    origin::{JOINED_BY, Origin},
    personal::Book,
    store::StoreError,
};

use super::{
    Conflicts, LogScan, Made, Source, Target,
    compare::{Comparison, compare},
    joined_services,
    writer::Writer,
};

/// Maps positions between the sources and the join. Each list is indexed by position, and 0 stands for none.
pub(super) struct PositionMap {
    /// For each source: the position in the join.
    pub(super) new: [Vec<Position>; 2],
    /// For the join: the positions in the sources.
    pub(super) old: Vec<[Position; 2]>,
}

/// Joins two stores. With conflicts, nothing is written. It needs 32 bytes of memory for each event of the two.
pub fn join(sources: &mut [Source; 2], target: &Target<'_>) -> Result<Result<Made, Conflicts>, StoreError> {
    sources.iter().try_for_each(|it| it.reader.check_has_values().and_then(|()| it.reader.check_has_requests()))?;
    for source in sources.iter_mut() {
        if Origin::read(&mut source.reader)?.is_some_and(|it| it.has_placeholders) {
            let why = format!(
                "{} is a fork without personal values; make a fork that is to be joined with --keep-tokens",
                source.name
            );
            return Err(StoreError::NotAStore(why));
        }
    }
    let mode = sources[0].reader.mode() & sources[1].reader.mode();
    let standings = [sources[0].reader.standing()?, sources[1].reader.standing()?];
    let ends = standings.each_ref().map(|it| it.end);
    let comparison = compare(sources, ends)?;
    if comparison.conflicts != Conflicts::default() {
        return Ok(Err(comparison.conflicts));
    }
    let book = Some(book_of(sources)?).filter(|book| !book.is_empty());
    let mut writer = Writer::begin(target, standings[0].term.max(standings[1].term), book, mode)?;
    let mut scans = ends.map(LogScan::up_to);
    let positions = merge(sources, &mut scans, &comparison, &mut writer)?;
    let end = writer.end;
    joined_services::write(sources, standings, &positions, &mut writer)?;
    // Revoke tokens that both logs have changed: one may have revoked it, and neither's holder may gain the other's name.
    writer.revoke(JOINED_BY, |name| comparison.merged.contains(&token_key(name)))?;
    // The join keeps timers from firing only if both sources do, as a fork may.
    let mut origin = Origin { new_chain: true, holds_timers: true, ..Origin::default() };
    for (source, scan) in sources.iter_mut().zip(scans) {
        origin.from.push(source.verify(scan.head)?);
        origin.holds_timers &= Origin::read(&mut source.reader)?.is_some_and(|own| own.holds_timers);
    }
    writer.finish(origin, end, None).map(Ok)
}

/// Collects the fields that either store has declared personal, and the persons whom either has forgotten.
fn book_of(sources: &mut [Source; 2]) -> Result<Book, StoreError> {
    let mut events = [sources[0].all(Book::query())?, sources[1].all(Book::query())?].concat();
    events.sort_by_key(|event| event.time);
    let mut book = Book::default();
    // Positions change in a join, so they are zeroed. Values from before a lifted forgetting are deleted when its event is written.
    for event in events {
        book.apply(&Arc::new(Event { position: Position::ZERO, ..Arc::unwrap_or_clone(event) }));
    }
    Ok(book)
}

/// Writes the events of both logs. A *side* is the index of a source, and an event's *twin* is the same event on the other side.
fn merge(
    sources: &mut [Source; 2],
    scans: &mut [LogScan; 2],
    comparison: &Comparison,
    writer: &mut Writer<'_>,
) -> Result<PositionMap, StoreError> {
    let new = comparison.twins.each_ref().map(|twins| vec![Position::ZERO; twins.len()]);
    let mut positions = PositionMap { new, old: vec![[Position::ZERO; 2]] };
    let mut pages = [VecDeque::<Arc<Event>>::new(), VecDeque::new()];
    let mut side: usize = 0;
    loop {
        for ((page, scan), source) in pages.iter_mut().zip(&mut *scans).zip(&mut *sources) {
            if page.is_empty() {
                *page = scan.next_page(&mut source.reader)?.unwrap_or_default();
            }
        }
        // Switch if this log has ended, or the other's next event is strictly earlier. So a batch stays together.
        let switches = match (pages[side].front(), pages[1 - side].front()) {
            (None, _) => true,
            (Some(own), other) => other.is_some_and(|other| other.time < own.time),
        };
        if switches {
            side = 1 - side;
        }
        let Some(mut event) = pages[side].pop_front() else { return Ok(positions) };
        let at = event.position.0 as usize;
        let is_written_as_twin = positions.new[side][at] != Position::ZERO;
        if is_written_as_twin {
            continue;
        }
        let mut old = [Position::ZERO; 2];
        old[side] = event.position;
        old[1 - side] = comparison.twins[side][at];
        // Only the second log's ids give way.
        if side == 1 {
            rename_ids(Arc::make_mut(&mut event), comparison);
        }
        let position = writer.append(event)?;
        for (new, old) in positions.new.iter_mut().zip(old).filter(|(_, old)| *old != Position::ZERO) {
            new[old.0 as usize] = position;
        }
        positions.old.push(old);
    }
}

fn rename_ids(event: &mut Event, Comparison { renamed, .. }: &Comparison) {
    for id in [&mut event.id].into_iter().chain(&mut event.causation) {
        if let Some(other) = renamed.get(id) {
            id.clone_from(other);
        }
    }
    if let Some(other) = renamed.get(event.correlation.as_str()) {
        event.correlation = CorrelationId::of(other.clone());
    }
}
