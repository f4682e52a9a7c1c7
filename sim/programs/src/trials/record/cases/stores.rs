//! The rules that blame a store which is in no fixture. [`record::stores`](super::super::stores) has collected their evidence.
//!
//! A store that holds the credential of a refused request is almost certainly the cause. One that a request has merely used ranks
//! after all reasons that the service gives itself.

use super::reasons::{Blame, Facts, Reason};
use crate::{
    script::Resource,
    tables::redis::REDIS,
    trials::record::stores::{Store, credentials},
};

pub(super) fn session_in_store(facts: &Facts<'_>) -> Option<Blame> {
    let used = facts.exchange.context.stores.iter().find(|it| it.has_credential && facts.is_refused())?;
    Some(blame(&used.store, "its session or token"))
}

/// Blames a session key that Redis lacks. Signed tokens are exempt: a service looks those up only to see that they are not revoked.
pub(super) fn session_not_in_redis(facts: &Facts<'_>) -> Option<Blame> {
    // The payload of a JSON Web Token begins with `eyJ`.
    let has_signed_token = facts.exchange.request.headers.iter().any(|(_, value)| value.contains(".eyJ"));
    let credentials = credentials(facts.exchange);
    let tables = facts.client.rows.iter().filter(|table| table.kind == REDIS);
    // Each key of Redis is a table, whose first cell is its name.
    let loaded: Vec<&str> = tables.filter_map(|table| table.rows.first()?.first()?.as_str()).collect();
    let has_credential = |name: &str| credentials.iter().any(|token| name.contains(token));
    let keys =
        facts.handling.reads.iter().filter_map(|it| if let Resource::Key(name) = it { Some(name) } else { None });
    let sought: Vec<&String> = keys.filter(|name| has_credential(name)).collect();
    let is_missed = !sought.is_empty() && sought.iter().all(|name| !loaded.contains(&name.as_str()));
    if !is_missed || has_signed_token || !facts.is_refused() {
        return None;
    }
    let lack = if loaded.iter().any(|it| has_credential(it)) { "given the key another name" } else { "not put it" };
    Some(Reason::MissingKey.since(format!("the service looks for its session in Redis, where the suite has {lack}")))
}

pub(super) fn data_in_store(facts: &Facts<'_>) -> Option<Blame> {
    let is_asked =
        |name: &str| facts.handling.reads.iter().any(|it| matches!(it, Resource::Opaque(own) if own.as_str() == name));
    let mut stores = facts.exchange.context.stores.iter().map(|it| &it.store);
    // A store that repeating requests use too is harmless, unless it is a server. A service's server counts if the request asks it.
    let store = stores.find(|store| match store {
        _ if facts.others.harmless_stores.contains(store) && !matches!(store, Store::Server { .. }) => false,
        Store::Server { service: Some(service), .. } => is_asked(service),
        _ => true,
    })?;
    Some(blame(store, "data"))
}

pub(super) fn unseen_database(facts: &Facts<'_>) -> Option<Blame> {
    let has_no_rows = facts.exchange.context.client.is_some() && facts.client.rows.iter().all(|it| it.kind == REDIS);
    let table =
        facts.handling.reads.iter().find_map(|it| if let Resource::Table(name) = it { Some(name) } else { None })?;
    has_no_rows.then(|| {
        Reason::UnseenDatabase.since(format!("the service reads `{table}`, and no table of the suite was seen"))
    })
}

/// `what` is what the test has put there.
fn blame(store: &Store, what: &str) -> Blame {
    let (reason, place) = match store {
        Store::Memory(name) => (Reason::StoreInMemory, name.clone()),
        // The name of a file may be a credential.
        Store::File(path) => {
            (Reason::StoreInFile, format!("a file in {}/", path.rsplit_once('/').unwrap_or_default().0))
        }
        Store::Server { product, service } => {
            let product = product.as_deref().unwrap_or("the server");
            match service {
                Some(service) => (Reason::StoreOnServer, format!("{product} at {service}")),
                None => (Reason::StoreInMemory, format!("{product} on its own host")),
            }
        }
    };
    reason.since(format!("the test has put {what} into {place}"))
}
