//! Sends lines to a bus in their order, and counts what becomes of each.

use std::{io, path::Path, time::Duration};

use dacapo_core::{
    NewEvent, Position, Refusal, Source, bookkeeping::REQUEST_ANSWERED, personal::Change, recorded::Answered,
};
use dacapo_picture::words::{count, grouped};
use dacapo_service::{Client, ClientError};
use dacapo_terminal::{Terminal, exit::Usage, span};
use serde::Serialize;

use super::{
    causes,
    draft::{Content, Line},
    overlap,
    personal::PersonalChanges,
    warnings::{Warnings, line_prefix},
};

/// Counts what has happened to the lines so far.
#[derive(Default, Serialize)]
pub(crate) struct Receipts {
    accepted: u64,
    duplicates: u64,
    first: Option<Position>,
    pub(crate) last: Option<Position>,
    /// The changes to personal data that were carried over.
    personal: u64,
    left_out: u64,
    warnings: u64,
}

pub(crate) struct Publisher<'a> {
    runtime: tokio::runtime::Runtime,
    bus: Client,
    personal: PersonalChanges,
    warnings: Warnings<'a>,
    pub(crate) receipts: Receipts,
}

impl<'a> Publisher<'a> {
    pub(crate) fn new(terminal: &'a Terminal, bus: Client) -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let warnings = Warnings::new(terminal);
        Ok(Self { runtime, bus, personal: PersonalChanges::default(), warnings, receipts: Receipts::default() })
    }

    /// Refuses a file that [overlaps](overlap) with another one.
    pub(super) fn check_file(&self, path: &Path, source: &Source) -> anyhow::Result<()> {
        self.runtime.block_on(overlap::check_file(&self.bus, path, source))
    }

    /// Publishes consecutive events as one batch. Any other line ends the batch, so that the order is kept.
    pub(crate) fn send(&mut self, lines: &[Line]) -> anyhow::Result<()> {
        let mut batch = Vec::new();
        for line in lines {
            let Content::Event(event) = &line.content else {
                self.publish(&std::mem::take(&mut batch))?;
                self.report_warnings(line);
                match &line.content {
                    Content::Personal(change) => self.carry_over(line, change)?,
                    _ => self.receipts.left_out += 1,
                }
                continue;
            };
            batch.push((line, event));
            // A stored response counts as data of all persons in its batch, so it is sent with only the events of its request.
            if self.personal.is_declared() && event.event_type.as_str() == REQUEST_ANSWERED {
                // The response is the last event in `batch`, and those that its request emitted come just before it.
                let emitted = event.data.to::<Answered>().ok().and_then(|it| it.request).map_or(0, |it| it.emitted);
                let request_events = batch.split_off((batch.len() - 1).saturating_sub(emitted as usize));
                self.publish(&std::mem::take(&mut batch))?;
                self.publish(&request_events)?;
            }
        }
        self.publish(&batch)
    }

    /// Prints the last warnings.
    pub(crate) fn finish(&mut self) {
        if let Some(sentence) = self.personal.finish() {
            self.warnings.warn(None, "forgettings", &sentence);
        }
        self.receipts.warnings = self.warnings.finish();
    }

    fn report_warnings(&mut self, line: &Line) {
        for warning in &line.warnings {
            self.warnings.warn(line.number, warning.about, &warning.sentence);
        }
    }

    fn carry_over(&mut self, line: &Line, change: &Change) -> anyhow::Result<()> {
        let imported = self.receipts.first.zip(self.receipts.last).map(|(first, last)| first..=last);
        match self.runtime.block_on(self.personal.carry_over(&self.bus, change, imported)) {
            Ok(None) => self.receipts.personal += 1,
            Ok(Some(warning)) => {
                self.receipts.left_out += 1;
                self.warnings.warn(line.number, warning.about, &warning.sentence);
            }
            Err(error) => anyhow::bail!("{}{error}", line_prefix(line.number)),
        }
        Ok(())
    }

    /// The bus accepts all of a batch or none of it. A refused batch is split in half, which finds the faulty line, or the
    /// line at which an earlier run stopped.
    fn publish(&mut self, batch: &[(&Line, &NewEvent)]) -> anyhow::Result<()> {
        let Some(&(line, event)) = batch.first() else { return Ok(()) };
        let events: Vec<NewEvent> = batch.iter().map(|(_, event)| (*event).clone()).collect();
        let prefix = line_prefix(line.number);
        match self.runtime.block_on(self.bus.publish_all(events)) {
            Ok(receipts) => {
                for ((line, event), receipt) in batch.iter().zip(receipts) {
                    let is_out_of_order = line.has_derived_id && Some(receipt.position) < self.receipts.last;
                    if let Some(number) = line.number.filter(|_| is_out_of_order) {
                        return Err(overlap::stopped_at(number));
                    }
                    self.receipts.add(receipt.position, receipt.is_duplicate);
                    self.report_warnings(line);
                    if let Some(sentence) = causes::warning(line, event).filter(|_| !receipt.is_duplicate) {
                        self.warnings.warn(line.number, "causes outside the log", &sentence);
                    }
                    if let Some(stated) = line.version.filter(|stated| *stated != receipt.version) {
                        let sentence = format!(
                            "its `version` is {stated}, but it is version {} of {} in this log; check that no line is \
                             missing or out of order, and put a version of your own into `data`",
                            receipt.version, event.key
                        );
                        self.warnings.warn(line.number, "versions that have changed", &sentence);
                    }
                }
                Ok(())
            }
            Err(ClientError::Refused { reason: Refusal::UnknownCause, .. })
                if let Some(events) = self.runtime.block_on(causes::move_unknown(&self.bus, batch)) =>
            {
                self.publish(&batch.iter().map(|(line, _)| *line).zip(&events).collect::<Vec<_>>())
            }
            Err(ClientError::Refused { .. } | ClientError::Inconsistent { .. }) if batch.len() > 1 => {
                let (earlier, later) = batch.split_at(batch.len() / 2);
                self.publish(earlier).and_then(|()| self.publish(later))
            }
            // From here on, a refusal is about a single line.
            Err(ClientError::Inconsistent { key, head, .. }) => {
                Err(Usage::error(format!("{prefix}the expectation does not hold: {key} is at version {head}")))
            }
            Err(ClientError::Refused { reason, .. })
                if self.runtime.block_on(causes::is_outside(&self.bus, event, reason)) =>
            {
                self.publish(&[(line, &causes::with_outside_cause(event)?)])
            }
            Err(ClientError::Refused { message, .. }) => {
                Err(Usage::error(format!("{prefix}the bus refuses the event: {message}")))
            }
            Err(error) => Err(anyhow::anyhow!("{prefix}{error}")),
        }
    }
}

impl Receipts {
    fn add(&mut self, position: Position, is_duplicate: bool) {
        if is_duplicate {
            self.duplicates += 1;
        } else {
            self.accepted += 1;
        }
        self.first = Some(self.first.map_or(position, |first| first.min(position)));
        self.last = self.last.max(Some(position));
    }

    pub(super) fn counts(&self) -> String {
        format!("{}, {} in the log already", count(self.accepted, "new event", "new events"), grouped(self.duplicates))
    }

    pub(crate) fn print(&self, terminal: &Terminal, took: Duration) {
        terminal.object("published", self);
        let positions = match self.first.zip(self.last) {
            None => String::new(),
            Some((first, last)) if first == last => format!("; position {last}"),
            Some((first, last)) => format!("; positions {first} to {last}"),
        };
        terminal.status("published", format_args!("{}{positions}; in {}", self.counts(), span(took.as_secs_f64())));
        if self.personal > 0 {
            let changes = count(self.personal, "declaration or forgetting", "declarations and forgettings");
            terminal.status("personal", format_args!("{changes} carried over"));
        }
        if self.left_out > 0 {
            let lines = count(self.left_out, "line", "lines");
            terminal.status("left out", format_args!("{lines} whose type begins with `$`, which only a bus writes"));
        }
    }
}
