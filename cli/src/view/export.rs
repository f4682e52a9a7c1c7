//! `dacapo export`: a run, a selection of events, or the workflows of a log as one file.

use std::{
    io::{BufWriter, Write as _},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::Context as _;
use dacapo_backends::location::{self, Requests};
use dacapo_campaign::output::record::DIRECTORY;
use dacapo_check::Monitor;
use dacapo_core::Event;
use dacapo_picture::{
    detail::PACKETS,
    run::{Knew, Run},
};
use dacapo_reporting::{
    export::{
        dot, html, lines,
        svg::{self, Theme},
        workflows::{Workflows, declared_json},
    },
    filter::Filter,
    graph::Focus,
    log::{Anchor, Log},
    page::violations::judged_graph,
    run::judged_log,
};
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
    files,
};

use super::{open_check, open_monitor, read_campaigns, read_money};
use crate::{
    arguments::{ExportArguments, ThemeName},
    store,
};

/// At most this many events go into one file. Beyond that, the user must narrow the filter.
const EVENTS_MAX: usize = 20_000;
/// The most bytes of the events in a file that is rendered in memory. JSON Lines of a store are not.
const BYTES_MAX: usize = 128 << 20;
const NARROWER: &str = "use a narrower filter, such as corr:… or key:…";
/// How many events are read with one query.
const PAGE: usize = 1_000;

/// The format of a file, chosen by its extension.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Format {
    Html,
    Svg,
    Dot,
    JsonLines,
}

impl Format {
    fn of(path: &Path) -> anyhow::Result<Self> {
        match path.extension().and_then(|extension| extension.to_str()) {
            Some("html") => Ok(Self::Html),
            Some("svg") => Ok(Self::Svg),
            Some("dot") => Ok(Self::Dot),
            Some("jsonl") => Ok(Self::JsonLines),
            _ => Err(Usage::error(format!(
                "cannot tell the format of {} from its ending; use .html, .svg, .dot or .jsonl, .json for workflows, or .pcapng for Wireshark",
                path.display()
            ))),
        }
    }
}

/// Writes the file.
pub(crate) fn run(terminal: &Terminal, arguments: &ExportArguments) -> anyhow::Result<Exit> {
    let is_capture = arguments.output.extension().is_some_and(|ending| ending == "pcapng");
    let is_variants = arguments.output.extension().is_some_and(|ending| ending == "json");
    // A capture of packets and the variants of workflows have no `Format`.
    let format = if is_capture || is_variants { None } else { Some(Format::of(&arguments.output)?) };
    let has_svg_flags = arguments.rows.is_some() || arguments.theme.is_some();
    if has_svg_flags && format != Some(Format::Svg) {
        terminal.note("--rows and --theme are for .svg, and change nothing here");
    }
    if arguments.map && !matches!(format, Some(Format::Html | Format::Svg | Format::Dot)) {
        return Err(Usage::error("--map writes a picture; let the file end in .html, .svg or .dot"));
    }
    if !is_variants && !arguments.variants.is_empty() {
        terminal.note("--variants is for .json, and changes nothing here");
    }
    if (is_capture || format == Some(Format::JsonLines)) && arguments.invariants.is_some() {
        terminal.note("--invariants is for pictures and .json, and changes nothing here");
    }
    let path = locate(&arguments.what)?;
    let bytes = match format {
        _ if arguments.map || is_variants => {
            write_whole(&path, arguments, of_workflows(terminal, &path, arguments, format)?)?
        }
        Some(Format::JsonLines) if !Run::is_at(&path) => write_lines(terminal, &path, arguments)?,
        Some(format) => write_whole(&path, arguments, render(terminal, &path, arguments, format)?)?,
        None => write_whole(&path, arguments, read_packets(&path, arguments)?)?,
    };
    let file = arguments.output.display().to_string();
    terminal.object("exported", &serde_json::json!({ "file": file, "bytes": bytes }));
    terminal.line(format_args!("{file}, {bytes} bytes"));
    Ok(Exit::Passed)
}

/// Resolves `what`, which is a path, the address of a database, or the name of a run below `.dacapo/runs`. The name of a bug
/// means the run of its smallest plan, as for `replay`. With `-as-found`, it means that of the original plan.
pub(crate) fn locate(what: &Path) -> anyhow::Result<PathBuf> {
    if what.exists() || location::is_address(what) {
        return Ok(what.to_owned());
    }
    let name = what.to_string_lossy();
    let directories =
        [format!("{name}-small"), name.trim_end_matches("-as-found").to_owned(), format!("replay-{name}")];
    let recorded = directories.iter().map(|name| Path::new(DIRECTORY).join(name)).find(|path| Run::is_at(path));
    recorded.ok_or_else(|| {
        Usage::error(format!("there is neither a file nor a recorded run {name}; recorded runs are in {DIRECTORY}"))
    })
}

fn render(terminal: &Terminal, path: &Path, arguments: &ExportArguments, format: Format) -> anyhow::Result<String> {
    if Run::is_at(path) {
        let run = Run::open(path).map_err(|error| Usage::error(error.to_string()))?;
        if arguments.filter.is_empty() {
            of_run(&run, arguments, format)
        } else if !run.has_bus() {
            Err(Usage::error("a filter selects events, and a run of programs has none; leave it out"))
        } else {
            of_log(terminal, judged_log(&run)?.showing(Requests::Withheld), arguments, format)
        }
    } else {
        let log = open_store(path)?;
        of_log(terminal, log.with_monitor(judge(terminal, path, arguments)?), arguments, format)
    }
}

/// Judges a store to its end, by the rules that the viewer would use.
fn judge(terminal: &Terminal, store: &Path, arguments: &ExportArguments) -> anyhow::Result<Option<Arc<Monitor>>> {
    let Some(monitor) = open_monitor(terminal, arguments.invariants.as_deref(), Some(store))? else { return Ok(None) };
    terminal.note("judging the whole log first, to mark what breaks a rule; a long log takes a while");
    while !monitor.status().has_caught_up {
        anyhow::ensure!(!monitor.has_died(), "cannot judge the log, since its monitor has ended");
        if let Some(error) = monitor.status().error {
            anyhow::bail!("cannot judge the log: {error}");
        }
        monitor.refresh(Duration::from_secs(1));
    }
    Ok(Some(monitor))
}

/// Renders the map of workflows in a picture format, or their variants as JSON if `format` is `None`.
fn of_workflows(
    terminal: &Terminal,
    path: &Path,
    arguments: &ExportArguments,
    format: Option<Format>,
) -> anyhow::Result<String> {
    let filter = parse_filter(arguments)?;
    if !Workflows::can_take(&filter) {
        return Err(Usage::error(
            "workflows and their map are of a span of the log; filter only with after: and before:",
        ));
    }
    let mut log = if Run::is_at(path) {
        let run = Run::open(path).map_err(|error| Usage::error(error.to_string()))?;
        if !run.has_bus() {
            return Err(Usage::error(
                "no bus took part in this run, so it has no workflows; name a store or another run",
            ));
        }
        Log::of_run(&run)?
    } else {
        Log::open(path).map_err(|error| Usage::error(store::cli_error(error).to_string()))?
    };
    let store = Some(path).filter(|it| !Run::is_at(it));
    let mut check = open_check(terminal, arguments.invariants.as_deref(), store)?;
    if let Some(check) = &mut check {
        check.catch_up(terminal)?;
    }
    let snapshot = check.as_ref().map(|check| check.checker.snapshot()).transpose()?;
    let snapshot = snapshot.filter(|snapshot| snapshot.rules.has_workflows());
    if let Some(snapshot) = &snapshot {
        for doubt in snapshot.mistakes().into_iter().chain(snapshot.warnings()) {
            terminal.note(doubt);
        }
    }
    if let (Some(snapshot), None) = (&snapshot, format) {
        return Ok(declared_json(&mut log, &filter, snapshot, &read_campaigns(terminal, &arguments.variants)?)?);
    }
    if format.is_none() {
        terminal.aside(
            "warning: no workflow is declared, so one that is stranded counts as `completed`, and none as `stopped`; \
             declare them in invariants.lua, as docs/guides/invariants.md shows",
        );
    }
    let workflows = Workflows::read(&mut log, &filter, snapshot.as_ref())?;
    if let Some(rest) = workflows.rest() {
        terminal.note(rest);
    }
    Ok(match format {
        Some(Format::Html) => workflows.html(),
        Some(Format::Svg) => svg::themed(&workflows.svg(), theme(arguments)),
        Some(Format::Dot) => workflows.dot(),
        Some(Format::JsonLines) | None => workflows.json(&read_campaigns(terminal, &arguments.variants)?),
    })
}

/// Reads the capture of the packets that the programs of a run sent each other.
fn read_packets(path: &Path, arguments: &ExportArguments) -> anyhow::Result<Vec<u8>> {
    let file = path.join(PACKETS);
    if !file.is_file() {
        return Err(Usage::error(format!(
            "{} has no packets, since it is no run of programs or was recorded by an older version; record one with \
             `dacapo replay --view`",
            location::shown(path)
        )));
    }
    if !arguments.filter.is_empty() {
        return Err(Usage::error("a filter selects events, and not packets; leave it out, and filter in Wireshark"));
    }
    std::fs::read(&file).with_context(|| format!("cannot read {}", file.display()))
}

fn of_run(run: &Run, arguments: &ExportArguments, format: Format) -> anyhow::Result<String> {
    Ok(match format {
        Format::Html => html::run(run, Some(&read_money(arguments.money.as_deref())?))?,
        Format::Svg => svg::themed(&svg::run(run, arguments.rows), theme(arguments)),
        Format::JsonLines => lines::records(run),
        Format::Dot if !run.has_bus() => dot::hosts(run),
        Format::Dot => {
            // The graph shows the correlations that the violation's steps concern, or else the newest events.
            let steps: Vec<u64> = run.manifest.violation.iter().flat_map(|violation| violation.steps.clone()).collect();
            let mut log = judged_log(run)?;
            let mut events: Vec<Arc<Event>> = Vec::new();
            for position in Knew::positions_of(&run.records, &steps) {
                if let Some(event) = log.at(position)? {
                    events.extend(log.correlation(&event.correlation)?.events);
                }
            }
            if events.is_empty() {
                events = log.newest(PAGE)?;
            }
            dot::graph(&judged_graph(&mut log, Some(&read_money(arguments.money.as_deref())?), &events)?)
        }
    })
}

fn open_store(path: &Path) -> anyhow::Result<Log> {
    let log = Log::open(path).map_err(|error| Usage::error(store::cli_error(error).to_string()))?;
    Ok(log.showing(Requests::Withheld))
}

fn parse_filter(arguments: &ExportArguments) -> anyhow::Result<Filter> {
    Filter::parse(&arguments.filter).map_err(|error| Usage::error(error.to_string()))
}

/// Passes the first `events_max` events that match the filter to `take`, oldest first. Returns how many they were.
fn for_each_match(
    log: &mut Log,
    filter: &Filter,
    events_max: usize,
    mut take: impl FnMut(Arc<Event>) -> anyhow::Result<()>,
) -> anyhow::Result<usize> {
    let (mut anchor, mut count) = (Some(Anchor::Oldest), 0);
    while let Some(from) = anchor.filter(|_| count < events_max) {
        let page = log.page(filter, from, PAGE).map_err(|error| Usage::error(error.to_string()))?;
        for event in page.events.into_iter().rev().take(events_max - count) {
            take(event)?;
            count += 1;
        }
        anchor = page.newer.map(Anchor::After);
    }
    Ok(count)
}

/// Passes all events that match the filter to `take`, unless they are too many for one file. Returns how many they were.
fn select(
    terminal: &Terminal,
    log: &mut Log,
    filter: &Filter,
    take: impl FnMut(Arc<Event>) -> anyhow::Result<()>,
) -> anyhow::Result<usize> {
    if let Some(beyond) = log.beyond_end(filter)? {
        return Err(Usage::error(beyond.to_string()));
    }
    let count = for_each_match(log, filter, EVENTS_MAX + 1, take)?;
    if count > EVENTS_MAX {
        return Err(Usage::error(format!("more than {EVENTS_MAX} events match; {NARROWER}")));
    }
    if count == 0 {
        terminal.note("no event matches, so the file shows none; the beginning of an id needs a * behind it");
    }
    Ok(count)
}

/// Writes a store's events as JSON Lines, without holding them in memory. Returns the size of the file.
fn write_lines(terminal: &Terminal, path: &Path, arguments: &ExportArguments) -> anyhow::Result<usize> {
    let (mut log, filter) = (open_store(path)?, parse_filter(arguments)?);
    // They are counted first, so that a refusal leaves an existing file as it is.
    let count = select(terminal, &mut log, &filter, |_| Ok(()))?;
    let failure = || cannot_write(arguments);
    let mut file = BufWriter::new(location::create_like(path, &arguments.output).with_context(failure)?);
    let mut bytes = 0;
    for_each_match(&mut log, &filter, count, |event| {
        let line = lines::events(&[event]);
        bytes += line.len();
        file.write_all(line.as_bytes()).with_context(failure)
    })?;
    file.flush().with_context(failure)?;
    Ok(bytes)
}

fn write_whole(path: &Path, arguments: &ExportArguments, content: impl AsRef<[u8]>) -> anyhow::Result<usize> {
    files::write_like(path, &arguments.output, &content).with_context(|| cannot_write(arguments))?;
    Ok(content.as_ref().len())
}

fn cannot_write(arguments: &ExportArguments) -> String {
    format!("cannot write {}", arguments.output.display())
}

/// Renders the events of a store, or of a run's log, that match the filter.
fn of_log(terminal: &Terminal, mut log: Log, arguments: &ExportArguments, format: Format) -> anyhow::Result<String> {
    let filter = parse_filter(arguments)?;
    let (mut events, mut bytes) = (Vec::new(), 0);
    select(terminal, &mut log, &filter, |event| {
        bytes += event.bytes();
        events.push(event);
        if bytes > BYTES_MAX {
            let mib = BYTES_MAX >> 20;
            return Err(Usage::error(format!("the events that match have more than {mib} MiB; {NARROWER}")));
        }
        Ok(())
    })?;
    if format == Format::JsonLines {
        return Ok(lines::events(&events));
    }
    let declared = read_money(arguments.money.as_deref())?;
    let graph = judged_graph(&mut log, Some(&declared), &events)?;
    let standing = log.standing()?;
    let outcomes = log.outcomes(&events, &standing)?;
    let symbols = svg::symbols_of(&events);
    let hidden = graph.fold(&outcomes, Focus::default()).hidden();
    if hidden > 0 && format == Format::Svg {
        terminal.note(format_args!("the picture folds {hidden} of {} events; .dot and .html have all", events.len()));
    }
    Ok(match format {
        Format::Dot => dot::graph(&graph),
        Format::Svg => {
            svg::themed(&svg::graph(&graph, &symbols, &outcomes, Some(&declared), Focus::default()), theme(arguments))
        }
        Format::Html | Format::JsonLines => {
            html::events(&graph, &symbols, &outcomes, Some(&declared), &filter.to_string())
        }
    })
}

fn theme(arguments: &ExportArguments) -> Theme {
    match arguments.theme {
        None => Theme::Either,
        Some(ThemeName::Light) => Theme::Light,
        Some(ThemeName::Dark) => Theme::Dark,
    }
}
