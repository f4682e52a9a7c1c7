//! Flask under gunicorn with two workers, on PostgreSQL, started by a shell entrypoint.

use dacapo_programs::prelude::*;

use crate::{
    SetupError, postgres,
    setup::{entrypoint, installed, python_with},
    workload::numbers,
};

/// The application and its database.
pub fn simulation() -> Result<Simulation, SetupError> {
    installed("gunicorn")?;
    python_with(&["flask", "psycopg2"])?;
    let web = entrypoint("web", 1, include_str!("../files/gunicorn/entry.sh"))
        .file("/srv/flask_app.py", include_str!("../files/gunicorn/flask_app.py"))
        .variable("PGBIN", postgres::programs()?.to_string_lossy())
        .variable("PGHOST", "db")
        .variable("PGUSER", "postgres")
        .variable("PGCONNECT_TIMEOUT", "2")
        .variable("HOME", "/srv")
        // Python does not sync its compiled files, and cannot import one that a power cut has torn.
        .variable("PYTHONDONTWRITEBYTECODE", "1")
        .ready_when("/health");
    Ok(numbers(Simulation::of_programs([postgres::primary()?, web]).named("gunicorn"), &["web"]))
}
