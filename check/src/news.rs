//! The lines that a monitor prints. A sentence is printed only when it differs from the previous one on its topic.
//!
//! These lines end up in logs, where nothing can be forgotten. So they have ids, but no data and no messages of violations.

use std::collections::BTreeMap;

use dacapo_core::readable::readable;
use dacapo_picture::words::grouped;

use crate::{Error, Monitor, Snapshot, State, Status};

/// A line names at most this many violated or stuck ids, the newest ones.
const IDS_MAX: usize = 3;

/// The last sentence of each topic.
#[derive(Debug, Default)]
pub struct News(BTreeMap<String, String>);

impl News {
    /// Returns the lines that differ from the last ones.
    pub fn update(&mut self, monitor: &Monitor) -> Result<Vec<String>, Error> {
        let previous = std::mem::replace(&mut self.0, monitor.look(sentences)?);
        let new = self.0.iter().filter(|(topic, sentence)| previous.get(*topic) != Some(sentence));
        Ok(new.map(|(_, sentence)| readable(&sentence.replace('\n', " ")).into_owned()).collect())
    }

    /// Whether no line has been produced yet.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

fn sentences(snapshot: &Snapshot<'_>, status: &Status) -> Result<BTreeMap<String, String>, Error> {
    let mut news = BTreeMap::new();
    if let (number @ 1.., reason) = status.restarts {
        news.insert(format!("again {number}"), format!("reading the whole log again, since {reason}"));
    }
    if let Some(reason) = &status.bad_edit {
        news.insert("edit".to_owned(), format!("error: {reason}; the former invariants stay in force"));
    }
    let progress = match &status.error {
        Some(error) => format!("waiting: {error}"),
        None if status.has_caught_up => "current, and following".to_owned(),
        // In steps of 10 %, so that few lines are printed.
        None => format!("catching up: {} %", snapshot.position().0 * 10 / status.step.end.0.max(1) * 10),
    };
    news.insert("progress".to_owned(), progress);
    let warnings = if status.has_caught_up { snapshot.warnings() } else { snapshot.slow_warnings() };
    for (label, sentences) in [("error", snapshot.mistakes()), ("warning", warnings)] {
        news.extend(sentences.iter().map(|it| (format!("{label} {it}"), format!("{label}: {it}"))));
    }
    if !status.has_caught_up {
        return Ok(news);
    }
    for (declaration, row) in snapshot.rows()?.iter().enumerate() {
        let violated = format_ids(snapshot, declaration, State::Violated, row.violated)?;
        let stuck = format_ids(snapshot, declaration, State::Stuck, row.stuck)?;
        let figures = format!("{} violated{violated}, {} stuck{stuck}", grouped(row.violated), grouped(row.stuck));
        let unjudged =
            if row.not_judged > 0 { format!(", {} not judged", grouped(row.not_judged)) } else { String::new() };
        // `first_lost` is set if a mistake in the declaration has hidden the id of an event.
        let may_be_wrong = row.violated + row.stuck > 0 && snapshot.head.tallies[declaration].first_lost.is_some();
        let doubt = if may_be_wrong { "; its mistake may have caused some of these" } else { "" };
        news.insert(format!("row {}", row.name), format!("{}: {figures}{unjudged}{doubt}", row.name));
    }
    Ok(news)
}

/// Formats the newest ids in a state, such as ` (…, order-7, order-8, order-9)`.
fn format_ids(snapshot: &Snapshot<'_>, declaration: usize, state: State, count: u64) -> Result<String, Error> {
    let older = count.saturating_sub(IDS_MAX as u64);
    let newest: Vec<String> =
        snapshot.problems(declaration, state, older, IDS_MAX)?.into_iter().map(|it| it.id).collect();
    let more = if older > 0 { "…, " } else { "" };
    Ok(if newest.is_empty() { String::new() } else { format!(" ({more}{})", newest.join(", ")) })
}
