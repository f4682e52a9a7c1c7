//! Locates the forgotten (erased personal) values in an event, as the functions of a declaration see it.
//!
//! A path begins at the event, as in `data.customer.name` or `call.sent`. Everything below its end is forgotten.

use dacapo_core::{
    Event,
    personal::{FORGOTTEN, STAND_IN},
};
use serde_json::Value;

pub(super) const DATA: &str = "data";
pub(super) const CALL: &str = "call";
/// As the end of a path, it stands for each field that is absent there.
pub(crate) const ANY_ABSENT: &str = "\0";

/// Each field of a call, with its path in the event of the call's request.
const REQUEST_PATHS: [(&str, &str); 5] = [
    ("to", "call.to"),
    ("method", "call.request.method"),
    ("path", "call.request.path"),
    ("idempotency_key", "call.request.idempotency_key"),
    ("sent", "call.request.body"),
];

/// Each field of a call, with its path in the event of the call's response.
const RESPONSE_PATHS: [(&str, &str); 4] =
    [("status", "status"), ("body", "body"), ("effect", "status"), ("effect", "in_doubt")];

/// One forgotten value.
#[derive(Debug, Clone)]
pub(crate) struct Forgotten {
    /// The name under which it was declared personal.
    pub(super) field: String,
    pub(crate) path: Vec<String>,
}

/// The names of an event's forgotten fields.
pub(super) fn fields_of(event: &Event) -> Vec<String> {
    let listed = event.attributes.get(FORGOTTEN).into_iter().flat_map(|fields| fields.split(','));
    listed.map(str::to_owned).collect()
}

impl Forgotten {
    /// Locates a declared field in an event's data, following its dotted name as far as there are objects.
    pub(super) fn in_data(field: &str, mut data: &Value) -> Self {
        let (mut path, mut rest) = (vec![DATA.to_owned()], field);
        while let Value::Object(members) = data {
            // A member's own name may have a dot, so the rest is split only if no member has all of it as its name.
            let Some((name, below)) = rest.split_once('.').filter(|_| !members.contains_key(rest)) else {
                path.push(rest.to_owned());
                break;
            };
            path.push(name.to_owned());
            let Some(member) = members.get(name) else { break };
            (rest, data) = (below, member);
        }
        Self { field: field.to_owned(), path }
    }

    /// Returns the fields of a call that depend on the forgotten fields of its request and response events.
    pub(super) fn in_call(of_request: &[String], of_response: &[String]) -> Vec<Self> {
        let mut found = Vec::new();
        for (fields, places) in [(of_request, &REQUEST_PATHS[..]), (of_response, &RESPONSE_PATHS[..])] {
            for field in fields {
                for (name, _) in places.iter().filter(|(_, place)| overlap(field, place)) {
                    found.push(Self { field: field.clone(), path: vec![CALL.to_owned(), (*name).to_owned()] });
                }
            }
        }
        found
    }

    /// Finds the placeholders in the data that a form has returned. A list that contains one counts as forgotten as a whole.
    pub(super) fn in_formed(data: &Value) -> Vec<Self> {
        let (mut found, mut open) = (Vec::new(), vec![(vec![DATA.to_owned()], data)]);
        while let Some((path, value)) = open.pop() {
            if let Value::Object(members) = value {
                open.extend(
                    members.iter().map(|(name, member)| ([&path[..], std::slice::from_ref(name)].concat(), member)),
                );
            } else if value.to_string().to_lowercase().contains(STAND_IN) {
                found.push(Self { field: path[1..].join("."), path });
            }
        }
        found
    }

    /// Marks all absent fields as forgotten: a form has read this value, and may have added or removed any field because of it.
    pub(super) fn as_all_absent_fields(&self) -> Self {
        Self { field: self.field.clone(), path: vec![DATA.to_owned(), ANY_ABSENT.to_owned()] }
    }

    /// Marks the whole event as forgotten, so that any use of the event counts as reading this value.
    pub(super) fn as_whole_event(&self) -> Self {
        Self { field: self.field.clone(), path: Vec::new() }
    }

    /// Replaces the value with the text placeholder, whatever its type. That way it can be found after a form has moved it.
    pub(super) fn mark_in(&self, data: &mut Value) {
        if let Some(value) = self.path[1..].iter().try_fold(data, |value, name| value.get_mut(name)) {
            *value = STAND_IN.into();
        }
    }

    /// Whether reading this path yields the value or a part of it.
    pub(super) fn is_reached_by(&self, path: &[&str]) -> bool {
        self.path.iter().zip(path).all(|(own, other)| own == other)
    }
}

/// Whether one of two dotted paths lies within the other.
fn overlap(one: &str, other: &str) -> bool {
    one.split('.').zip(other.split('.')).all(|(one, other)| one == other)
}
