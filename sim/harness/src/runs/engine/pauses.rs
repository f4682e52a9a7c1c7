//! The fault `service-paused`, for all engines.
//!
//! The administrator compares the active faults with the log, and asks the bus for each difference until the log agrees. So a
//! pause begins late while the bus is away, and one that a restore brings back is ended again.

use std::collections::BTreeSet;

use dacapo_core::{ServiceName, bus::Admin};

use super::faults::FaultTable;
use crate::{Harm, Plan};

impl Plan {
    /// Whether an operator will pause a service.
    pub fn pauses_service(&self) -> bool {
        self.faults.iter().any(|fault| matches!(fault.what, Harm::ServicePaused { .. }))
    }
}

/// Returns the requests that pause or resume services. Each of `services` comes with whether the log says that it is paused.
pub fn requests<'a>(faults: &FaultTable, services: impl Iterator<Item = (&'a ServiceName, bool)>) -> Vec<Admin> {
    let services: Vec<(&ServiceName, bool)> = services.collect();
    let mut wanted = BTreeSet::new();
    for (fault, _) in faults.active() {
        match &fault.what {
            Harm::ServicePaused { service: Some(service) } => wanted.extend([service]),
            // Programs register their services only in the run.
            Harm::ServicePaused { service: None } if !services.is_empty() => {
                wanted.insert(services[(faults.number_of(fault) % services.len() as u64) as usize].0);
            }
            _ => {}
        }
    }
    let request = |&(service, is_paused): &(&ServiceName, bool)| match (is_paused, wanted.contains(service)) {
        (false, true) => Some(Admin::Pause { service: service.clone() }),
        (true, false) => Some(Admin::Resume { service: service.clone() }),
        _ => None,
    };
    services.iter().filter_map(request).collect()
}
