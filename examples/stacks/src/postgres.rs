//! PostgreSQL, alone or with a streaming standby.

use std::{fs, path::PathBuf};

use dacapo_programs::prelude::*;
use tokio_postgres::{Config, NoTls};

use crate::{
    SetupError,
    setup::{PATH, entrypoint},
    workload::{Reply, found, key_and_value, numbers, stored},
};

/// A primary that confirms a commit when its standby has applied it. Both must have it in the end.
pub fn simulation() -> Result<Simulation, SetupError> {
    let db = primary()?.argument("--synchronous_standby_names=ANY 1 (*)").argument("--synchronous_commit=remote_apply");
    let standby = server("standby", include_str!("../files/postgres/base-backup.sh"))?;
    Ok(numbers(Simulation::of_programs([db, standby]).named("postgres").client(client), &["db", "standby"]))
}

/// One server under power cuts.
pub fn power_cuts() -> Result<Simulation, SetupError> {
    Ok(under_power_cuts(primary()?).named("postgres-power-cuts"))
}

/// One server under power cuts that confirms a commit before it is on the disk. It breaks the promise.
pub fn asynchronous_commit() -> Result<Simulation, SetupError> {
    Ok(under_power_cuts(primary()?.argument("--synchronous_commit=off")).named("postgres-async"))
}

fn under_power_cuts(db: Program) -> Simulation {
    numbers(Simulation::of_programs([db]).client(client), &["db"]).faults(Faults::only([Family::PowerCut]))
}

/// The program `db`, with the table `numbers`. Its arguments go to `postgres`.
pub(crate) fn primary() -> Result<Program, SetupError> {
    server("db", include_str!("../files/postgres/initdb.sh"))
}

/// A server whose data folder is made by the script `preparation`.
fn server(name: &str, preparation: &str) -> Result<Program, SetupError> {
    Ok(entrypoint(name, 1, include_str!("../files/postgres/entry.sh"))
        .variable("PGBIN", programs()?.to_string_lossy())
        .variable("PGDATA", "/srv/data")
        .file("/srv/settings.conf", include_str!("../files/postgres/settings.conf"))
        .file("/srv/prepare.sh", preparation)
        .prepare(["/bin/sh", "/srv/prepare.sh"])
        // After SIGTERM, PostgreSQL waits until its clients have left.
        .stop_signal("INT"))
}

/// The folder of PostgreSQL's programs. Debian has one for each version, outside `PATH`.
pub(crate) fn programs() -> Result<PathBuf, SetupError> {
    let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let folders = versions.map(|version| version.path().join("bin")).chain(PATH.split(':').map(PathBuf::from));
    let found = folders.filter(|folder| ["initdb", "pg_isready"].iter().all(|name| folder.join(name).is_file())).max();
    found.ok_or_else(|| SetupError::NotInstalled("PostgreSQL".to_owned()))
}

async fn client(host: String, operation: Operation) -> Reply {
    let (db, connection) = Config::new().host(&host).user("postgres").connect(NoTls).await?;
    tokio::spawn(connection);
    match key_and_value(&operation) {
        (key, Some(value)) => {
            // With `do nothing`, a repeated write would commit nothing, and so not wait for the standby.
            let upsert = "insert into numbers values ($1, $2) on conflict (key) do update set value = excluded.value";
            db.execute(upsert, &[&key, &value]).await?;
            Ok(stored())
        }
        (key, None) => {
            let row = db.query_opt("select value from numbers where key = $1", &[&key]).await?;
            Ok(found(row.map(|row| row.get(0))))
        }
    }
}
