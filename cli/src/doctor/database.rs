//! Checks a store on PostgreSQL: its servers, their replication, the log's leader, and the query plans of its statements.

use std::time::Duration;

use dacapo_backends::{
    clock::SystemClock,
    cluster::{Blocking, ClockSkew, Loss, Replica, Replication},
    postgres::{Address, Postgres, Server},
};
use dacapo_core::{hooks::Clock as _, store::StoreError};
use dacapo_picture::words::count;

use super::{Finding, Health};
use crate::{production, settings::Settings, store};

/// One segment of the write-ahead log. A replica that is further behind takes a while to be promoted.
const LAG_BYTES_WARN: u64 = 16 << 20;

pub(super) fn findings(address: &Address, settings: &Settings) -> anyhow::Result<Vec<Finding>> {
    let runtime = production::runtime()?;
    let servers = runtime.block_on(Server::all(address));
    // Only a primary reports its replication.
    let primaries: Vec<_> = servers.iter().flatten().filter_map(|server| server.replication.as_ref()).collect();
    let mut findings: Vec<_> = servers.iter().map(|it| check_server(it, !primaries.is_empty())).collect();
    findings.push(match primaries[..] {
        [] => Finding::new("replication", Health::Bad, "no primary responds; start it, or promote a replica"),
        [primary] => check_replication(primary, settings.cluster.allow_asynchronous),
        _ => Finding::new(
            "replication",
            Health::Mind,
            "several hosts respond as the primary; unless they lead to one server, stop the former one",
        ),
    });
    if primaries.is_empty() {
        return Ok(findings);
    }
    let lacking = runtime.block_on(Postgres::lacking_rights(address));
    let may_serve = lacking.as_ref().is_ok_and(Vec::is_empty);
    findings.push(lacking.map_or_else(|error| failed("rights", error), |lacking| check_rights(&lacking)));
    if let Ok(Some(restore)) = runtime.block_on(Postgres::unfinished_restore(address)) {
        findings.push(Finding::new("store", Health::Bad, restore.refusal(&address.to_string())));
        return Ok(findings);
    }
    let refusal = settings.db.as_deref().and_then(|db| settings.creation.refusal(db));
    match runtime.block_on(Postgres::find(address)) {
        Ok(None) if refusal.is_some() => {
            findings.extend(refusal.map(|refusal| Finding::new("store", Health::Bad, refusal.to_string())));
        }
        // The log is missing, and the finding on rights has already said why `serve` could not create it.
        Ok(None) if !may_serve => {}
        Err(error) => findings.push(failed("store", error)),
        Ok(None) => {
            let sentence = format!("the log {:?} does not exist yet; `serve` will create it", address.log());
            findings.push(Finding::new("store", Health::Good, sentence));
        }
        Ok(Some(postgres)) => {
            findings.push(runtime.block_on(check_plans(&postgres)).unwrap_or_else(|error| failed("plans", error)));
            findings.extend(log(address, settings.cluster.lease).unwrap_or_else(|error| vec![failed("store", error)]));
        }
    }
    Ok(findings)
}

/// Returns `None` if this machine's clock agrees with the primary's.
pub(super) fn clock_skew(address: &Address, settings: &Settings) -> anyhow::Result<Option<ClockSkew>> {
    let own = SystemClock::new();
    let reading = production::runtime()?.block_on(Postgres::read_clock(address, &own)).map_err(store::cli_error)?;
    Ok(reading.skew(own.now(), settings.cluster.ignore_database_clock))
}

fn check_rights(lacking: &[String]) -> Finding {
    if lacking.is_empty() {
        return Finding::new("rights", Health::Good, "this user may run a bus here");
    }
    let sentence = format!("this user cannot run a bus, and needs {}; see docs/guides/cluster.md", lacking.join(", "));
    Finding::new("rights", Health::Bad, sentence)
}

fn failed(check: &'static str, error: StoreError) -> Finding {
    Finding::new(check, Health::Bad, store::cli_error(error).to_string())
}

fn check_server(server: &Result<Server, StoreError>, has_primary: bool) -> Finding {
    match server {
        Ok(Server { host, version, replication, .. }) => {
            let role = if replication.is_some() { "the primary" } else { "a replica" };
            Finding::new("database", Health::Good, format!("{host} is {role}, PostgreSQL {version}"))
        }
        Err(StoreError::Io(why)) => Finding::new("database", if has_primary { Health::Mind } else { Health::Bad }, why),
        Err(error) => failed("database", error.clone()),
    }
}

fn check_replication(replication: &Replication, allows_risk: bool) -> Finding {
    let missing = replication.missing() as u64;
    let (health, verdict) = match replication.risk() {
        _ if missing > 0 => {
            let missing = count(missing, "synchronous replica is", "synchronous replicas are");
            (Health::Bad, format!("{missing} missing, so every commit hangs; see docs/guides/cluster.md"))
        }
        Some(risk) if allows_risk => (Health::Mind, risk),
        Some(risk) => (Health::Bad, format!("{risk}; change that, or add --allow-asynchronous")),
        None if replication.replicas.is_empty() => {
            (Health::Mind, "there is no replica, so the log depends on one server".to_owned())
        }
        None if replication.replicas.iter().any(|replica| replica.lag_bytes > Some(LAG_BYTES_WARN)) => {
            (Health::Mind, "a replica is far behind".to_owned())
        }
        None => {
            (Health::Good, format!("commits wait for {}", count(replication.awaited as u64, "replica", "replicas")))
        }
    };
    let replicas = replication.replicas.iter().map(|Replica { name, is_synchronous, lag_bytes }| {
        let kind = if *is_synchronous { "synchronous" } else { "asynchronous" };
        let lag =
            lag_bytes.map_or("lag unknown without the role pg_monitor".to_owned(), |lag| format!("{lag} bytes behind"));
        format!("{name:?}: {kind}, {lag}")
    });
    Finding::new("replication", health, [verdict].into_iter().chain(replicas).collect::<Vec<_>>().join("; "))
}

async fn check_plans(postgres: &Postgres) -> Result<Finding, StoreError> {
    if !postgres.has_current_functions() {
        return Ok(Finding::new(
            "plans",
            Health::Good,
            "its functions are of an older Dacapo; `serve` will replace them",
        ));
    }
    let reads = postgres.whole_table_reads().await?;
    if reads.is_empty() {
        return Ok(Finding::new("plans", Health::Good, "every statement goes through an index"));
    }
    let reads: Vec<_> = reads.iter().map(|(function, table)| format!("{function} reads all of {table}")).collect();
    let help = "an index or a function was changed; `dacapo copy` to another log makes them anew";
    Ok(Finding::new("plans", Health::Bad, format!("{}: {help}", reads.join(", "))))
}

/// Checks where the log ends, and who leads it.
fn log(address: &Address, lease: Duration) -> Result<Vec<Finding>, StoreError> {
    let opened = address.clone();
    let (row, is_led) = Blocking::open(async move { Postgres::open_existing(&opened).await })?.watch_leader(lease)?;
    let (name, end, shown, term) = (address.log(), row.end.position, row.shown.position, row.tenure.term);
    let (health, sentence) = match (Loss::of(&row), &row.leader) {
        (Some(loss), _) => (Health::Bad, format!("nobody may lead: {loss}; see `dacapo accept-loss --help`")),
        (None, Some(leader)) if is_led => (Health::Good, format!("{leader} leads, in term {term}")),
        (None, Some(leader)) => {
            (Health::Mind, format!("{leader} led term {term} and is silent; no other bus has taken over"))
        }
        (None, None) => (Health::Good, format!("no bus leads; the last term was {term}")),
    };
    Ok(vec![
        Finding::new("store", Health::Good, format!("the log {name:?} ends at position {end}; readers see {shown}")),
        Finding::new("leader", health, sentence),
    ])
}
