//! A join: the events of two logs in one.
//!
//! Each log keeps its own order, so causes precede their effects and versions count up whatever the clocks did. Between
//! the two, the earlier event comes first. A shared event enters where it is met first.

use std::{collections::VecDeque, sync::Arc};

use dacapo_core::{
    CorrelationId, Event, Position,
    access::token_key,
    origin::{JOINED_BY, Origin},
    personal::Book,
    store::{Reader as _, StoreError},
};

use super::{
    Conflicts, Made, Source, Target, Walk,
    compare::{Comparison, compare},
    joined_services,
    writer::Writer,
};

/// Where the events went. Each list goes by position, and 0 stands for none.
pub(super) struct Places {
    /// For each source: the position in the join.
    pub(super) new: [Vec<Position>; 2],
    /// For the join: the positions in the sources.
    pub(super) old: Vec<[Position; 2]>,
}

/// Joins two stores. With conflicts, nothing is written. It needs 32 bytes of memory for each event of the two.
pub fn join(sources: &mut [Source; 2], target: &Target<'_>) -> Result<Result<Made, Conflicts>, StoreError> {
    sources.iter().try_for_each(|source| source.reader.has_its_values())?;
    let mode = sources[0].reader.mode() & sources[1].reader.mode();
    let standings = [sources[0].reader.standing()?, sources[1].reader.standing()?];
    let ends = standings.each_ref().map(|it| it.end);
    let comparison = compare(sources, ends)?;
    if comparison.conflicts != Conflicts::default() {
        return Ok(Err(comparison.conflicts));
    }
    let book = Some(book_of(sources)?).filter(|book| !book.is_empty());
    let mut writer = Writer::begin(target, standings[0].term.max(standings[1].term), book, mode)?;
    let mut walks = ends.map(Walk::up_to);
    let places = merge(sources, &mut walks, &comparison, &mut writer)?;
    let end = writer.end;
    joined_services::write(sources, standings, &places, &mut writer)?;
    // One of the two may have revoked it, and neither's holder is to gain the other's name.
    writer.void(JOINED_BY, |name| comparison.merged.contains(&token_key(name)))?;
    let mut origin = Origin { new_chain: true, holds_timers: true, ..Origin::default() };
    for (source, walk) in sources.iter_mut().zip(walks) {
        origin.from.push(source.verified(walk.head)?);
        let own = source.reader.query(&Origin::query())?.events.first().and_then(|event| Origin::of(event));
        origin.holds_timers &= own.is_some_and(|own| own.holds_timers);
    }
    writer.finish(origin, end, None).map(Ok)
}

/// What either store has declared personal, and whom either has forgotten.
fn book_of(sources: &mut [Source; 2]) -> Result<Book, StoreError> {
    let mut events = [sources[0].all(Book::query())?, sources[1].all(Book::query())?].concat();
    events.sort_by_key(|event| event.time);
    let mut book = Book::default();
    // Positions change. The values before a forgetting that was lifted are deleted when its event is written.
    for event in events {
        book.apply(&Arc::new(Event { position: Position::ZERO, ..Arc::unwrap_or_clone(event) }));
    }
    Ok(book)
}

fn merge(
    sources: &mut [Source; 2],
    walks: &mut [Walk; 2],
    comparison: &Comparison,
    writer: &mut Writer<'_>,
) -> Result<Places, StoreError> {
    let new = comparison.twins.each_ref().map(|twins| vec![Position::ZERO; twins.len()]);
    let mut places = Places { new, old: vec![[Position::ZERO; 2]] };
    let (mut pages, mut side): ([VecDeque<Arc<Event>>; 2], usize) = Default::default();
    loop {
        for ((page, walk), source) in pages.iter_mut().zip(&mut *walks).zip(&mut *sources) {
            if page.is_empty() {
                *page = walk.page(&mut source.reader)?.unwrap_or_default();
            }
        }
        // At the same time it stays on its side, so that a batch stays together.
        if pages[side].front().is_none_or(|own| pages[1 - side].front().is_some_and(|other| other.time < own.time)) {
            side = 1 - side;
        }
        let Some(mut event) = pages[side].pop_front() else { return Ok(places) };
        let at = event.position.0 as usize;
        if places.new[side][at] != Position::ZERO {
            continue;
        }
        let mut old = [comparison.twins[side][at]; 2];
        old[side] = event.position;
        if side == 1 {
            rename(Arc::make_mut(&mut event), comparison);
        }
        let position = writer.append(event)?;
        for (new, old) in places.new.iter_mut().zip(old).filter(|(_, old)| *old != Position::ZERO) {
            new[old.0 as usize] = position;
        }
        places.old.push(old);
    }
}

fn rename(event: &mut Event, Comparison { renamed, .. }: &Comparison) {
    for id in [&mut event.id].into_iter().chain(&mut event.causation) {
        if let Some(other) = renamed.get(id) {
            id.clone_from(other);
        }
    }
    if let Some(other) = renamed.get(event.correlation.as_str()) {
        event.correlation = CorrelationId::of(other.clone());
    }
}
