//! Reads the databases of a server: logs in, decides from the files which rows may have changed, and selects those.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    FileState, Files, ROWS_MAX,
    fixtures::{Database, Dump, FixtureQuery, RawReading, Scan, Selection},
    logins::{Accounts, Login},
    mysql::MySql,
    postgres::Postgres,
    stream::{Failure, Link, Stream},
    too_many_rows, values,
};
use crate::script::{Column, Role, Table};

/// A table with a larger file is not read whole.
const SMALL_BYTES_MAX: u64 = 256 << 10;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Server {
    pub(crate) product: Product,
    /// The index of its host. `name` is what reports call that host.
    pub(crate) host: usize,
    pub(crate) name: String,
    /// Its data directory on the disk.
    pub(crate) folder: PathBuf,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Product {
    Postgres,
    /// Or MariaDB.
    MySql,
}

impl Server {
    pub(super) fn logins(&self, files: &dyn Files, accounts: &Accounts) -> Vec<Login> {
        accounts.logins(&self.product.dialect().administrator(files, &self.folder))
    }
}

impl Product {
    /// Each product with a file in its data directory that it opens at every start.
    pub(crate) const MARKERS: [(Self, &str); 2] = [(Self::Postgres, "postmaster.opts"), (Self::MySql, "ibdata1")];

    pub(crate) const fn usual_port(self) -> u16 {
        match self {
            Self::Postgres => 5_432,
            Self::MySql => 3_306,
        }
    }

    pub(super) fn dialect(self) -> &'static dyn Dialect {
        match self {
            Self::Postgres => &Postgres,
            Self::MySql => &MySql,
        }
    }
}

/// A row of a result, in the server's text format.
pub(super) type Row = Vec<Option<Vec<u8>>>;

/// What differs between servers. `folder` is the data directory.
pub(super) trait Dialect {
    fn port(&self, files: &dyn Files, folder: &Path) -> Option<u16>;

    fn administrator(&self, files: &dyn Files, folder: &Path) -> String;

    /// The folders of the databases that may have changed, each with its name if the files reveal it.
    fn databases(&self, files: &dyn Files, folder: &Path) -> Vec<(PathBuf, Option<String>)>;

    /// Selects the name of the database whose folder has this name.
    fn name_query(&self, folder: &str) -> String;

    fn log_in(&self, stream: &mut Stream<'_>, login: &Login, database: Option<&str>) -> Result<(), Failure>;

    fn log_out(&self, stream: &mut Stream<'_>) -> Result<(), Failure>;

    /// Runs these statements, and returns their rows. The session stays usable after a refusal.
    fn query(&self, stream: &mut Stream<'_>, sql: &str) -> Result<Vec<Row>, Failure>;

    /// Like `query`, for statements that are not part of a reading.
    fn execute(&self, stream: &mut Stream<'_>, sql: &str) -> Result<Vec<Row>, Failure> {
        self.query(stream, sql)
    }

    /// Prepares the session, and selects the fields of a [`Relation`] for each table.
    fn tables_query(&self) -> &'static str;

    /// The [`Attribute`]s of these tables. Statements after it see one snapshot.
    fn attributes(&self, stream: &mut Stream<'_>, tables: &[&Relation]) -> Result<Vec<Attribute>, Failure>;

    /// Makes the server flush the pages of a table, and compares its real `files`: the original, and the current one.
    fn changes(&self, stream: &mut Stream<'_>, table: &Relation, files: [&Path; 2]) -> Result<Extent, Failure>;
}

/// A table or a partition in the catalogue.
pub(super) struct Relation {
    /// How the catalogue of columns refers to it.
    pub(super) id: String,
    /// What follows `FROM`.
    pub(super) source: String,
    /// Empty for the default schema.
    schema: String,
    name: String,
    /// Its path in the data directory. Empty if the file cannot show what has changed.
    file: String,
}

/// A column in the catalogue.
pub(super) struct Attribute {
    pub(super) relation: String,
    pub(super) column: Column,
    /// The SQL expression that selects it.
    pub(super) expression: String,
    pub(super) encoding: Encoding,
    /// Its value in rows that are older than the column.
    pub(super) default: Option<Vec<u8>>,
}

/// What the server's text of a value means.
#[derive(Clone, Copy)]
pub(super) enum Encoding {
    Text,
    Number,
    Boolean,
    Json,
    Binary,
    Hex,
}

/// The rows of a table that have to be read.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Extent {
    Nothing,
    Where(String),
    All,
}

/// What is needed to access one server: its description, its files and a link to it.
pub(crate) struct Visit<'a> {
    pub(crate) server: &'a Server,
    pub(crate) files: &'a dyn Files,
    pub(crate) link: &'a mut dyn Link,
}

impl Visit<'_> {
    /// Adds the rows that may have changed, from all databases of the server.
    pub(crate) fn read_changes(&mut self, accounts: &Accounts, raw: &mut RawReading) {
        let Server { product, folder, name: server, .. } = self.server;
        let mut logins = self.server.logins(self.files, accounts);
        // The files show what has changed only after the server's crash recovery.
        if self.link.was_down()
            && let Err(Failure::Unavailable(why)) = self.in_session(&mut logins, None, &|_| Ok(()))
        {
            return raw.reading.unread.push((server.clone(), why));
        }
        for (folder, name) in product.dialect().databases(self.files, folder) {
            let name = match name.map_or_else(|| self.query_name(&mut logins, &folder), Ok) {
                Ok(name) if name.is_empty() => continue,
                Ok(name) => name,
                Err(why) => return raw.reading.unread.push((server.clone(), why.to_string())),
            };
            match self.in_session(&mut logins, Some(&name), &|session| session.dump(&Selection::Changed)) {
                Ok(dump) => raw.dumps.push(Dump { has_fixtures: self.files.original(&folder).is_some(), ..dump }),
                Err(why) => raw.reading.unread.push((format!("{server}/{name}"), why.to_string())),
            }
        }
    }

    pub(crate) fn read_fixtures(
        &mut self,
        FixtureQuery { database, selection }: &FixtureQuery,
    ) -> Result<Dump, Failure> {
        self.in_session(&mut [database.login.clone()], Some(&database.name), &|session| session.dump(selection))
    }

    /// Queries the name of the database in `folder`. The name is empty if the folder belongs to no database.
    pub(super) fn query_name(&mut self, logins: &mut [Login], folder: &Path) -> Result<String, Failure> {
        let sql = self.server.product.dialect().name_query(&folder.file_name().unwrap_or_default().to_string_lossy());
        let rows = self.in_session(logins, None, &|session| session.query(&sql))?;
        let [name] = rows.first().map_or_default(texts);
        Ok(name)
    }

    /// Does some work in a session, once the server has recovered.
    pub(super) fn in_session<T>(
        &mut self,
        logins: &mut [Login],
        database: Option<&str>,
        work: Work<'_, T>,
    ) -> Result<T, Failure> {
        loop {
            match self.attempt(logins, database, work) {
                Err(Failure::Unavailable(_)) if self.link.await_recovery() => {}
                result => return result,
            }
        }
    }

    /// Tries the logins in order, and runs `work` with the one that is accepted. Moves that one to the front.
    fn attempt<T>(&mut self, logins: &mut [Login], database: Option<&str>, work: Work<'_, T>) -> Result<T, Failure> {
        let (dialect, mut refusal) = (self.server.product.dialect(), None);
        let port = dialect.port(self.files, &self.server.folder);
        for nth in 0..logins.len() {
            let login = logins[nth].clone();
            let mut stream = Stream::connect(self.link, login.from, port)?;
            match dialect.log_in(&mut stream, &login, database) {
                Err(Failure::Refused(why)) => {
                    refusal.get_or_insert(why);
                    continue;
                }
                other => other?,
            }
            logins[..=nth].rotate_right(1);
            let database = Database { server: self.server.clone(), name: database.unwrap_or_default().into(), login };
            let mut session = Session { dialect, stream, files: self.files, database };
            let result = work(&mut session);
            // The connection is closed either way.
            let _ = dialect.log_out(&mut session.stream);
            return result;
        }
        Err(Failure::Refused(format!(
            "it accepts no login that the services' variables name ({}); give a service DB_USER and DB_PASSWORD",
            refusal.unwrap_or_default()
        )))
    }
}

type Work<'a, T> = &'a dyn Fn(&mut Session<'_>) -> Result<T, Failure>;

pub(super) struct Session<'a> {
    dialect: &'static dyn Dialect,
    stream: Stream<'a>,
    files: &'a dyn Files,
    database: Database,
}

impl Session<'_> {
    pub(super) fn execute(&mut self, sql: &str) -> Result<Vec<Row>, Failure> {
        self.dialect.execute(&mut self.stream, sql)
    }

    fn query(&mut self, sql: &str) -> Result<Vec<Row>, Failure> {
        self.dialect.query(&mut self.stream, sql)
    }

    fn dump(&mut self, selection: &Selection) -> Result<Dump, Failure> {
        let (mut chosen, mut skipped, mut scans) = (Vec::new(), BTreeSet::new(), BTreeMap::new());
        for row in self.query(self.dialect.tables_query())? {
            let [id, source, schema, name, file] = texts(&row);
            let relation = Relation { id, source, schema, name, file };
            match self.extent(&relation, selection)? {
                None => {}
                Some(Extent::Nothing) => drop(skipped.insert(relation.source)),
                Some(Extent::Where(condition)) => chosen.push((relation, Some(condition))),
                Some(Extent::All) => chosen.push((relation, None)),
            }
        }
        if !chosen.is_empty() {
            let relations: Vec<&Relation> = chosen.iter().map(|(relation, _)| relation).collect();
            let attributes = self.dialect.attributes(&mut self.stream, &relations)?;
            for (relation, condition) in chosen {
                let own: Vec<&Attribute> = attributes.iter().filter(|it| it.relation == relation.id).collect();
                let scan = self.scan(&relation, &own, condition)?;
                scans.insert(relation.source, scan);
            }
        }
        Ok(Dump { database: self.database.clone(), has_fixtures: false, scans, skipped })
    }

    /// Decides which rows of a table to read. Returns `None` for a table whose file is empty.
    fn extent(&mut self, relation: &Relation, selection: &Selection) -> Result<Option<Extent>, Failure> {
        let (files, path) = (self.files, self.database.server.folder.join(&relation.file));
        let is_large = |real: &PathBuf| real.metadata().is_ok_and(|it| it.len() > SMALL_BYTES_MAX);
        let state = if relation.file.is_empty() { FileState::Missing } else { files.state(&path) };
        Ok(Some(match (selection, state) {
            (_, FileState::Opened { bytes: 0, .. }) => return Ok(None),
            (Selection::Tables(tables), _) => match tables.get(&relation.source) {
                Some(condition) => condition.clone().map_or(Extent::All, Extent::Where),
                None => Extent::Nothing,
            },
            // A small table is read whole, and so is one whose file cannot show what has changed.
            (_, FileState::Missing | FileState::Opened { bytes: ..=SMALL_BYTES_MAX, .. }) => Extent::All,
            (Selection::SmallTables, _) if !files.original(&path).as_ref().is_some_and(is_large) => Extent::All,
            (Selection::SmallTables, _) | (Selection::Changed, FileState::Untouched) => Extent::Nothing,
            (Selection::Changed, FileState::Opened { real, .. }) => {
                let Some(original) = files.original(&path).filter(is_large) else { return Ok(Some(Extent::All)) };
                match self.dialect.changes(&mut self.stream, relation, [&original, &real]) {
                    // Only an administrator may flush pages.
                    Err(Failure::Refused(_)) => Extent::All,
                    extent => extent?,
                }
            }
        }))
    }

    fn scan(&mut self, relation: &Relation, all: &[&Attribute], condition: Option<String>) -> Result<Scan, Failure> {
        let list = all.iter().map(|it| it.expression.as_str()).collect::<Vec<_>>().join(", ");
        let filter = condition.as_deref().unwrap_or("true");
        let sql = format!("select {list} from {} where {filter} limit {}", relation.source, ROWS_MAX + 1);
        let (rows, failure) = match self.query(&sql) {
            Ok(rows) if rows.len() > ROWS_MAX => (Vec::new(), Some(too_many_rows())),
            Err(Failure::Refused(why)) => (Vec::new(), Some(why)),
            rows => (rows?, None),
        };
        let decoded = |row: &Row| all.iter().zip(row).map(|(it, bytes)| it.encoding.decode(bytes.as_deref())).collect();
        let table = Table {
            store: format!("{}/{}", self.database.store(), relation.schema).trim_end_matches('/').to_owned(),
            name: relation.name.to_lowercase(),
            columns: all.iter().map(|it| it.column.clone()).collect(),
            added: rows.iter().map(decoded).collect(),
            ..Table::default()
        };
        let defaults = all.iter().map(|it| it.encoding.decode(it.default.as_deref())).collect();
        Ok(Scan { table, condition, defaults, failure })
    }
}

impl Encoding {
    fn decode(self, bytes: Option<&[u8]>) -> Value {
        let Some(bytes) = bytes else { return Value::Null };
        match (self, str::from_utf8(bytes)) {
            (Self::Binary, _) | (_, Err(_)) => values::binary(bytes),
            (Self::Text, Ok(text)) => values::text(text),
            (Self::Number, Ok(text)) => values::number(text),
            (Self::Boolean, Ok(text)) => (text == "t").into(),
            (Self::Json, Ok(text)) => values::json(text),
            (Self::Hex, Ok(text)) => values::binary(&values::from_hex(text.trim_start_matches("\\x"))),
        }
    }
}

/// The first `N` values of a row, as text. Null becomes the empty string.
pub(super) fn texts<const N: usize>(row: &Row) -> [String; N] {
    std::array::from_fn(|index| match row.get(index) {
        Some(Some(bytes)) => String::from_utf8_lossy(bytes).into_owned(),
        _ => String::new(),
    })
}

/// The role of a column, which may refer to a table and its column.
pub(super) fn role(target: Option<(&str, &str)>, is_time: bool, is_issued: bool) -> Role {
    match target {
        Some((table, column)) => Role::Reference { table: table.to_lowercase(), column: column.to_owned() },
        None if is_time => Role::Time,
        None if is_issued => Role::Issued,
        None => Role::Plain,
    }
}
