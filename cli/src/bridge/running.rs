//! Runs a bridge, and maps its result to an exit code.

use dacapo_bridge::{Bridge, Bus, Error, Filled, NewLog, Selection, Settings};
use dacapo_core::{Data, Event, ServiceName};
use dacapo_picture::words::{count, grouped};
use dacapo_terminal::{
    Terminal,
    arguments::default_bus,
    exit::{Exit, Usage},
    files,
    interrupt::Interrupt,
    stopwatch::Stopwatch,
};

use super::{BridgeArguments, Direction, Sides};
use crate::{
    logging,
    publish::{
        draft::{Draft, Line},
        publisher::Publisher,
    },
};

pub(crate) fn run(terminal: &Terminal, arguments: &BridgeArguments) -> anyhow::Result<Exit> {
    logging::start();
    let Err(error) = run_direction(terminal, &arguments.direction) else { return Ok(Exit::Passed) };
    match error.downcast_ref() {
        Some(Error::Interrupted) if matches!(arguments.direction, Direction::Fill { .. }) => {
            terminal.aside("interrupted; run it again to go on, and nothing is doubled");
            Ok(Exit::Interrupted)
        }
        Some(Error::Interrupted) => Ok(Exit::Passed),
        Some(Error::Usage(reason)) => Err(Usage::error(reason)),
        Some(Error::Refused(_)) => {
            terminal.error(&error);
            Ok(Exit::Refused)
        }
        _ => Err(error),
    }
}

fn run_direction(terminal: &Terminal, direction: &Direction) -> anyhow::Result<()> {
    // `out` and `in` run for ever, so they can only end with an error, which may be `Interrupted`.
    let Err(error) = match direction {
        Direction::Out { types, all, personal, service, sides, monitoring } => {
            let selection = Selection::new((!all).then(|| types.clone()), *personal);
            dacapo_bridge::send_out(&sides.open()?, selection, service.clone(), monitoring.listen)
        }
        Direction::In { dead_letters, replay_into_new_log, refuse_new_log: _, sides, monitoring } => {
            let new_log = if *replay_into_new_log { NewLog::Replay } else { NewLog::Refuse };
            dacapo_bridge::bring_in(&sides.open()?, dead_letters.as_deref(), new_log, monitoring.listen)
        }
        Direction::Fill { skip_gaps, sides } => return fill(terminal, sides, *skip_gaps),
    };
    Err(error.into())
}

impl Sides {
    fn url(&self) -> String {
        self.bus.clone().unwrap_or_else(|| default_bus("http"))
    }

    fn open(&self) -> anyhow::Result<Bridge> {
        let mut settings = match &self.kafka_config {
            Some(path) => Settings::parse(&files::read(path, "settings for Kafka")?, &path.display().to_string())?,
            None => Settings::default(),
        };
        if let Some(brokers) = &self.brokers {
            settings.set_brokers(brokers);
        }
        let (url, client, interrupt) = (self.url(), &self.client, Interrupt::listen()?);
        let bus = Bus::new(self.bus_name.clone(), client.bus(&url)?, client.connectors(&url)?, client.secret()?);
        Ok(Bridge::open(bus, settings, &self.topic, move || interrupt.is_set())?)
    }
}

/// Publishes the copy as `dacapo publish` does an export, with its rules for timers and personal values.
fn fill(terminal: &Terminal, sides: &Sides, skips_gaps: bool) -> anyhow::Result<()> {
    let (bridge, watch) = (sides.open()?, Stopwatch::start());
    let mut publisher = Publisher::new(terminal, sides.client.bus(&sides.url())?)?;
    let filled = dacapo_bridge::fill(&bridge, skips_gaps, |events| {
        let lines = events.iter().map(export_line).collect::<Result<Vec<_>, _>>().map_err(Error::Failed)?;
        publisher.send(&lines).map_err(|error| Error::Failed(error.to_string()))
    });
    publisher.finish();
    if let Ok(filled) = &filled {
        print_summary(terminal, filled);
    }
    if filled.is_ok() || publisher.receipts.last.is_some() {
        publisher.receipts.print(terminal, watch.elapsed());
    }
    Ok(filled.map(drop)?)
}

fn export_line(event: &Event) -> Result<Line, String> {
    Draft::of_line(Data::of(event).as_str())?.into_line(&event.source, || event.id.to_string())
}

fn print_summary(terminal: &Terminal, filled: &Filled) {
    terminal.object("filled", filled);
    let mut parts = vec![count(filled.records, "record", "records")];
    for (number, what) in [
        (filled.repeats, "repeated"),
        (filled.taken_back, "taken back by a restore"),
        (filled.foreign, "not of this copy"),
    ] {
        parts.extend((number > 0).then(|| format!("{} {what}", grouped(number))));
    }
    terminal.status("read", parts.join(", "));
    if filled.missing > 0 {
        terminal.status("missing", count(filled.missing, "event", "events"));
    }
    if !filled.services.is_empty() {
        let names: Vec<&str> = filled.services.iter().map(ServiceName::as_str).collect();
        terminal.status("services", format_args!("{}: start them before anything is published", names.join(", ")));
    }
}
