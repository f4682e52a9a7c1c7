//! Creates a log's schema, and migrates an older one.
//!
//! All steps are one transaction, which begins by inserting the next version into `versions`. If several processes try
//! at once, the primary key lets one through. The others fail, and then find the work done.

use std::sync::atomic::Ordering;

use dacapo_core::store::StoreError;
use tokio_postgres::types::Type;

use super::{
    Log, Purpose,
    connect::Request,
    line::column,
    sql::{self, MIGRATIONS, REVISION},
    timers,
};
use crate::cluster::Sight;

/// The schema version to which every log is migrated. A log with [timers] is one version further.
const VERSION: usize = MIGRATIONS.len();

/// The newest version, which a log gets with its first annex, since older buses cannot read that. It may lack the table of timers.
const ANNEXES: usize = timers::VERSION + 1;

/// The oldest supported PostgreSQL, in the format of `server_version_num`.
const SERVER_VERSION_MIN: i32 = 150_000;

/// The state of a log's stored functions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Functions {
    Current,
    /// They are of an earlier revision, but still work.
    Older,
    /// They name another schema, whose log they would read and write.
    Renamed,
}

impl Log {
    /// Migrates the schema and the functions. Writes nothing if both are current.
    pub(super) async fn migrate(&self) -> Result<(), StoreError> {
        let found = self.version(Sight::End).await?;
        // A failure does not count if another process has done the work meanwhile.
        if found < Some(VERSION)
            && let Err(error) = self.script(Sight::End, Purpose::Lead, &self.migration(found)).await
            && self.version(Sight::End).await? < Some(VERSION)
        {
            return Err(error);
        }
        if self.functions(Sight::End).await? != Functions::Current {
            let result = self.script(Sight::End, Purpose::Lead, &self.migration(found.max(Some(VERSION)))).await;
            match (self.functions(Sight::End).await?, result) {
                (Functions::Older, Err(error @ StoreError::NotAStore(_))) => {
                    tracing::warn!(%error, "the log keeps the functions of an older Dacapo");
                }
                (Functions::Older | Functions::Renamed, Err(error)) => return Err(error),
                // The functions were replaced, by this process or another.
                _ => {}
            }
        }
        self.lead(Sight::End).await.map(drop)
    }

    /// Raises the version before a commit with an annex.
    pub(super) async fn allow_annexes(&self) -> Result<(), StoreError> {
        if !self.allows_annexes.load(Ordering::Relaxed) {
            let step = format!("INSERT INTO @.versions VALUES ({ANNEXES}) ON CONFLICT DO NOTHING");
            self.script(Sight::End, Purpose::Lead, &step).await?;
            self.allows_annexes.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    async fn functions(&self, sight: Sight) -> Result<Functions, StoreError> {
        let sql = "SELECT coalesce(bool_and(strpos(prosrc, $1 || '.') > 0), false),
                coalesce(min(coalesce(substring(prosrc FROM '-- revision (\\d+)')::integer, 1)), 1)
            FROM pg_proc WHERE pronamespace = to_regnamespace($1) AND proname::text = ANY($2)";
        let (schema, names) = (self.address.schema(), sql::functions().iter().map(|it| it.name).collect::<Vec<_>>());
        let arguments: &[(sql::Argument<'_>, Type)] = &[(&schema, Type::TEXT), (&names, Type::TEXT_ARRAY)];
        let rows = Box::pin(self.hosts.send(sight, Purpose::Lead, Request::Statement(sql, arguments))).await?.rows;
        let (name_own_schema, revision): (bool, i32) = (column(rows.first(), 0)?, column(rows.first(), 1)?);
        let functions = match (name_own_schema, revision) {
            (false, _) => Functions::Renamed,
            (true, ..REVISION) => Functions::Older,
            (true, _) => Functions::Current,
        };
        self.has_current_functions.store(functions == Functions::Current, Ordering::Relaxed);
        Ok(functions)
    }

    pub(super) async fn exists(&self) -> Result<bool, StoreError> {
        match self.version(Sight::Replica).await? {
            None | Some(0) => Ok(false),
            Some(VERSION..) if self.functions(Sight::Replica).await? == Functions::Renamed => {
                Err(StoreError::NotAStore(format!(
                    "the schema of {} was renamed, and its functions would read the log of its former name; `dacapo serve` \
                     makes them anew",
                    self.address
                )))
            }
            Some(VERSION..) => self.lead(Sight::Replica).await.map(|_| true),
        }
    }

    /// Runs `sql` as one transaction, with `@` replaced by the log's schema. Returns the first column of all result rows.
    pub(super) async fn script(&self, sight: Sight, purpose: Purpose, sql: &str) -> Result<Vec<String>, StoreError> {
        let sql = sql.replace('@', &self.address.schema());
        Ok(Box::pin(self.hosts.send(sight, purpose, Request::Script(&sql))).await?.texts)
    }

    fn migration(&self, found: Option<usize>) -> String {
        let mut script = vec!["SET LOCAL lock_timeout = '10s';".to_owned()];
        // `IF NOT EXISTS` would need the right to make schemas even where an administrator has made this one.
        script.extend(found.is_none().then(|| "CREATE SCHEMA @;".to_owned()));
        let applied = found.unwrap_or(0);
        script.extend((applied == 0).then(|| "CREATE TABLE @.versions (version integer PRIMARY KEY);".to_owned()));
        for (step, version) in MIGRATIONS.iter().zip(1..).skip(applied) {
            script.push(format!("INSERT INTO @.versions VALUES ({version});\n{step}"));
        }
        script.push(sql::VALUES_AT.to_owned());
        script.extend(sql::functions().into_iter().map(sql::Function::definition));
        if applied >= timers::VERSION {
            script.extend(sql::timer_functions().map(sql::Function::definition));
        }
        script.extend((applied == 0 && self.is_copying).then(|| "UPDATE @.lead SET copying = true;".to_owned()));
        script.join("\n")
    }

    /// The schema version: `None` without a schema, 0 if it holds no log. Fails for a database or log that this build cannot use.
    pub(super) async fn version(&self, sight: Sight) -> Result<Option<usize>, StoreError> {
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
        let has_versions: bool = column(rows.first(), 3)?;
        if !has_versions {
            let has_schema: bool = column(rows.first(), 2)?;
            return Ok(has_schema.then_some(0));
        }
        match self.script(sight, Purpose::Lead, "SELECT max(version) FROM @.versions").await?.concat().parse() {
            Ok(version) if version <= ANNEXES => Ok(Some(version)),
            Ok(version) => refuse(format!("has schema {version}, and this build knows {ANNEXES}; use a newer Dacapo")),
            Err(_) => refuse(format!("has something else than a log in the schema {schema}; name another log")),
        }
    }
}
