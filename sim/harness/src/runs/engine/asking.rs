//! How simulated customers and administrators send requests, on any engine.

use dacapo_core::{
    NodeName,
    bus::{Admin, TypesEdit},
};
use dacapo_properties::Operation;

use crate::{
    basics::cast,
    plans::plan::Settings,
    runs::{
        engine::{chance::Chance, faults::FaultTable, pauses},
        liveness::{LogProgress, ParkedLane},
    },
};

/// The share of skippable events that an administrator skips.
const SKIPS_PERMILLE: u32 = 500;

/// Draws the instance to which an attempt is sent. Each attempt draws again.
pub fn instance(chance: &Chance, operation: &Operation, attempt: u32, mut among: Vec<NodeName>) -> NodeName {
    if among.is_empty() {
        return cast::instance(&operation.service, 0);
    }
    let n = chance.number("which instance", &(operation.id, attempt)) % among.len() as u64;
    among.swap_remove(n as usize)
}

/// Draws the instance that receives the duplicate of an attempt.
pub fn second_instance(chance: &Chance, operation: &Operation, attempt: u32, mut among: Vec<NodeName>) -> NodeName {
    if among.is_empty() {
        return cast::instance(&operation.service, 0);
    }
    let n = chance.number("which second instance", &(operation.id, attempt)) % among.len() as u64;
    among.swap_remove(n as usize)
}

/// How long a customer waits after an attempt of unknown outcome.
pub fn back_off_us(settings: &Settings, chance: &Chance, operation: u64, attempt: u32) -> u64 {
    let high = settings.retry_us << attempt.min(3);
    chance.between("customer back-off", &(operation, attempt), (high / 2, high))
}

/// The requests that the administrator sends to the bus at this moment.
pub fn administering(chance: &Chance, faults: &FaultTable, progress: &LogProgress) -> Vec<Admin> {
    let mut requests = if faults.pauses_services() { pauses::requests(faults, progress.pauses()) } else { Vec::new() };
    requests.extend(progress.persons.iter().flat_map(|persons| persons.requests(faults)));
    if faults.is_healed() {
        requests.extend(mending(chance, progress));
    }
    requests
}

/// The administrator's requests for parked lanes: mostly retries, since the cause of their failure is gone, and sometimes
/// a skip where that is allowed. After an update, the types of the previous release are given up too. Lanes that the bus
/// retries by itself are left alone.
pub(crate) fn mending(chance: &Chance, progress: &LogProgress) -> Vec<Admin> {
    let repair = |ParkedLane { service, key, skippable }: ParkedLane| {
        let skips = skippable.is_some_and(|first| {
            chance.happens("administrator skips", &(service.as_str(), key.as_str(), first.0), SKIPS_PERMILLE)
        });
        if skips { Admin::Skip { service, key } } else { Admin::Retry { service, key } }
    };
    let give_up = progress.to_give_up().cloned().map(|(service, event_type)| Admin::EditTypes {
        service,
        edit: TypesEdit { give_up: vec![event_type], ..TypesEdit::default() },
    });
    progress.parked().into_iter().filter(|lane| !progress.is_probed(lane)).map(repair).chain(give_up).collect()
}

/// The key under which an operation takes effect once.
pub fn idempotency_key(operation: u64) -> String {
    format!("op-{operation}")
}

/// Whether a response with this status decides the operation. After a timeout, throttling or server error it is unknown.
pub fn is_known(status: u16) -> bool {
    status < 500 && !matches!(status, 408 | 425 | 429)
}

/// Describes, for the trace, a response that leaves the outcome unknown.
pub fn unsettled(from: &NodeName, status: u16, body: &str) -> String {
    format!("{from} answered {status}: {}", body.chars().take(200).collect::<String>())
}

/// Parses the status from a text of `unsettled`; `None` if the attempt got no response at all.
pub(crate) fn unsettled_status(error: &str) -> Option<u16> {
    let (_, rest) = error.split_once(' ')?;
    rest.strip_prefix("answered ")?.split_once(':')?.0.parse().ok()
}
