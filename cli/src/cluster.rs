//! A bus on PostgreSQL: how it joins the others of its log, and `dacapo accept-loss`.

use std::{net::SocketAddr, path::Path, sync::Arc, time::Duration};

use clap::Args;
use dacapo_backends::{
    cluster::{self, Config, Database as _, Loss, Member},
    postgres::{Address, Postgres},
};
use dacapo_core::{
    hooks::World,
    planted::{self, Planted},
    store::StoreError,
};
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
};
use serde::Serialize;
use tokio::time::{sleep, timeout};

use crate::{
    production, served_stores,
    settings::ClusterSettings,
    store,
    wrong_store::{self, Creation},
};

/// How long the database may take to open a log, or to accept a loss.
const DEADLINE: Duration = Duration::from_secs(10);
/// The pause between attempts of a bus that starts before its database.
pub(crate) const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// `accept-loss`
#[derive(Debug, Args)]
#[command(after_help = "\
If the former primary still has the events, bring it back instead. After a loss,
deleted personal values may be back. See docs/guides/cluster.md.")]
pub(crate) struct AcceptLossArguments {
    /// The address of the log on PostgreSQL
    #[arg(long, visible_alias = "db", value_name = "URL")]
    store: String,
}

/// Waits for the database, and makes this bus a member of the log's cluster.
pub(crate) async fn join(
    db: &Path,
    settings: &ClusterSettings,
    creation: Creation,
    needs_tokens: bool,
    listening: SocketAddr,
    world: World,
) -> anyhow::Result<Member> {
    let address = &Address::parse(&db.to_string_lossy()).map_err(store::cli_error)?;
    let shown = address.to_string();
    if let Some(restore) = when_reachable(|| Postgres::unfinished_restore(address)).await? {
        return Err(wrong_store::unfinished(restore, &shown));
    }
    let is_missing = when_reachable(|| Postgres::is_missing(address)).await?;
    if is_missing {
        production::check_creation(db, creation, needs_tokens)?;
    }
    let replication = when_reachable(|| Postgres::replication_at(address)).await?;
    if let Some(risk) = replication.risk().filter(|_| !settings.allow_asynchronous) {
        return Err(Usage::error(format!(
            "{risk}; see docs/guides/cluster.md for safe settings, or add --allow-asynchronous"
        )));
    }
    let database = when_reachable(|| Postgres::open(address)).await?;
    if is_missing {
        wrong_store::announce_new(&shown);
    }
    served_stores::add(db);
    let mut config = Config::with_lease(settings.advertised(listening), settings.lease);
    config.allow_asynchronous = settings.allow_asynchronous;
    config.ignore_database_clock = settings.ignore_database_clock;
    // Only test builds have bugs that can be planted.
    if let Some(bug) = std::env::var("DACAPO_PLANTED_BUG").ok().filter(|name| planted::BUILT_IN && !name.is_empty()) {
        config.planted = Planted::bug(bug.parse::<planted::Bug>().map_err(Usage::error)?);
    }
    Ok(Member::new(Arc::new(database), world, config))
}

/// Runs `dacapo accept-loss`, which lets the buses of a halted log continue.
pub(crate) fn accept_loss(terminal: &Terminal, arguments: &AcceptLossArguments) -> anyhow::Result<Exit> {
    #[derive(Serialize)]
    struct LossLine {
        loss: Option<Loss>,
    }
    let address = Address::parse(&arguments.store).map_err(store::cli_error)?;
    let holder = production::world("operator").entropy.next_u64();
    let accepting = with_deadline(async {
        let database = Postgres::open_existing(&address).await?;
        // Buses that kept running during a restore do not open the log again, so the restore is detected here.
        if database.row().await?.lost.is_some() {
            database.notice_restore().await?;
        }
        cluster::accept_loss(&database, holder).await
    });
    let loss = production::runtime()?.block_on(accepting).map_err(store::cli_error)?;
    terminal.object("accepted", &LossLine { loss });
    match loss {
        None => terminal.line(format_args!("{address} has no loss on record; nothing was changed")),
        Some(loss) => terminal.line(format_args!(
            "accepted: {loss}\nThe buses go on from position {}. Repeat what you did since the loss: revoking tokens, \
             for instance.",
            loss.end.position
        )),
    }
    if loss.is_some() {
        terminal.aside(
            "warning: personal values that were forgotten in the lost part may be back; run `dacapo forget` for those persons again",
        );
    }
    Ok(Exit::Passed)
}

/// Repeats a call for as long as the database is unreachable.
async fn when_reachable<T, F: Future<Output = Result<T, StoreError>>>(call: impl Fn() -> F) -> anyhow::Result<T> {
    let mut last_reason = String::new();
    loop {
        let reason = match with_deadline(Box::pin(call())).await {
            Err(StoreError::Io(reason)) => reason,
            result => return result.map_err(store::cli_error),
        };
        if reason != last_reason {
            tracing::warn!(reason, "the bus waits for its database");
            last_reason = reason;
        }
        sleep(RETRY_INTERVAL).await;
    }
}

async fn with_deadline<T>(work: impl Future<Output = Result<T, StoreError>>) -> Result<T, StoreError> {
    let message = format!("the database did not respond within {DEADLINE:?}; a synchronous replica may be missing");
    timeout(DEADLINE, work).await.unwrap_or(Err(StoreError::Io(message)))
}
