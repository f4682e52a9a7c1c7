//! Redis with a replica, and Sentinel, which swaps their roles when the primary fails.

use dacapo_programs::prelude::*;

use crate::{
    SetupError,
    connection::Connection,
    setup::{entrypoint, installed},
    workload::{AnyError, Reply, found, key_and_value, numbers, stored},
};

/// Customers ask Sentinel for the primary. A write counts as confirmed when the replica has it too.
///
/// That makes a loss rare, not impossible: just after a full resynchronization, a replica has writes only in memory.
pub fn simulation() -> Result<Simulation, SetupError> {
    let sentinel = executable("sentinel", 1, installed("redis-server")?)
        .argument("/srv/sentinel.conf")
        .argument("--sentinel")
        .file("/srv/sentinel.conf", include_str!("../files/redis/sentinel.conf"));
    let programs = [server("primary", "")?, server("replica", "replicaof primary 6379\n")?, sentinel];
    Ok(numbers(Simulation::of_programs(programs).named("redis").client(client), &["sentinel"]))
}

/// A server that syncs each write. `settings` are added to its file, which it rewrites when its role changes.
pub(crate) fn server(name: &str, settings: &str) -> Result<Program, SetupError> {
    installed("redis-server")?;
    Ok(entrypoint(name, 1, include_str!("../files/redis/entry.sh"))
        .file("/srv/redis.conf", [include_str!("../files/redis/redis.conf"), settings].concat())
        .directory("/srv/data"))
}

async fn client(host: String, operation: Operation) -> Reply {
    let mut sentinel = Connection::open(&host, 26_379).await?;
    sentinel.send("SENTINEL GET-MASTER-ADDR-BY-NAME numbers").await?;
    expect(&mut sentinel, "*2").await?;
    let primary = string(&mut sentinel).await?.ok_or("Sentinel knows no primary")?;
    let mut redis = Connection::open(&primary, 6379).await?;
    match key_and_value(&operation) {
        (key, Some(value)) => {
            redis.send(&format!("SET {key} {value}\r\nWAIT 1 1000")).await?;
            expect(&mut redis, "+OK").await?;
            expect(&mut redis, ":1").await?;
            Ok(stored())
        }
        (key, None) => {
            redis.send(&format!("GET {key}")).await?;
            Ok(found(string(&mut redis).await?))
        }
    }
}

async fn expect(redis: &mut Connection, expected: &str) -> Result<(), AnyError> {
    let line = redis.line().await?;
    if line == expected { Ok(()) } else { Err(format!("the answer is {line}, not {expected}").into()) }
}

/// Reads a string without line breaks, or nil.
async fn string(redis: &mut Connection) -> Result<Option<String>, AnyError> {
    match redis.line().await? {
        nil if nil == "$-1" => Ok(None),
        length if length.starts_with('$') => Ok(Some(redis.line().await?)),
        error => Err(error.into()),
    }
}
