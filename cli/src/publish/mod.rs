//! `dacapo publish`: publishes one event given by flags, or the JSON Lines of a file, in order and exactly once each.

mod calls;
mod causes;
pub(crate) mod draft;
pub(crate) mod lines;
mod order;
mod overlap;
mod personal;
pub(crate) mod publisher;
mod warnings;

use std::{
    fs::File,
    io::{self, IsTerminal as _, Read},
    path::PathBuf,
    sync::mpsc::{self, Receiver, RecvTimeoutError, Sender},
    thread,
    time::Duration,
};

use clap::Args;
use dacapo_core::{Source, system};
use dacapo_picture::words::grouped;
use dacapo_terminal::{
    Terminal,
    arguments::default_bus,
    exit::{Exit, Usage},
    interrupt::Interrupt,
    stopwatch::Stopwatch,
};

use self::{
    calls::CallWarning,
    draft::{Draft, Line},
    lines::Lines,
    order::OrderChecker,
    publisher::Publisher,
};
use crate::client::ClientArguments;

/// A batch is sent when it reaches either of these sizes, or when no further line arrives within `LINGER`.
const BATCH_EVENTS: usize = 500;
const BATCH_BYTES: usize = 1 << 20;
const LINGER: Duration = Duration::from_millis(20);

/// The reader waits while this many bytes of its lines are not sent. That is enough to parse the next batch meanwhile.
const READ_AHEAD_BYTES_MAX: usize = 8 * BATCH_BYTES;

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
    /// Its id; publishing the same id again adds no second event [default: a new one]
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

pub(crate) fn run(terminal: &Terminal, arguments: &PublishArguments) -> anyhow::Result<Exit> {
    let source = Source::new(arguments.source.clone()).map_err(|error| Usage::error(format!("--source: {error}")))?;
    let bus = arguments.client.bus(&arguments.bus.clone().unwrap_or_else(|| default_bus("http")))?;
    let mut publisher = Publisher::new(terminal, bus)?;
    let stopwatch = Stopwatch::start();
    let result = if arguments.event_type.is_some() {
        let line =
            Draft::of_flags(arguments).and_then(|draft| draft.into_line(&source, fresh_id)).map_err(Usage::error)?;
        publisher.send(&[line]).map(|()| Exit::Passed)
    } else {
        let mut call_warning = CallWarning::default();
        if let Some(path) = &arguments.file {
            publisher.check_file(path, &source)?;
            call_warning.before_file(terminal, path);
        }
        send_all(&mut publisher, terminal, &spawn_reader(open_input(arguments)?, source), call_warning)
    };
    publisher.finish();
    // After an error, the receipts are printed only if the bus has accepted something.
    if result.is_ok() || publisher.receipts.last.is_some() {
        publisher.receipts.print(terminal, stopwatch.elapsed());
    }
    if matches!(result, Ok(Exit::Interrupted)) {
        terminal.aside("interrupted; run it again with the same lines to go on, and nothing is doubled");
    }
    result
}

fn fresh_id() -> String {
    let world = system::world(dacapo_core::NodeName::of("publish"));
    format!("publish-{}-{}", world.clock.now().wall.0, std::process::id())
}

fn open_input(arguments: &PublishArguments) -> anyhow::Result<Box<dyn Read + Send>> {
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

/// The ends of the channels to the thread that reads the input.
struct ReadAhead {
    lines: Receiver<Result<Line, String>>,
    /// Takes the bytes of each batch that has been sent.
    sent: Sender<usize>,
}

/// Parses the lines up to the first bad one, and yields their events. This runs on a thread, because a pipe may block.
fn spawn_reader(input: Box<dyn Read + Send>, source: Source) -> ReadAhead {
    let (sender, lines) = mpsc::sync_channel(BATCH_EVENTS);
    let (sent, sent_batches) = mpsc::channel::<usize>();
    thread::spawn(move || {
        let mut unsent_bytes = 0;
        let mut order = OrderChecker::default();
        // `ordinal` does not count empty lines, so that they change no id.
        for (ordinal, (number, text)) in (1..).zip(Lines::of(input)) {
            let parsed = text.and_then(|text| {
                let line = Draft::of_line(&text)?.into_line(&source, || draft::derive_id(ordinal, &source, &text))?;
                let mut line = Line { number: Some(number), bytes: text.len(), ..line };
                order.check(&mut line);
                Ok(line)
            });
            let is_bad = parsed.is_err();
            unsent_bytes += parsed.as_ref().map_or(0, |line| line.bytes);
            if sender.send(parsed.map_err(|why| format!("line {number}: {why}"))).is_err() || is_bad {
                return;
            }
            while unsent_bytes > READ_AHEAD_BYTES_MAX {
                let Ok(bytes) = sent_batches.recv() else { return };
                unsent_bytes -= bytes;
            }
        }
    });
    ReadAhead { lines, sent }
}

/// Sends the lines in batches, until the input ends, a line is bad, or the user interrupts.
fn send_all(
    publisher: &mut Publisher<'_>,
    terminal: &Terminal,
    input: &ReadAhead,
    mut call_warning: CallWarning,
) -> anyhow::Result<Exit> {
    let interrupt = Interrupt::listen()?;
    let mut since_progress = Stopwatch::start();
    while !interrupt.is_set() {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        // The result to return once this batch is sent, if it is the last.
        let mut end = None;
        while batch.len() < BATCH_EVENTS && bytes < BATCH_BYTES && end.is_none() {
            match input.lines.recv_timeout(LINGER) {
                Ok(Ok(line)) => {
                    bytes += line.bytes;
                    batch.push(line);
                }
                Ok(Err(bad)) => end = Some(Err(Usage::error(bad))),
                Err(RecvTimeoutError::Disconnected) => end = Some(Ok(Exit::Passed)),
                Err(RecvTimeoutError::Timeout) => break,
            }
        }
        call_warning.before_batch(terminal, &batch);
        publisher.send(&batch)?;
        if bytes > 0 {
            // The reader may have ended.
            let _ = input.sent.send(bytes);
        }
        if let Some(end) = end {
            return end;
        }
        if let Some(line) = batch.last().and_then(|it| it.number)
            && since_progress.elapsed() >= PROGRESS_EVERY
        {
            terminal.note(format_args!("line {}: {}", grouped(line), publisher.receipts.counts()));
            since_progress = Stopwatch::start();
        }
    }
    Ok(Exit::Interrupted)
}
