//! Promise 31: nothing is delivered to a service that an operator has paused.
//!
//! A delivery may have been decided while the bus was collecting the commit with the pause. So the promise applies from the
//! next commit on, and to every later bus.

use dacapo_core::{
    Event, ServiceName, Timestamp,
    digest::StableHasher,
    trace::{Frame, Record, What},
    wire::FromBus,
};

use crate::{
    kinds::Kinds,
    known::Known,
    observer::Observer,
    property::{Promise, Verdict},
};

/// What is promised.
pub const PROMISE: Promise = Promise {
    name: "pause_is_obeyed",
    sentence: "nothing is delivered to a paused service until it is resumed, also after a restart or a failover",
    source: "ARCHITECTURE.md, promise 31",
};

/// The service that an event pauses or resumes, and whether it is paused then.
pub fn change_by(event: &Event) -> Option<(ServiceName, bool)> {
    let is_paused = match event.event_type.as_str() {
        "$Paused" => true,
        "$Resumed" => false,
        _ => return None,
    };
    Some((ServiceName::new(event.key.as_str().strip_prefix("$service/")?).ok()?, is_paused))
}

/// Judges [`PROMISE`].
#[derive(Debug, Clone, Default)]
pub(crate) struct PauseIsObeyed {
    checks: u64,
}

impl Observer for PauseIsObeyed {
    fn promise(&self) -> &'static Promise {
        &PROMISE
    }

    fn looks_at(&self) -> Kinds {
        Kinds::DELIVER
    }

    fn observe(&mut self, known: &Known, record: &Record) -> Verdict {
        let What::FrameSent { connection, frame: Frame::FromBus(frame) } = &record.what else { return Ok(()) };
        let (FromBus::Deliver(deliver), Some(owner)) =
            (&**frame, known.connections().introduced(&record.node, *connection))
        else {
            return Ok(());
        };
        self.checks += 1;
        let log = known.log();
        let Some(pause) = log.service(&owner.service).and_then(|service| service.pause) else { return Ok(()) };
        // No commit has followed the pause, and the same bus still runs, so the delivery may have been decided before it.
        if log.commits() == pause.commit && deliver.token.term == log.term() {
            return Ok(());
        }
        let message = format!(
            "{} delivered position {} to {} although {} is paused ({})",
            record.node, deliver.event.position, owner.instance, owner.service, pause.durable
        );
        PROMISE.broken(record, message, &[pause.durable])
    }

    fn memory(&self, _known: &Known, _now: Timestamp, _to: &mut StableHasher) {} // No search pauses a service.

    fn checks(&self) -> u64 {
        self.checks
    }
}
