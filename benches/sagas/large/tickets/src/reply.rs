//! Responses, and the checks that lead to refusals.

use std::ops::RangeInclusive;

use dacapo_service::typed::prelude::*;

pub type Reply = Result<Response, Stop>;
pub type Done = Result<(), Stop>;

/// Declares the bodies of requests.
macro_rules! bodies {
    ($($name:ident $fields:tt)*) => { $(#[derive(Deserialize)] struct $name $fields)* };
}
pub(crate) use bodies;

pub fn ok(status: u16) -> Reply {
    Ok(Response::json(status, "ok"))
}

pub fn bounded(field: &str, value: i64, bounds: RangeInclusive<i64>) -> Done {
    if bounds.contains(&value) { Ok(()) } else { Err(refuse(400, format!("`{field}` is not within {bounds:?}"))) }
}

pub fn well_named(name: &str) -> Done {
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    if is_plain && (1..=40).contains(&name.len()) { Ok(()) } else { Err(refuse(400, "a name or id is malformed")) }
}

pub fn found<T>(thing: Option<T>, what: &str) -> Result<T, Stop> {
    thing.ok_or_else(|| refuse(404, format!("there is no such {what}")))
}

pub fn require(holds: bool, otherwise: &str) -> Done {
    if holds { Ok(()) } else { Err(refuse(409, otherwise)) }
}
