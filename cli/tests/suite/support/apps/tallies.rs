//! Counters in PostgreSQL, behind views, functions and triggers. No response shows any row.

use crate::support::{
    programs::python_with,
    skip,
    trial::{Trial, printed},
};

/// The races of these arguments of `curl`, on a server that `setup` has configured.
pub(crate) fn races(name: &str, setup: &str, requests: &str, flags: &[&str]) -> Option<(i32, String)> {
    let (python, trial) = (python_with(&["psycopg2"])?, Trial::of(&format!("databases-{name}")));
    trial.write("tallies.py", include_str!("../../programs/tallies.py"));
    trial.write("a.sql", include_str!("../../programs/tallies.sql"));
    trial.write("b.sh", setup);
    let volumes = "['./a.sql:/docker-entrypoint-initdb.d/a.sql', './b.sh:/docker-entrypoint-initdb.d/b.sh']";
    let db = format!("image: postgres, environment: [POSTGRES_HOST_AUTH_METHOD=trust], volumes: {volumes}");
    trial.write("compose.yaml", &format!("services: {{ app: {{ command: {python} tallies.py }}, db: {{ {db} }} }}"));
    let test = format!("curl -fsS {requests}");
    let found =
        printed(&trial, &[&["sim", "--stats", "--no-shrink", "--profile", "calm", "--test", &test], flags].concat());
    if found.1.contains("is not installed") {
        skip(&found.1);
        return None;
    }
    Some(found)
}
