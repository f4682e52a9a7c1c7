//! Services that an operator has paused.

use std::fmt;

use dacapo_core::{
    Version, WallTime,
    pause::{self, PausedBy},
    readable::readable,
    store::{LookUp, Page, Read, StoreError, service_key},
    why::ServiceFacts,
};
use serde::{Deserialize, Serialize};

use super::Log;

/// The pause of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Pause {
    /// When it was last asked for.
    pub since: WallTime,
    /// Who has asked for it.
    #[serde(default, skip_serializing_if = "PausedBy::is_anonymous")]
    pub by: PausedBy,
}

impl fmt::Display for Pause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.by {
            PausedBy::Anonymous => f.write_str("by an operator"),
            PausedBy::Token(name) => write!(f, "by {}", readable(name)),
            PausedBy::PossibleRestore => {
                f.write_str("by the bus, since the log may have been restored (read docs/reference/restores.md first)")
            }
        }
    }
}

/// Sets each service's `pause` from the log. Only an offline overview needs this, since a bus knows its pauses.
pub(super) async fn find(log: &mut Log<'_>, services: &mut [ServiceFacts]) -> Result<(), StoreError> {
    let heads = services.iter().map(|service| service_key(&service.name)).collect();
    let found = log.look_up(LookUp { heads, ..LookUp::default() }).await?;
    for service in services {
        service.pause = found.heads.get(&service_key(&service.name)).and_then(pause::of_head);
    }
    Ok(())
}

pub(super) async fn read(log: &mut Log<'_>, service: &ServiceFacts) -> Result<Option<Pause>, StoreError> {
    let Some(Version(version)) = service.pause else { return Ok(None) };
    let read = Read::Key { key: service_key(&service.name), after: Version(version - 1), types: Vec::new(), limit: 1 };
    let page = log.read(read).await?;
    let Page::Key { events, .. } = page else { panic!("a key read was answered with {page:?}") };
    Ok(events.first().map(|event| Pause { since: event.time, by: PausedBy::read(&event.data) }))
}
