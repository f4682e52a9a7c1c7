//! Notices an input that shares lines with another one that was published before.
//!
//! A line without an id gets one from its content and its number. When the same input comes again, its lines are in the log
//! in their order. A line that is older than one before it is from another input, or from before an edit, and only the user knows which.

use std::{fs::File, path::Path};

use dacapo_core::{EventId, Position, Source, store::Query};
use dacapo_service::Client;
use dacapo_terminal::exit::Usage;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use super::{
    draft::{Draft, derive_id},
    lines::Lines,
};

/// At most this many lines of a file are looked up before it is published. The bus's receipts show the others later.
const SAMPLE_MAX: usize = 512;
const LOOK_UPS_AT_ONCE: usize = 8;

const CAUSE: &str = "has no id, and was published before at the same place, although an earlier line is newer";

/// Refuses a regular file in which a sample shows such a line. Errors of the file or the bus are left to the import.
pub(super) async fn check_file(bus: &Client, path: &Path, source: &Source) -> anyhow::Result<()> {
    let Some(file) = path.is_file().then(|| File::open(path).ok()).flatten() else { return Ok(()) };
    // A new line would come at the end of the log.
    let look_up = async |(number, id): (u64, EventId)| {
        let page = bus.query(&Query { id: Some(id), limit: 1, ..Query::default() }).await;
        page.map(|page| (number, page.events.first().map_or(Position(u64::MAX), |event| event.position)))
    };
    let found = stream::iter(sample(file, source)).map(look_up).buffered(LOOK_UPS_AT_ONCE).try_collect::<Vec<_>>();
    // A token may allow publishing, and no reads.
    let found = found.await.unwrap_or_default();
    let Some([_, (number, _)]) = found.windows(2).find(|pair| pair[1].1 < pair[0].1) else { return Ok(()) };
    Err(Usage::error(format!(
        "nothing is published: line {number} {CAUSE}. If all lines are new events, give this file a --source of its own, \
         or each line an `id`. If you have corrected a file, publish only its changed lines"
    )))
}

/// The error for such a line that only its receipt has shown.
pub(super) fn stopped_at(number: u64) -> anyhow::Error {
    Usage::error(format!(
        "line {number} {CAUSE}. The lines before it are in the log. If the rest are new events, publish them, from this \
         line on, with a --source of their own"
    ))
}

/// The numbers and ids of evenly spread lines that have no id of their own.
fn sample(file: File, source: &Source) -> Vec<(u64, EventId)> {
    let (mut sample, mut stride) = (Vec::new(), 1);
    let texts = Lines::of(file).map_while(|(number, text)| Some((number, text.ok()?)));
    for (index, (number, text)) in (0_u64..).zip(texts) {
        if index % stride == 0 {
            let needs_id = Draft::of_line(&text).is_ok_and(|draft| draft.needs_id());
            sample.push((index, number, needs_id.then(|| EventId::of(derive_id(index + 1, source, &text)))));
        }
        if sample.len() > SAMPLE_MAX {
            stride *= 2;
            sample.retain(|(index, ..)| index % stride == 0);
        }
    }
    sample.into_iter().filter_map(|(_, number, id)| Some((number, id?))).collect()
}
