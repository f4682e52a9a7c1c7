//! Workloads in Lua: their requests as operations of a plan, and the answers as they see them.

mod actions;
mod end_inputs;
mod invariant;
mod mocks;

use std::collections::BTreeSet;

use dacapo_core::{
    ServiceName,
    details::{self, Details as _, Encoding, RequestDetails},
};
use dacapo_properties::Operation;
use dacapo_service::lua::Asked;
use serde_json::{Value, json};

#[doc(hidden)]
pub use self::actions::draw;
#[doc(hidden)]
pub use self::invariant::Invariant;
pub use crate::intern;
use crate::{
    actions::final_reads,
    plan::requests::INSPECTIONS_FROM,
    simulation::{Answer, Attempt, Exchange},
};

/// The operations of these requests, numbered from `first_id`. The error says which request is wrong, and why.
pub fn operations(
    asked: Vec<Asked>,
    first_id: u64,
    services: &[&ServiceName],
    customers: u32,
) -> Result<Vec<Operation>, String> {
    let id = |place: u64| (first_id - 1).saturating_add(place);
    let operation = |(place, asked): (u64, Asked)| {
        let Asked { customer, at, service, method, path, body, after } = asked;
        let Some(service) = services.iter().find(|known| known.as_str() == service) else {
            let known: BTreeSet<&str> = services.iter().map(|known| known.as_str()).collect();
            let known: Vec<&str> = known.into_iter().collect();
            return Err(format!(
                "request {place} asks {service:?}, which does not exist; the services are: {}",
                known.join(", ")
            ));
        };
        if customer >= customers {
            return Err(format!(
                "request {place} has the customer {customer}; customers are numbered from 0 to {}",
                customers - 1
            ));
        }
        if !path.starts_with('/') {
            return Err(format!("the path {:?} of request {place} does not begin with a slash", details::text(&path)));
        }
        let body = match body {
            Value::Null => String::new(),
            Value::String(text) if RequestDetails::read(&path).encoding == Encoding::Text => text,
            body => body.to_string(),
        };
        Ok(Operation {
            id: id(place),
            customer,
            at_us: (at.clamp(0.0, 1e6) * 1e6) as u64,
            after: after.into_iter().map(id).collect(),
            service: (*service).clone(),
            method,
            path,
            body,
        })
    };
    (1..).zip(asked).map(operation).collect()
}

/// What customers ask in the end, after these operations: the list that the function of `bus:inspect` returns, and then the GETs
/// that have rules.
#[doc(hidden)]
pub fn inspections(
    workload: &dacapo_service::lua::LuaWorkload,
    asked: &[Operation],
    services: &[&ServiceName],
) -> Result<Vec<Operation>, String> {
    /// A smaller plan may have fewer customers than a request names; it is then another's.
    const CUSTOMERS_MAX: u32 = 100;
    let request = |operation: &Operation| {
        json!({
            "id": operation.id,
            "customer": operation.customer,
            "at": operation.at_us as f64 / 1e6,
            "service": operation.service,
            "method": operation.method_name(),
            "path": operation.target(),
            "headers": operation.details().headers,
            "body": value_of(&operation.body),
        })
    };
    let (looks, earlier): (Vec<_>, Vec<_>) =
        workload.inspect_after(&asked.iter().map(request).collect())?.into_iter().unzip();
    let mut looks = operations(looks, INSPECTIONS_FROM, services, CUSTOMERS_MAX)?;
    // A place names a request of this list if that could ever be sent, and otherwise one of the workload.
    let own = sendable(&looks);
    for (look, earlier) in looks.iter_mut().zip(earlier) {
        let places = look.after.iter().map(|id| if own.contains(id) { *id } else { id - (INSPECTIONS_FROM - 1) });
        look.after = earlier.into_iter().chain(places).collect();
    }
    let actions = || actions::read(workload.actions()?, services).ok();
    let (reads, first_id) =
        (final_reads(&workload.declarations(), asked, actions), INSPECTIONS_FROM + looks.len() as u64);
    looks.extend((first_id..).zip(reads).map(|(id, read)| read.numbered(id)));
    Ok(looks)
}

/// The operations that wait neither in a circle nor for one that is not among these.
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

/// What is said of a function of a workload that fails only for some seeds.
#[doc(hidden)]
pub fn fails(function: &str, why: &str) -> String {
    format!("the function of {function} fails for this seed: {why}; correct the workload")
}

/// What is JSON as its value, and what is not as a text.
pub fn value_of(body: &str) -> Value {
    dacapo_service::invariants::body_value(body)
}

/// An answer as the functions of a workload see it.
pub fn answer(answer: &Answer) -> Value {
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
    })
}

/// An answer with its headers, its times in seconds, and the attempts before it.
pub fn exchange(exchange: &Exchange) -> Value {
    let attempt = |Attempt { began, ended, status, error }: &Attempt| json!({ "began": began.as_secs_f64(), "ended": ended.as_secs_f64(), "status": status, "error": error });
    let mut headers = serde_json::Map::new();
    for (name, value) in &exchange.headers {
        let before = headers.get(name).and_then(Value::as_str).map(|before| format!("{before}, "));
        headers.insert(name.clone(), (before.unwrap_or_default() + value).into());
    }
    let mut shown = answer(exchange);
    shown["headers"] = headers.into();
    shown["began"] = exchange.began.as_secs_f64().into();
    shown["ended"] = exchange.ended.as_secs_f64().into();
    shown["unanswered"] = exchange.unanswered.iter().map(attempt).collect();
    shown
}
