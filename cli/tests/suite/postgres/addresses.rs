//! An address leads where it leads `psql`, or the driver whose form it has.

use std::{fs, os::unix::fs::PermissionsExt as _};

use super::store::open;
use crate::support::{Scratch, code, dacapo, postgres::Server, stderr, stdout};

/// Two servers without TLS, whose sockets share a folder. Only the second has a log.
struct Servers {
    all: [Server; 2],
    sockets: Scratch,
}

/// Where an address leads.
#[derive(Debug, PartialEq, Eq)]
enum Reached {
    First,
    Second,
    Neither,
}

impl Servers {
    fn start() -> Option<Self> {
        let (mut all, sockets) = ([Server::start()?, Server::start()?], Scratch::new("sockets"));
        fs::set_permissions(sockets.path(), fs::Permissions::from_mode(0o777)).expect("is ours");
        for server in &mut all {
            server.listen_in(sockets.path());
        }
        open(&all[1].url()).expect("makes the log");
        Some(Self { all, sockets })
    }

    /// Puts in the ports for `FIRST` and `SECOND`, and the sockets' folder for `FOLDER` and, percent-encoded, `ENCODED`.
    fn filled(&self, text: &str) -> String {
        let folder = self.sockets.path().display().to_string();
        text.replace("FIRST", &self.all[0].port().to_string())
            .replace("SECOND", &self.all[1].port().to_string())
            .replace("ENCODED", &dacapo_core::uri::encoded(&folder))
            .replace("FOLDER", &folder)
    }

    fn variables(&self, variables: &str) -> Vec<(String, String)> {
        let pairs = variables.split(' ').filter_map(|pair| pair.split_once('='));
        pairs.map(|(name, value)| (name.to_owned(), self.filled(value))).collect()
    }

    fn by_psql(&self, address: &str, variables: &str) -> Reached {
        let mut psql = self.all[0].bare_psql();
        psql.envs(self.variables(variables)).args(["-XAtw", "-c", "SHOW port", "-d", &self.filled(address)]);
        match stdout(&psql.output().expect("starts")).trim().parse::<u16>() {
            Ok(port) if port == self.all[0].port() => Reached::First,
            Ok(_) => Reached::Second,
            Err(_) => Reached::Neither,
        }
    }

    fn by_dacapo(&self, address: &str, variables: &str) -> (Reached, String) {
        let mut command = dacapo(self.sockets.path());
        command.env_clear().env("HOME", self.sockets.path()).envs(self.variables(variables));
        let output = command.args(["verify", "--store", &self.filled(address)]).output().expect("starts");
        let reached = match code(&output) {
            0 => Reached::Second,
            _ if stderr(&output).contains("there is no log") => Reached::First,
            _ => Reached::Neither,
        };
        (reached, stderr(&output))
    }
}

#[test]
fn an_address_leads_where_it_leads_psql() {
    use Reached::{First, Neither, Second};
    let Some(servers) = Servers::start() else { return };
    let url = "postgres://dacapo@127.0.0.1:SECOND/postgres";
    for (address, variables, expected) in [
        ("postgres://dacapo@localhost:SECOND/postgres?host=FOLDER", "PGPORT=FIRST", Second),
        ("postgres://dacapo@:SECOND/postgres?host=FOLDER", "PGPORT=FIRST", Second),
        ("postgres://dacapo@:SECOND/postgres", "PGHOST=FOLDER PGPORT=FIRST", Second),
        ("postgres://dacapo@ENCODED:FIRST/postgres?port=SECOND", "", Second),
        ("postgres://dacapo@ENCODED/postgres", "PGPORT=FIRST", First),
        ("postgres://dacapo@[::1]:SECOND/postgres?host=127.0.0.1", "", Second),
        ("postgres://dacapo@/postgres?host=FOLDER/none&host=FOLDER&port=SECOND&port=FIRST", "", First),
        ("postgres://dacapo@/postgres?host=FOLDER,127.0.0.1&port=SECOND", "", Second),
        ("postgres://dacapo@/postgres?host=FOLDER&port=SECOND,FIRST", "", Neither),
        ("postgres://dacapo@ENCODED:SECOND/postgres?port=", "PGPORT=FIRST", Neither),
        ("postgres://dacapo@ENCODED:SECOND//postgres", "", Neither),
        ("postgres://nobody@127.0.0.1:SECOND/other?user=dacapo&dbname=postgres", "", Second),
        ("postgres://dacapo@:SECOND/postgres?hostaddr=127.0.0.1", "", Second),
        ("host=FOLDER port=FIRST port=SECOND user=dacapo", "PGDATABASE=postgres PGPORT=FIRST", Second),
        (&format!("{url}?ssl=true"), "PGSSLMODE=prefer", Neither),
        (&format!("{url}?requiressl=1"), "PGSSLMODE=disable", Neither),
        (&format!("{url}?sslmode=disable&ssl=true"), "", Neither),
        (&format!("{url}?ssl=true&sslmode=disable"), "", Second),
        (&format!("{url}?sslmode="), "", Neither),
        (&format!("{url}?sslmode=disable"), "PGSSLMODE=require PGREQUIRESSL=1", Second),
        (url, "PGREQUIRESSL=1", Neither),
        (url, "PGTARGETSESSIONATTRS=standby", Neither),
        (url, "PGTARGETSESSIONATTRS=primary", Second),
        (url, "PGREQUIRESSL=1 PGSSLMODE=prefer", Second),
        (&format!("{url}?host=FOLDER&sslmode=require"), "", Second),
    ] {
        assert_eq!(servers.by_psql(address, variables), expected, "psql: {variables} {address}");
        let (reached, said) = servers.by_dacapo(address, variables);
        assert_eq!(reached, expected, "{variables} {address}: {said}");
    }
}

#[test]
fn an_address_of_another_driver_means_what_it_means_there() {
    let Some(servers) = Servers::start() else { return };
    let jdbc = "jdbc:postgresql://127.0.0.1:SECOND/postgres?user=dacapo";
    servers.all[1].sql("CREATE USER \"ann lee\" SUPERUSER");
    for (address, variables) in [
        (jdbc, "PGPORT=FIRST"),
        (&format!("{jdbc}&sslmode=disable&ssl=true"), ""),
        (&format!("{jdbc}&user=ann+lee"), ""),
        ("postgresql+psycopg://dacapo@/postgres?host=127.0.0.1:SECOND", "PGPORT=FIRST"),
        ("postgresql+psycopg://dacapo@/postgres?host=FOLDER&host=FOLDER/none&port=SECOND&port=FIRST", ""),
        ("postgresql+psycopg2://dacapo@:SECOND/postgres?host=FOLDER&sslmode=", ""),
        ("postgresql+asyncpg://dacapo@127.0.0.1:SECOND/postgres?ssl=disable", "PGSSLMODE=require"),
    ] {
        let (reached, said) = servers.by_dacapo(address, variables);
        assert_eq!(reached, Reached::Second, "{variables} {address}: {said}");
    }
    for (address, variables, why) in [
        (&*format!("{jdbc}&ssl=true"), "PGSSLMODE=require", "no certificate is trusted"),
        (jdbc, "PGSSLMODE=disable", "ignores the variable PGSSLMODE"),
        ("jdbc:postgresql://127.0.0.1/postgres?user=dacapo", "PGPORT=SECOND", "ignores the variable PGPORT"),
        ("postgresql+asyncpg://dacapo@127.0.0.1:SECOND/postgres?ssl=require", "", "does not support TLS"),
    ] {
        let (_, said) = servers.by_dacapo(address, variables);
        assert!(said.split_whitespace().collect::<Vec<_>>().join(" ").contains(why), "{variables} {address}: {said}");
    }
}
