//! Validates the [details](dacapo_core::details) of a plan's requests.

use std::cell::LazyCell;

use dacapo_core::details::Encoding;
use dacapo_properties::{Operation, Scenario};

use super::{Plan, PlanError, rest::has_bus, waits};

/// Operation ids from here on are those of final reads. A workload has fewer operations.
pub const INSPECTIONS_FROM: u64 = 1_000_000;

impl Plan {
    /// Refuses requests (including final reads) that cannot be sent as they are written.
    pub(super) fn check_requests(&self, scenario: &dyn Scenario) -> Result<(), PlanError> {
        let services = LazyCell::new(|| scenario.services());
        let has_bus = LazyCell::new(|| has_bus(scenario));
        let check = |operations: &[Operation], is_at_the_end: bool| {
            operations.iter().filter(|it| !it.details.is_empty()).try_for_each(|it| {
                let is_on_bus = services.iter().any(|service| service.name == it.service);
                let checked = check_request(it, is_on_bus, is_at_the_end);
                checked.and_then(|()| waits::check(it, *has_bus, is_at_the_end)).map_err(|why| {
                    let name =
                        if is_at_the_end { "a request at the end".to_owned() } else { format!("operation {}", it.id) };
                    PlanError::Malformed(format!("{name} ({}): {why}", it.path))
                })
            })
        };
        check(&self.operations, false)?;
        check(&scenario.inspections(&self.operations, first_inspection(self)).map_err(PlanError::Malformed)?, true)
    }
}

fn check_request(operation: &Operation, is_on_bus: bool, is_at_the_end: bool) -> Result<(), String> {
    let details = &operation.details;
    // The details name a method only if it is none of GET, POST, PUT, PATCH and DELETE.
    if let Some(method) = details.method.as_ref().filter(|_| is_on_bus) {
        return Err(format!("a service on the bus has no routes for {method}; use GET, POST, PUT, PATCH or DELETE"));
    }
    // Final reads may have headers and forms, which the service ignores.
    if is_on_bus && !is_at_the_end && (!details.headers.is_empty() || details.encoding == Encoding::Form) {
        return Err("a service on the bus sees no headers and no forms; put it into the path or the body".to_owned());
    }
    if details.encoding == Encoding::Form && !operation.body.starts_with('{') {
        return Err("the fields of a form need names; use a map or a struct".to_owned());
    }
    details.check()
}

/// The id of the first final read: the first above those of the plan's operations.
pub(crate) fn first_inspection(plan: &Plan) -> u64 {
    plan.operations.iter().map(|operation| operation.id).max().unwrap_or_default().saturating_add(1)
}
