//! Making a log, and bringing an older one forward.
//!
//! All steps are one transaction, which begins by entering the next version into `versions`. Of several processes that
//! try at once, the primary key lets one through; the others fail, and find the work done.

use dacapo_core::store::StoreError;

use super::{
    Log, Purpose,
    connect::Request,
    line::column,
    sql::{self, MIGRATIONS},
};
use crate::cluster::Sight;

/// The schema of this build.
const VERSION: usize = MIGRATIONS.len();

/// As `server_version_num` counts.
const SERVER_VERSION_MIN: i32 = 150_000;

impl Log {
    /// Only reads if the log is of this version.
    pub(super) async fn migrate(&self) -> Result<(), StoreError> {
        let found = self.version(Sight::End).await?;
        if found != Some(VERSION)
            && let Err(error) = self.script(Sight::End, Purpose::Lead, &self.steps(found)).await
            && self.version(Sight::End).await? != Some(VERSION)
        {
            return Err(error);
        }
        self.lead(Sight::End).await.map(drop)
    }

    pub(super) async fn exists(&self) -> Result<bool, StoreError> {
        match self.version(Sight::Replica).await? {
            None | Some(0) => Ok(false),
            Some(VERSION) => self.lead(Sight::Replica).await.map(|_| true),
            Some(older) => Err(StoreError::NotAStore(format!(
                "{} has schema {older}, and this build reads {VERSION}; `dacapo serve` brings it forward",
                self.address
            ))),
        }
    }

    /// Runs statements about this log as one transaction; the first column of what they answer.
    pub(super) async fn script(&self, sight: Sight, purpose: Purpose, sql: &str) -> Result<Vec<String>, StoreError> {
        let sql = sql.replace('@', &self.address.schema());
        Ok(Box::pin(self.hosts.send(sight, purpose, Request::Script(&sql))).await?.texts)
    }

    fn steps(&self, found: Option<usize>) -> String {
        let mut script = vec!["SET LOCAL lock_timeout = '10s';".to_owned()];
        // `IF NOT EXISTS` would need the right to make schemas even where an administrator has made this one.
        script.extend(found.is_none().then(|| "CREATE SCHEMA @;".to_owned()));
        let taken = found.unwrap_or(0);
        script.extend((taken == 0).then(|| "CREATE TABLE @.versions (version integer PRIMARY KEY);".to_owned()));
        for (step, version) in MIGRATIONS.iter().zip(1..).skip(taken) {
            script.push(format!("INSERT INTO @.versions VALUES ({version});\n{step}"));
        }
        script.extend(sql::functions().into_iter().map(sql::Function::definition));
        script.extend((taken == 0 && self.is_copying).then(|| "UPDATE @.lead SET copying = true;".to_owned()));
        script.join("\n")
    }

    /// None if there is no schema, 0 if it holds no log. Refuses a database or a log that this build cannot use.
    async fn version(&self, sight: Sight) -> Result<Option<usize>, StoreError> {
        let (address, schema) = (&self.address, self.address.schema());
        let refuse = |why: String| Err(StoreError::NotAStore(format!("{address} {why}")));
        let sql = format!(
            "SELECT current_setting('server_version_num')::integer, current_setting('server_encoding'),
                to_regnamespace('{schema}') IS NOT NULL, to_regclass('{schema}.versions') IS NOT NULL"
        );
        let rows = Box::pin(self.hosts.send(sight, Purpose::Lead, Request::Statement(&sql, &[]))).await?.rows;
        let (server, encoding): (i32, &str) = (column(rows.first(), 0)?, column(rows.first(), 1)?);
        if server < SERVER_VERSION_MIN {
            return refuse(format!("is PostgreSQL {}; use {} or later", server / 10_000, SERVER_VERSION_MIN / 10_000));
        }
        if encoding != "UTF8" {
            return refuse(format!(
                "has the encoding {encoding}; make a database with `createdb -E UTF8 -T template0`"
            ));
        }
        if !column::<bool>(rows.first(), 3)? {
            return Ok(column::<bool>(rows.first(), 2)?.then_some(0));
        }
        match self.script(sight, Purpose::Lead, "SELECT max(version) FROM @.versions").await?.concat().parse() {
            Ok(version) if version <= VERSION => Ok(Some(version)),
            Ok(version) => refuse(format!("has schema {version}, and this build knows {VERSION}; use a newer Dacapo")),
            Err(_) => refuse(format!("has something else than a log in the schema {schema}; name another log")),
        }
    }
}
