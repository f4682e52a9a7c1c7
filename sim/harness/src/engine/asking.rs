//! How customers send requests, whichever engine sends them.

use dacapo_core::{
    NodeName,
    bus::{Admin, TypesEdit},
};
use dacapo_properties::Operation;

use crate::{
    cast,
    engine::{chance::Chance, faults::FaultTable, pauses},
    liveness::{LogProgress, ParkedLane},
    plan::Settings,
};

/// Of what an administrator may pass over, so much is.
const SKIPS_PERMILLE: u32 = 500;

/// Which of these instances is asked: another at another attempt.
pub fn instance(chance: &Chance, operation: &Operation, attempt: u32, mut among: Vec<NodeName>) -> NodeName {
    if among.is_empty() {
        return cast::instance(&operation.service, 0);
    }
    let n = chance.number("which instance", &(operation.id, attempt)) % among.len() as u64;
    among.swap_remove(n as usize)
}

/// Which of these instances an attempt reaches that arrives twice.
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

/// What the administrator asks of the bus now.
pub fn administering(chance: &Chance, faults: &FaultTable, progress: &LogProgress) -> Vec<Admin> {
    let mut requests = if faults.pauses_services() { pauses::requests(faults, progress.pauses()) } else { Vec::new() };
    requests.extend(progress.persons.iter().flat_map(|persons| persons.requests(faults)));
    if faults.is_healed() {
        requests.extend(mending(chance, progress));
    }
    requests
}

/// What an administrator does about the lanes that are parked: mostly retries, since what made them fail is mended; now
/// and then passes over what may be passed over. After an update, they give up the types of the former release. They
/// leave alone what the bus retries by itself.
pub fn mending(chance: &Chance, progress: &LogProgress) -> Vec<Admin> {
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

/// Whether the answer settles the operation. After a time-out, a throttling or an error of the server nobody knows.
pub fn is_known(status: u16) -> bool {
    status < 500 && !matches!(status, 408 | 425 | 429)
}

/// Why an answer settles nothing, in words for the trace.
pub fn unsettled(from: &NodeName, status: u16, body: &str) -> String {
    format!("{from} answered {status}: {}", body.chars().take(200).collect::<String>())
}

/// The status in such words; none if the attempt had no answer at all.
pub fn unsettled_status(error: &str) -> Option<u16> {
    let (_, rest) = error.split_once(' ')?;
    rest.strip_prefix("answered ")?.split_once(':')?.0.parse().ok()
}
