//! `dacapo events`: queries the events of a store, a recorded run or a running bus.
//!
//! All sources take the same [`Query`], page by page with a cursor. `--follow` repeats the query after the last position, so
//! no event is missed or repeated; a bus is followed by its stream. If the log is replaced meanwhile, positions name other
//! events, so all events of the new log are printed.

mod forms;
mod source;

use std::{collections::BTreeSet, fmt::Write as _, sync::Arc, time::Duration};

use dacapo_core::{Data, Event, EventId, Position, WallTime, bookkeeping::REQUEST_ANSWERED, store::Query};
use dacapo_picture::{calendar, words::count};
use dacapo_reporting::{
    filter::{EventOutcomes, Filter},
    graph::Graph,
    log::BeyondEnd,
    tree,
};
use dacapo_service::{Client, client::Followed};
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
    faint,
    interrupt::Interrupt,
};
use source::Source;

use crate::arguments::EventsArguments;

/// How often `--follow` asks for new events: soon enough for people, and little load for a disk.
const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// The note that `--follow` prints when the log was replaced.
const REPLACED: &str = "the log was replaced, for instance by a restored backup; all events of the new one follow";
/// Longer payloads are cut in the table; `--json` prints all of them.
const DATA_CHARS_MAX: usize = 100;

/// Prints the events.
pub(crate) fn run(terminal: &Terminal, arguments: &EventsArguments) -> anyhow::Result<Exit> {
    let filter = Filter::parse(&arguments.filter).map_err(|error| Usage::error(error.to_string()))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(show(terminal, arguments, filter))
}

async fn show(terminal: &Terminal, arguments: &EventsArguments, filter: Filter) -> anyhow::Result<Exit> {
    let mut source = Source::open(arguments, terminal.is_json())?;
    let filter = source.resolve_filter(filter).await?;
    if let Some(beyond) = source.beyond_end(&filter).await? {
        return Err(Usage::error(beyond.to_string()));
    }
    let query = filter.query(None).map_err(|error| Usage::error(error.to_string()))?;
    if arguments.forms {
        return forms::list(terminal, &mut source, &filter, query).await;
    }
    // With `--limit` or `--tree`, events are collected first. All others are printed as they are read, after `read_at`.
    let (events, read_at) = match arguments.limit {
        Some(limit) => read_newest(&mut source, &filter, &query, limit as usize).await?,
        None if arguments.tree => read_tree(terminal, &mut source, &filter, &query).await?,
        None => (Vec::new(), Position::ZERO),
    };
    if arguments.tree {
        if arguments.limit.is_some() {
            for event in &events {
                terminal.object("event", &**event);
            }
        }
        for line in tree::lines(&graph(&events, &mut source).await?) {
            terminal.line(line);
        }
        return Ok(Exit::Passed);
    }
    let mut shown = events.len() as u64;
    for event in &events {
        print_event(terminal, event);
    }
    if arguments.follow
        && let Source::Bus(bus) = &source
    {
        follow_bus(terminal, bus, &filter, Query { cursor: Some(read_at), ..query }).await?;
        return Ok(Exit::Passed);
    }
    if arguments.limit.is_none() || arguments.follow {
        shown +=
            stream(terminal, &mut source, &filter, Query { cursor: Some(read_at), ..query }, arguments.follow).await?;
    }
    if !terminal.is_json() && !arguments.follow {
        terminal.note(faint(count(shown, "event", "events")));
    }
    Ok(Exit::Passed)
}

/// Prints the events after the query's cursor, and returns their number. With `follow`, it polls until Ctrl-C, and starts
/// again from the beginning if the log is replaced.
async fn stream(
    terminal: &Terminal,
    source: &mut Source,
    filter: &Filter,
    mut query: Query,
    follow: bool,
) -> anyhow::Result<u64> {
    let interrupt = if follow { Some(Interrupt::listen()?) } else { None };
    let mut shown = 0;
    loop {
        let page = source.read_matching(&query, filter).await?;
        if let Some(after) = query.cursor
            && !follow
            && page.read_at < after
        {
            // The log was replaced between two pages, so what was printed is incomplete.
            return Err(Usage::error(BeyondEnd::new(after, page.read_at).to_string()));
        }
        for event in &page.events {
            print_event(terminal, event);
            shown += 1;
        }
        if terminal.is_closed() {
            return Ok(shown);
        }
        // The next page; or else the end, unless `follow` has provided an `interrupt`.
        match (page.next, &interrupt) {
            (Some(next), _) => query.cursor = Some(next),
            (None, None) => return Ok(shown),
            (None, Some(interrupt)) => {
                query.cursor = query.cursor.max(Some(page.read_at));
                // Remember the last event, to detect whether the log is replaced during the pause.
                let last = identity_at(source, page.read_at).await?;
                tokio::select! {
                    biased;
                    () = interrupt.wait() => return Ok(shown),
                    () = tokio::time::sleep(POLL_INTERVAL) => {}
                }
                if identity_at(source, page.read_at).await? != last {
                    terminal.note(REPLACED);
                    query.cursor = Some(Position::ZERO);
                }
            }
        }
    }
}

/// The id and the time of the event at a position; none if the log ends before it. Its data may be erased at any time.
async fn identity_at(source: &mut Source, position: Position) -> anyhow::Result<Option<(EventId, WallTime)>> {
    let Some(before) = position.0.checked_sub(1) else { return Ok(None) };
    let query = Query { cursor: Some(Position(before)), limit: 1, ..Query::default() };
    Ok(source.read_page(&query).await?.events.pop().map(|event| (event.id.clone(), event.time)))
}

/// Prints a bus's events after the query's cursor, until Ctrl-C. If its log is replaced, all of the new one is printed.
async fn follow_bus(terminal: &Terminal, bus: &Client, filter: &Filter, query: Query) -> anyhow::Result<()> {
    let interrupt = Interrupt::listen()?;
    let mut events = tokio::select! {
        biased;
        () = interrupt.wait() => return Ok(()),
        events = bus.follow(query) => events?,
    };
    while !terminal.is_closed() {
        let next = tokio::select! {
            biased;
            () = interrupt.wait() => return Ok(()),
            next = events.next() => next,
        };
        match next.transpose()? {
            Some(Followed::Event(event)) => {
                if filter.matches(&event, &EventOutcomes::default()) {
                    print_event(terminal, &event);
                }
            }
            Some(Followed::LogReplaced) => terminal.note(REPLACED),
            None => return Ok(()),
        }
    }
    Ok(())
}

/// The causation graph of the events. An event whose cause is in the log, but hidden by the filter, is not an orphan.
async fn graph(events: &[Arc<Event>], source: &mut Source) -> anyhow::Result<Graph> {
    let own: BTreeSet<&EventId> = events.iter().map(|event| &event.id).collect();
    let outside: BTreeSet<EventId> =
        events.iter().filter_map(|event| event.causation.clone()).filter(|cause| !own.contains(cause)).collect();
    let mut elsewhere = BTreeSet::new();
    for id in outside {
        let query = Query { id: Some(id.clone()), limit: 1, ..Query::default() };
        if !source.read_page(&query).await?.events.is_empty() {
            elsewhere.insert(id);
        }
    }
    Ok(Graph::of(events, &elsewhere))
}

/// All matching events, and the end of the log. With `--json` they are printed here, since they lose the data that a tree
/// does not show.
async fn read_tree(
    terminal: &Terminal,
    source: &mut Source,
    filter: &Filter,
    query: &Query,
) -> anyhow::Result<(Vec<Arc<Event>>, Position)> {
    let mut query = query.clone();
    let mut found = Vec::new();
    loop {
        let page = source.read_matching(&query, filter).await?;
        for mut event in page.events {
            terminal.object("event", &*event);
            if event.event_type.as_str() != REQUEST_ANSWERED {
                Arc::make_mut(&mut event).data = Data::null();
            }
            found.push(event);
        }
        match page.next {
            Some(next) => query.cursor = Some(next),
            None => return Ok((found, page.read_at)),
        }
    }
}

/// The newest matching events, oldest first, and the end of the log when the first page was read.
async fn read_newest(
    source: &mut Source,
    filter: &Filter,
    query: &Query,
    limit: usize,
) -> anyhow::Result<(Vec<Arc<Event>>, Position)> {
    let mut query = Query { newest_first: true, ..query.clone() };
    let mut found = Vec::new();
    let mut read_at = None;
    loop {
        let page = source.read_matching(&query, filter).await?;
        let read_at = *read_at.get_or_insert(page.read_at);
        found.extend(page.events);
        match page.next {
            Some(next) if found.len() < limit => query.cursor = Some(next),
            _ => {
                found.sort_unstable_by_key(|event| std::cmp::Reverse(event.position));
                found.truncate(limit);
                found.reverse();
                return Ok((found, read_at));
            }
        }
    }
}

fn print_event(terminal: &Terminal, event: &Event) {
    terminal.object("event", event);
    terminal.line(format_args!(
        "{:>7}  {}  {:<24} {:<24} {:<14} {}",
        event.position,
        faint(calendar::show(event.time)),
        event.event_type,
        format!("{}@{}", event.key, event.version),
        event.source,
        preview(event.data.as_str()),
    ));
}

/// The beginning of a payload, on one line. Control characters and bidirectional overrides are written as the equivalent
/// JSON escape sequences.
fn preview(data: &str) -> String {
    let is_bidi = |letter: char| matches!(letter, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let mut shown = String::new();
    let mut letters = data.chars();
    for letter in letters.by_ref().take(DATA_CHARS_MAX) {
        match letter {
            // In JSON these occur only as whitespace, never within strings.
            '\r' | '\n' | '\t' => shown.push(' '),
            letter if letter.is_control() || is_bidi(letter) => {
                // Writing to a text cannot fail.
                let _ = write!(shown, "\\u{:04x}", u32::from(letter));
            }
            letter => shown.push(letter),
        }
    }
    if letters.next().is_some() {
        shown.push('…');
    }
    shown
}
