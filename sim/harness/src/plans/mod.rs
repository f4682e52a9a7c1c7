//! Plans, and how they are drawn.
//!
//! | module | content |
//! |---|---|
//! | `plan` | a plan and its settings, as data |
//! | `fault` | the faults |
//! | `profile` | the ranges from which plans are generated |
//! | `swarm` | generating faults |
//! | `cluster` | plans for several buses on one database |
//! | `secrets` | masking the secrets of flags and requests |

pub mod cluster;
pub mod fault;
pub mod plan;
pub mod profile;
pub mod secrets;
pub mod swarm;
