//! `dacapo bridge` between real buses and librdkafka's mock cluster. `tools/kafka/check` uses a real broker.

#![expect(clippy::unwrap_used, reason = "all of this is a test")]

mod cluster;
mod history;
mod inbound;
mod leaders;
mod ledger;
mod losses;
mod operations;
mod outbound;
mod processes;
mod released;
