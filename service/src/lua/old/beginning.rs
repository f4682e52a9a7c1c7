//! The internal request by which an instance of an old script tells its service where the log ended when it connected.

use std::{collections::BTreeMap, time::Duration};

use dacapo_core::{Now, Position, Timestamp, wire::FromBus};

use crate::{
    instance::{Input, Machine, Output},
    service::{Method, Request},
};

/// The route of the request. It cannot clash with a path.
const ROUTE: &str = "beginning";

/// The ids of these requests start here: above those of HTTP requests, below those of timers.
const IDS_START: u64 = 1 << 61;

const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Repeats the request until it has succeeded, once for each log.
#[derive(Debug, Clone, Default)]
pub(in crate::lua) struct Beginning {
    /// Where the log ended at the latest welcome.
    welcomed_at: Option<Position>,
    /// How often the log had been replaced when this one was first seen, and where it ended at the first welcome.
    log: Option<(u64, Position)>,
    attempts: u64,
    send_at: Option<Timestamp>,
    now: Timestamp,
}

impl Beginning {
    /// Returns the end of the log that a request reports, if it is this request.
    pub(super) fn position_in(request: &Request) -> Option<Position> {
        (request.route == ROUTE).then(|| request.body.parse().ok().map(Position)).flatten()
    }

    /// Passes an input to the machine, and then the request if it is due.
    pub(in crate::lua) fn handle_input(&mut self, machine: &mut impl Machine, now: Now, input: Input) {
        self.now = now.monotonic;
        if let Input::Frame(FromBus::Welcome(welcome)) = &input {
            self.welcomed_at = Some(welcome.position);
        }
        machine.handle_input(now, input);
        if self.log.is_none_or(|(log, _)| log != machine.logs_replaced()) {
            self.log = self.welcomed_at.map(|end| (machine.logs_replaced(), end));
            self.send_at = self.log.map(|_| now.monotonic);
        }
        let is_due = self.send_at.take_if(|due| *due <= now.monotonic).is_some();
        let Some((_, end)) = self.log.filter(|_| is_due) else { return };
        // The previous attempt may still be open.
        machine.handle_input(now, Input::RequestGone { id: IDS_START + self.attempts });
        self.attempts += 1;
        let request = Request {
            method: Method::Get,
            route: ROUTE,
            parameters: BTreeMap::new(),
            idempotency_key: Some(format!("{:x}-{}", machine.incarnation(), self.attempts)),
            caller: None,
            at_least: None,
            body: end.0.to_string(),
        };
        machine.handle_input(now, Input::Request { id: IDS_START + self.attempts, request });
    }

    /// Consumes an output if it is the response to this request. Returns whether it was.
    pub(in crate::lua) fn consume(&mut self, output: &Output) -> bool {
        let Output::Respond { id, response, .. } = output else { return false };
        let is_own = (IDS_START..=IDS_START + self.attempts).contains(id);
        if is_own && response.status >= 400 {
            tracing::warn!(target: "lua", "the script has not begun, and tries again: {}", response.body);
            self.send_at = Some(self.now + RETRY_DELAY);
        }
        is_own
    }

    pub(in crate::lua) fn deadline(&self) -> Option<Timestamp> {
        self.send_at
    }
}
