//! Diagnostics for operators: a database's servers, missing privileges, and the query plans of a log.

use std::collections::BTreeSet;

use dacapo_core::{
    WallTime,
    hooks::{Clock, Entropy as _},
    store::StoreError,
    system::SystemEntropy,
};
use futures_util::future::join_all;
use serde_json::Value;

use super::{
    Address, Log, Postgres, Purpose,
    sql::{self, Function, VARIABLES},
};
use crate::cluster::{ClockReading, Replication, Sight};

/// What one host of an address reports about itself.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Server {
    /// The host's name and port.
    pub host: String,
    /// Such as `15.8`.
    pub version: String,
    /// How it replicates; none if it is a replica.
    pub replication: Option<Replication>,
}

impl Server {
    /// Asks all hosts at once. It needs no log, and makes none.
    pub async fn all(address: &Address) -> Vec<Result<Self, StoreError>> {
        join_all(address.by_host().map(|(host, address)| async move {
            let log = Log::new(&address, false)?;
            log.timed(Self::ask(host, &log)).await
        }))
        .await
    }

    async fn ask(host: String, log: &Log) -> Result<Self, StoreError> {
        let ask = async |sql| log.script(Sight::Replica, Purpose::Lead, sql).await.map(|texts| texts.concat());
        let version = ask("SELECT split_part(current_setting('server_version'), ' ', 1)").await?;
        let is_replica = ask("SELECT pg_is_in_recovery()").await? == "t";
        Ok(Self { host, version, replication: if is_replica { None } else { Some(log.replication().await?) } })
    }
}

/// Lists the privileges that the user lacks to create the log, or to write to it.
const MISSING_PRIVILEGES: &str = "
    SELECT 'a session that may write: default_transaction_read_only is on' WHERE current_setting('transaction_read_only')::boolean
    UNION ALL
    SELECT 'CREATE on the database' WHERE to_regnamespace('@') IS NULL AND NOT has_database_privilege(current_database(), 'CREATE')
    UNION ALL
    SELECT needed || ' on the schema' FROM pg_namespace n, unnest(ARRAY['USAGE', 'CREATE']) needed
    WHERE n.oid = to_regnamespace('@') AND NOT has_schema_privilege(n.oid, needed)
        AND (needed = 'USAGE' OR NOT EXISTS (SELECT FROM pg_class WHERE relnamespace = n.oid))
    UNION ALL
    SELECT needed || ' on its tables' FROM pg_class c, unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']) needed
    WHERE c.relnamespace = to_regnamespace('@') AND c.relkind = 'r' AND c.relname <> 'versions'
        AND NOT has_table_privilege(c.oid, needed) GROUP BY needed";

impl Log {
    /// The primary's wall clock. Long reads do not hold it up.
    pub(super) async fn time(&self) -> Result<WallTime, StoreError> {
        let sql = "SELECT (extract(epoch FROM clock_timestamp()) * 1000000)::bigint";
        let text = self.script(Sight::End, Purpose::LookUp, sql).await?.concat();
        text.parse().map(WallTime).map_err(|_| StoreError::Io(format!("the database's clock shows {text:?}")))
    }
}

impl Postgres {
    /// Reads the primary's clock. It needs no log, and makes none.
    #[doc(hidden)]
    pub async fn read_clock(address: &Address, own: &impl Clock) -> Result<ClockReading, StoreError> {
        let (log, asked) = (Log::new(address, false)?, own.now().monotonic);
        let time = log.timed(log.time()).await?;
        Ok(ClockReading { time, asked, answered: own.now().monotonic })
    }

    /// What the user of this address lacks to run a bus there, in words. It needs no log, and makes none.
    pub async fn lacking_rights(address: &Address) -> Result<Vec<String>, StoreError> {
        let log = Log::new(address, false)?;
        log.timed(log.script(Sight::End, Purpose::Lead, MISSING_PRIVILEGES)).await
    }

    /// The functions that would read a whole table or index, each with that table. The primary explains every
    /// statement, under the settings that its function has there; none is carried out.
    pub async fn whole_table_reads(&self) -> Result<BTreeSet<(&'static str, String)>, StoreError> {
        let mut found = BTreeSet::new();
        for function in sql::functions() {
            let texts = self.0.timed(self.0.script(Sight::End, Purpose::Query, &explain_sql(function))).await?;
            // The first text is the row for the settings.
            for text in texts.iter().skip(1) {
                let plans: Value = serde_json::from_str(text)
                    .map_err(|error| StoreError::Io(format!("a plan cannot be decoded ({error})")))?;
                each_full_scan(&plans[0]["Plan"], &mut |table| found.extend([(function.name, table.to_owned())]));
            }
        }
        Ok(found)
    }
}

/// Builds a script that explains each statement of a function. It returns one row for the settings, and one for each plan.
fn explain_sql(function: &Function) -> String {
    let mut script = vec![format!(
        "SELECT count(set_config(split_part(setting, '=', 1), split_part(setting, '=', 2), true))
         FROM pg_proc, unnest(proconfig) setting WHERE oid = '@.{}'::regproc;
         SET LOCAL plan_cache_mode = force_generic_plan",
        function.name
    )];
    let (names, types): (Vec<_>, Vec<_>) =
        function.parameters.iter().chain(VARIABLES).map(|(name, of)| (*name, of.name())).unzip();
    let (types, nulls) = (types.join(", "), vec!["NULL"; names.len()].join(", "));
    // The name is random, because after an error the statement stays in the session, which a pooler hands out again.
    let prepared = format!("dacapo_{:x}", SystemEntropy::new().next_u64());
    let ends_word = |character: char| !character.is_alphanumeric() && character != '_';
    for statement in &function.statements {
        // `PREPARE` knows no names, so each word that names a parameter or a variable becomes `$1`, `$2` and so on.
        let numbered = statement.split_inclusive(ends_word).map(|piece| {
            let (word, rest) = piece.split_at(piece.find(ends_word).unwrap_or(piece.len()));
            names.iter().position(|name| *name == word).map_or(piece.to_owned(), |at| format!("${}{rest}", at + 1))
        });
        script.push(format!("PREPARE {prepared}({types}) AS {}", numbered.collect::<String>()));
        script.push(format!("EXPLAIN (FORMAT JSON) EXECUTE {prepared}({nulls}); DEALLOCATE {prepared}"));
    }
    script.join(";\n")
}

fn each_full_scan(plan: &Value, found: &mut impl FnMut(&str)) {
    let scans = matches!(plan["Node Type"].as_str(), Some("Seq Scan" | "Index Scan" | "Index Only Scan"));
    if scans && plan["Index Cond"].is_null() {
        found(plan["Relation Name"].as_str().unwrap_or_default());
    }
    for child in plan["Plans"].as_array().into_iter().flatten() {
        each_full_scan(child, found);
    }
}
