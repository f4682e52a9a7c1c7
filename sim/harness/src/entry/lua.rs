//! Workloads in Lua: converts their requests to a plan's operations, and responses to the values that scripts see.

mod actions;
mod end_inputs;
mod invariant;
mod mocks;
mod scenario;

use std::collections::BTreeSet;

use dacapo_core::{ServiceName, details::Encoding};
use dacapo_properties::Operation;
use dacapo_service::lua::Asked;
use serde_json::{Value, json};

pub use self::scenario::WorkloadScenario;
use crate::{
    entry::{
        actions::final_reads,
        simulation::{Answer, Attempt},
    },
    plans::plan::requests::INSPECTIONS_FROM,
};

/// The latest time of a request, in seconds.
const AT_MAX_SECONDS: f64 = 1e6;

/// The operations of these requests, numbered from `first_id`. The error says which request is wrong, and why.
pub fn operations(
    asked: Vec<Asked>,
    first_id: u64,
    services: &[&ServiceName],
    customers: u32,
) -> Result<Vec<Operation>, String> {
    let id = |number: u64| (first_id - 1).saturating_add(number);
    let operation = |(number, asked): (u64, Asked)| {
        let Asked { customer, at, service, method, path, body, after, details } = asked;
        let Some(service) = services.iter().find(|known| known.as_str() == service) else {
            let known: BTreeSet<&str> = services.iter().map(|known| known.as_str()).collect();
            let known: Vec<&str> = known.into_iter().collect();
            return Err(format!(
                "request {number} asks {service:?}, which does not exist; the services are: {}",
                known.join(", ")
            ));
        };
        if customer >= customers {
            return Err(format!(
                "request {number} has the customer {customer}; customers are numbered from 0 to {}",
                customers - 1
            ));
        }
        if !path.starts_with('/') {
            return Err(format!("the path {path:?} of request {number} does not begin with a slash"));
        }
        let body = match body {
            Value::Null => String::new(),
            Value::String(text) if details.encoding == Encoding::Text => text,
            body => body.to_string(),
        };
        Ok(Operation {
            id: id(number),
            customer,
            at_us: (at.clamp(0.0, AT_MAX_SECONDS) * 1e6) as u64,
            after: after.into_iter().map(id).collect(),
            service: (*service).clone(),
            method,
            path,
            body,
            details,
        })
    };
    (1..).zip(asked).map(operation).collect()
}

/// Returns the final reads that follow the operations `asked`: first the list that the function of `bus:inspect`
/// returns, then the GETs that have rules.
pub fn inspections(
    workload: &dacapo_service::lua::LuaWorkload,
    asked: &[Operation],
    services: &[&ServiceName],
) -> Result<Vec<Operation>, String> {
    /// A shrunk plan may have fewer customers than a request names. Another customer then sends that request.
    const CUSTOMERS_MAX: u32 = 100;
    let request = |operation: &Operation| {
        json!({
            "id": operation.id,
            "customer": operation.customer,
            "at": operation.at_us as f64 / 1e6,
            "service": operation.service,
            "method": operation.method_name(),
            "path": &operation.path,
            "headers": operation.details.headers,
            "body": value_of(&operation.body),
        })
    };
    // Each read comes with the ids of the items of `asked` that the script has listed in its `after`.
    let (requests, awaited_items): (Vec<_>, Vec<_>) =
        workload.inspect_after(&asked.iter().map(request).collect())?.into_iter().unzip();
    let mut final_ops = operations(requests, INSPECTIONS_FROM, services, CUSTOMERS_MAX)?;
    // A number in `after` refers to a request of this list if that one can ever be sent, otherwise to one of the workload.
    // `operations` has shifted all of them into the range of the final reads, so the latter are shifted back.
    let sendable_reads = sendable(&final_ops);
    let resolve = |id: &u64| if sendable_reads.contains(id) { *id } else { id - (INSPECTIONS_FROM - 1) };
    for (read, awaited) in final_ops.iter_mut().zip(awaited_items) {
        read.after = awaited.into_iter().chain(read.after.iter().map(resolve)).collect();
    }
    let actions = || actions::read(workload.actions()?, services).ok();
    let reads = final_reads(&workload.declarations(), asked, actions);
    let first_id = INSPECTIONS_FROM + final_ops.len() as u64;
    final_ops.extend((first_id..).zip(reads).map(|(id, read)| read.numbered(id)));
    Ok(final_ops)
}

/// Returns the ids of the operations that wait neither in a cycle nor for an operation that is not in the list.
fn sendable(operations: &[Operation]) -> BTreeSet<u64> {
    let mut ids = BTreeSet::new();
    loop {
        let before = ids.len();
        for operation in operations {
            if operation.after.iter().all(|id| ids.contains(id)) {
                ids.insert(operation.id);
            }
        }
        if ids.len() == before {
            return ids;
        }
    }
}

/// Parses a body as JSON, or returns it as a string if it is not JSON.
pub(crate) fn value_of(body: &str) -> Value {
    dacapo_service::invariants::body_value(body)
}

/// An answer as the functions of a workload see it. Its times are in seconds.
fn answer(answer: &Answer) -> Value {
    let mut headers = serde_json::Map::new();
    for (name, value) in &answer.headers {
        let before = headers.get(name).and_then(Value::as_str).map(|before| format!("{before}, "));
        headers.insert(name.clone(), (before.unwrap_or_default() + value).into());
    }
    json!({
        "type": "answer",
        "customer": answer.customer,
        "service": answer.service,
        "method": answer.method,
        "path": answer.path,
        "sent": value_of(&answer.sent),
        "attempts": answer.attempts,
        "status": answer.status,
        "body": value_of(&answer.body),
        "at_the_end": answer.at_the_end,
        "headers": headers,
        "began": answer.began.as_secs_f64(),
        "ended": answer.ended.as_secs_f64(),
        "unanswered": answer.unanswered.iter().map(attempt).collect::<Value>(),
    })
}

fn attempt(Attempt { began, ended, status, error }: &Attempt) -> Value {
    json!({ "began": began.as_secs_f64(), "ended": ended.as_secs_f64(), "status": status, "error": error })
}
