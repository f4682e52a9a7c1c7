//! Says how far back the recorded requests of a log reach.

use dacapo_core::{
    Position,
    personal::Expiry,
    store::{Reader, StoreError},
};
use dacapo_picture::calendar;
use dacapo_terminal::Terminal;

/// Prints a line if requests of this log have expired.
pub(super) fn print_of(terminal: &Terminal, log: &mut dyn Reader) -> Result<(), StoreError> {
    print(terminal, log.query(&Expiry::query())?.events.first().and_then(|event| Expiry::of(event)));
    Ok(())
}

/// The same, for the log's latest expiry.
pub(crate) fn print(terminal: &Terminal, expiry: Option<Expiry>) {
    let Some(expiry @ Expiry { requests, time, secrets }) = expiry else { return };
    terminal.object("expired", &expiry);
    let all = format!("up to position {requests}, of {}", calendar::show(time));
    terminal.sentence(match (requests > Position::ZERO, secrets > requests) {
        (true, true) => format!("recorded requests have expired {all}; those with a secret up to position {secrets}"),
        (true, false) => format!("recorded requests have expired {all}"),
        (false, _) => format!("recorded requests with a secret have expired up to position {secrets}"),
    });
}
