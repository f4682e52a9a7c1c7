//! `dacapo publish`: one event from flags, or the JSON Lines of a file, in their order and once each.

mod draft;
mod lines;

use std::{
    fs::File,
    io::{self, IsTerminal as _, Read},
    path::PathBuf,
    sync::mpsc::{self, Receiver, RecvTimeoutError},
    thread,
    time::Duration,
};

use clap::Args;
use dacapo_core::{NewEvent, Position, Source, system};
use dacapo_service::{Client, ClientError};
use serde::Serialize;

use self::{draft::Draft, lines::Lines};
use crate::{
    client::{ClientArguments, default_bus},
    exit::{Exit, Usage},
    interrupt::Interrupt,
    stopwatch::Stopwatch,
    terminal::{Terminal, count, grouped, span},
};

/// A batch is sent when it has so many events or bytes, or when no further line comes for so long.
const BATCH_EVENTS: usize = 500;
const BATCH_BYTES: usize = 1 << 20;
const LINGER: Duration = Duration::from_millis(20);

const PROGRESS_EVERY: Duration = Duration::from_secs(2);

const HELP: &str = r#"A line looks like this; only type and key are needed:
  {"type":"Added","key":"shelf-a","data":{"count":3},"time":"2021-03-01"}
It may also have id, expectation, correlation, causation, source and attributes.
A line without an id gets one from its content and its number, so the same file
can be published again after an interruption, and nothing is doubled."#;

/// `publish`
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub(crate) struct PublishArguments {
    /// JSON Lines, with an event in each [default: standard input]
    #[arg(value_name = "FILE", conflicts_with = "event_type")]
    file: Option<PathBuf>,
    /// Publish one event, of this type
    #[arg(long = "type", value_name = "TYPE", requires = "key")]
    event_type: Option<String>,
    /// Its key
    #[arg(long, requires = "event_type")]
    key: Option<String>,
    /// Its data [default: null]
    #[arg(long, value_name = "JSON", requires = "event_type", allow_negative_numbers = true)]
    data: Option<String>,
    /// Its id, with which it is published once however often this is run [default: a new one]
    #[arg(long, requires = "event_type")]
    id: Option<String>,
    /// Publish it only if its key is at this version; 0 means that the key has no event
    #[arg(long, value_name = "VERSION", requires = "event_type")]
    expect: Option<u64>,
    /// When it happened, such as 2021-03-01T12:00:00Z
    #[arg(long, requires = "event_type")]
    time: Option<String>,
    /// Who publishes, unless a line names its source
    #[arg(long, value_name = "NAME", default_value = "publish")]
    source: String,
    /// The running bus [default: the variable `DACAPO_BUS`, or `http://127.0.0.1:7171`]
    #[arg(long, value_name = "URL")]
    bus: Option<String>,
    #[command(flatten)]
    client: ClientArguments,
}

/// An event, with the number and the size of its line.
struct Numbered {
    line: Option<u64>,
    bytes: usize,
    event: NewEvent,
}

/// The receipts so far.
#[derive(Default, Serialize)]
struct Receipts {
    accepted: u64,
    duplicates: u64,
    first: Option<Position>,
    last: Option<Position>,
}

struct Publisher {
    runtime: tokio::runtime::Runtime,
    bus: Client,
    receipts: Receipts,
}

pub(crate) fn run(terminal: &Terminal, arguments: &PublishArguments) -> anyhow::Result<Exit> {
    let source = Source::new(arguments.source.clone()).map_err(|error| Usage::error(format!("--source: {error}")))?;
    let bus = arguments.client.bus(&arguments.bus.clone().unwrap_or_else(|| default_bus("http")))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let (mut publisher, watch) = (Publisher { runtime, bus, receipts: Receipts::default() }, Stopwatch::start());
    let ended = if arguments.event_type.is_some() {
        let event =
            Draft::of_flags(arguments).and_then(|draft| draft.event(&source, fresh_id)).map_err(Usage::error)?;
        publisher.send(&[Numbered { line: None, bytes: 0, event }]).map(|()| Exit::Passed)
    } else {
        publisher.send_all(terminal, &read(open(arguments)?, source))
    };
    if ended.is_ok() || publisher.receipts.last.is_some() {
        publisher.receipts.print(terminal, watch.elapsed());
    }
    if matches!(ended, Ok(Exit::Interrupted)) {
        terminal.aside("interrupted; run it again with the same lines to go on, and nothing is doubled");
    }
    ended
}

fn fresh_id() -> String {
    let world = system::world(dacapo_core::NodeName::of("publish"));
    format!("publish-{}-{}", world.clock.now().wall.0, std::process::id())
}

fn open(arguments: &PublishArguments) -> anyhow::Result<Box<dyn Read + Send>> {
    match &arguments.file {
        Some(path) if path.as_os_str() != "-" => match File::open(path) {
            Ok(file) => Ok(Box::new(file)),
            Err(error) => Err(Usage::error(format!("cannot read {}: {error}", path.display()))),
        },
        None if io::stdin().is_terminal() => {
            Err(Usage::error("there is nothing to publish; give a file of JSON Lines, or --type and --key"))
        }
        _ => Ok(Box::new(io::stdin())),
    }
}

/// The events of the lines, up to the first that is bad. A thread reads them, since a pipe may keep it waiting.
fn read(input: Box<dyn Read + Send>, source: Source) -> Receiver<Result<Numbered, String>> {
    let (events, received) = mpsc::sync_channel(BATCH_EVENTS);
    thread::spawn(move || {
        // Empty lines do not count, so that they change no id.
        for (ordinal, (line, text)) in (1..).zip(Lines::of(input)) {
            let numbered = text.and_then(|text| {
                let event =
                    Draft::of_line(&text)?.map(|it| it.event(&source, || draft::id_of(ordinal, &source, &text)));
                Ok(event.transpose()?.map(|event| Numbered { line: Some(line), bytes: text.len(), event }))
            });
            let Some(numbered) = numbered.map_err(|why| format!("line {line}: {why}")).transpose() else { continue };
            let is_bad = numbered.is_err();
            if events.send(numbered).is_err() || is_bad {
                return;
            }
        }
    });
    received
}

impl Publisher {
    fn send_all(&mut self, terminal: &Terminal, events: &Receiver<Result<Numbered, String>>) -> anyhow::Result<Exit> {
        let (interrupt, mut since_progress) = (Interrupt::listen()?, Stopwatch::start());
        while !interrupt.asked() {
            let (mut batch, mut bytes, mut end) = (Vec::new(), 0, None);
            while batch.len() < BATCH_EVENTS && bytes < BATCH_BYTES && end.is_none() {
                match events.recv_timeout(LINGER) {
                    Ok(Ok(numbered)) => {
                        bytes += numbered.bytes;
                        batch.push(numbered);
                    }
                    Ok(Err(bad)) => end = Some(Err(Usage::error(bad))),
                    Err(RecvTimeoutError::Disconnected) => end = Some(Ok(Exit::Passed)),
                    Err(RecvTimeoutError::Timeout) => break,
                }
            }
            self.send(&batch)?;
            if let Some(end) = end {
                return end;
            }
            if let Some(line) = batch.last().and_then(|it| it.line)
                && since_progress.elapsed() >= PROGRESS_EVERY
            {
                terminal.note(format_args!("line {}: {}", grouped(line), self.receipts.counts()));
                since_progress = Stopwatch::start();
            }
        }
        Ok(Exit::Interrupted)
    }

    /// The bus takes all of a batch or none. One that it refuses is halved, which finds the line that is at fault, or the
    /// line at which an earlier run has stopped.
    fn send(&mut self, batch: &[Numbered]) -> anyhow::Result<()> {
        let Some(first) = batch.first() else { return Ok(()) };
        let events: Vec<NewEvent> = batch.iter().map(|it| it.event.clone()).collect();
        let place = first.line.map(|line| format!("line {line}: ")).unwrap_or_default();
        match self.runtime.block_on(self.bus.publish_all(events)) {
            Ok(receipts) => {
                for receipt in receipts {
                    self.receipts.add(receipt.position, receipt.is_duplicate);
                }
                Ok(())
            }
            Err(ClientError::Refused { .. } | ClientError::Inconsistent { .. }) if batch.len() > 1 => {
                let (earlier, later) = batch.split_at(batch.len() / 2);
                self.send(earlier).and_then(|()| self.send(later))
            }
            Err(ClientError::Inconsistent { key, head, .. }) => {
                Err(Usage::error(format!("{place}the expectation does not hold: {key} is at version {head}")))
            }
            Err(ClientError::Refused { message, .. }) => {
                Err(Usage::error(format!("{place}the bus refuses the event: {message}")))
            }
            Err(error) => Err(anyhow::anyhow!("{place}{error}")),
        }
    }
}

impl Receipts {
    fn add(&mut self, position: Position, is_duplicate: bool) {
        *if is_duplicate { &mut self.duplicates } else { &mut self.accepted } += 1;
        self.first = Some(self.first.map_or(position, |first| first.min(position)));
        self.last = self.last.max(Some(position));
    }

    fn counts(&self) -> String {
        format!("{}, {} in the log already", count(self.accepted, "new event", "new events"), grouped(self.duplicates))
    }

    fn print(&self, terminal: &Terminal, took: Duration) {
        terminal.object("published", self);
        let positions = match self.first.zip(self.last) {
            None => String::new(),
            Some((first, last)) if first == last => format!("; position {last}"),
            Some((first, last)) => format!("; positions {first} to {last}"),
        };
        terminal.status("published", format_args!("{}{positions}; in {}", self.counts(), span(took.as_secs_f64())));
    }
}
