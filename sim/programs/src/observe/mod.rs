//! What programs do, as their traffic and their calls on files show it.

#[cfg(all(target_os = "linux", not(elsewhere)))]
pub(crate) mod footprint;
mod input;
pub(crate) mod protocols;
pub(crate) mod sqlite;
#[cfg(all(target_os = "linux", not(elsewhere)))]
pub(crate) mod story;
pub(crate) mod values;

pub(crate) use self::input::{Packet, Seen};
#[cfg(any(not(target_os = "linux"), elsewhere))]
pub(crate) use crate::elsewhere::probe as footprint;
