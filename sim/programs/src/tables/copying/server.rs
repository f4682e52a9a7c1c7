//! Dumps and loads the databases of a server.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_harness::plans::plan::TableRows;
use serde_json::Value;

use super::{
    Cell, DatabaseDump, DatabaseName, MYSQL, POSTGRES, ROWS_MAX, Source, TableName, name_of, next_id, placing::Target,
    text_or_bytes,
};
use crate::tables::{
    Files,
    logins::{Accounts, Login},
    mysql::MySql,
    postgres::Postgres,
    server::{Product, Server, Session, Visit, texts},
    stream::Failure,
};

/// Batches of statements, and long `INSERT`s, are split at this size. Servers limit the size of a query.
const QUERY_BYTES: usize = 256 << 10;

/// What differs between servers.
pub(super) trait Copying {
    /// The database that these bytes of a client choose, if they do.
    fn database_of_client(&self, bytes: &[u8]) -> Option<String>;

    fn databases_query(&self) -> &'static str;

    /// Prepares the session. Selects the fields of a [`Shape`] and of a [`Field`] for each column that is not generated.
    fn catalogue_query(&self) -> &'static str;

    fn quoted(&self, name: &str) -> String;

    fn literal(&self, cell: &Cell<'_>) -> String;

    /// What stands between the columns and the rows of an `INSERT`.
    fn values_clause(&self) -> &'static str;

    /// Selects the name and the next number of each of these sequences.
    fn sequences_query(&self, sequences: &BTreeSet<&str>) -> String;

    /// The statements that create everything in the database, in order.
    fn definitions(&self, session: &mut Session<'_>) -> Result<Vec<String>, Failure>;

    /// Runs these statements in a durable transaction, without triggers and foreign keys. Then sets the sequences.
    fn replace(&self, session: &mut Session<'_>, statements: &[String], next_ids: &NextIds) -> Result<(), Failure>;
}

/// The next number of each sequence.
pub(super) type NextIds = BTreeMap<String, i64>;

type Catalogue = BTreeMap<TableName, Shape>;

/// A table in the catalogue.
#[derive(Debug, PartialEq, Eq)]
struct Shape {
    /// What follows `INTO`, and what follows `FROM`.
    into: String,
    from: String,
    /// The name of the table of which it is a partition. Empty if it is not a partition.
    root: String,
    fields: Vec<Field>,
}

#[derive(Debug, PartialEq, Eq)]
struct Field {
    name: String,
    /// The sequence that issues its numbers. Empty if there is none.
    sequence: String,
}

/// A server, and the logins to try. The one that has worked is the first.
#[derive(Debug, Clone)]
pub(crate) struct Access {
    pub(crate) server: Server,
    logins: Vec<Login>,
}

/// What earlier dumps have found out about a database.
#[derive(Debug, Default)]
pub(crate) struct SchemaCache {
    catalogue: Catalogue,
    definitions: Vec<String>,
    too_large: BTreeSet<TableName>,
}

/// The database that a client of such a server chooses with these bytes, if it does.
pub(crate) fn database_of_client(product: Product, bytes: &[u8]) -> Option<String> {
    product.copying().database_of_client(bytes).filter(|name| !name.is_empty())
}

impl Product {
    fn copying(self) -> &'static dyn Copying {
        match self {
            Self::Postgres => &Postgres,
            Self::MySql => &MySql,
        }
    }

    const fn kind(self) -> &'static str {
        match self {
            Self::Postgres => POSTGRES,
            Self::MySql => MYSQL,
        }
    }
}

impl Access {
    pub(crate) const fn new(server: Server) -> Self {
        Self { server, logins: Vec::new() }
    }

    pub(crate) fn add_logins(&mut self, files: &dyn Files, accounts: &Accounts) {
        for login in self.server.logins(files, accounts) {
            if !self.logins.contains(&login) {
                self.logins.push(login);
            }
        }
    }

    pub(crate) fn database(&self, name: &str) -> DatabaseName {
        let Server { product, name: service, .. } = &self.server;
        DatabaseName { kind: product.kind().to_owned(), service: service.clone(), name: name.to_owned() }
    }

    pub(crate) fn database_names(&mut self, visit: &mut Visit<'_>) -> Result<Vec<String>, Failure> {
        let sql = self.server.product.copying().databases_query();
        let rows = visit.in_session(&mut self.logins, None, &|session| session.execute(sql))?;
        Ok(rows.iter().flat_map(texts::<1>).collect())
    }

    /// The server's databases with their tables, except those that no login may use.
    pub(crate) fn targets(&mut self, visit: &mut Visit<'_>) -> Result<Vec<Target>, Failure> {
        let (copying, mut targets) = (self.server.product.copying(), Vec::new());
        for name in self.database_names(visit)? {
            match visit.in_session(&mut self.logins, Some(&name), &|session| catalogue(copying, session)) {
                Err(Failure::Refused(_)) => {}
                found => targets.push(Target { name: self.database(&name), tables: found?.into_keys().collect() }),
            }
        }
        Ok(targets)
    }

    /// Reads all tables of a database. Includes their definitions, unless one database had all of them when the test began.
    pub(crate) fn dump(
        &mut self,
        visit: &mut Visit<'_>,
        database: &str,
        schema: &mut SchemaCache,
        at_start: &[Target],
    ) -> Result<DatabaseDump, Failure> {
        let copying = self.server.product.copying();
        let (catalogue, definitions, mut dump) = visit.in_session(&mut self.logins, Some(database), &|session| {
            let catalogue = catalogue(copying, session)?;
            let has_all = |target: &Target| catalogue.keys().all(|name| target.tables.contains(name));
            let dump = dump(copying, session, &catalogue, &schema.too_large)?;
            let is_new = catalogue != schema.catalogue && !at_start.iter().any(has_all);
            let definitions = if is_new { copying.definitions(session)? } else { schema.definitions.clone() };
            Ok((catalogue, definitions, dump))
        })?;
        dump.define(definitions.clone());
        *schema = SchemaCache { catalogue, definitions, too_large: dump.too_large.clone() };
        Ok(dump)
    }

    /// Loads rows into a database, and creates the database if it is missing.
    pub(crate) fn load(&mut self, visit: &mut Visit<'_>, database: &str, source: &Source<'_>) -> Result<(), Failure> {
        let product = self.server.product;
        if !source.definitions(product.kind()).is_empty() && self.database_names(visit)?.iter().all(|it| it != database)
        {
            let sql = format!("create database {}", product.copying().quoted(database));
            visit.in_session(&mut self.logins, None, &|session| session.execute(&sql))?;
        }
        visit.in_session(&mut self.logins, Some(database), &|session| load(product, session, source))
    }
}

impl Session<'_> {
    /// Runs statements with few round trips.
    pub(super) fn execute_all(&mut self, statements: &[String]) -> Result<(), Failure> {
        for query in joined(statements.iter().cloned(), ";") {
            self.execute(&query)?;
        }
        Ok(())
    }

    /// Runs a statement, and ignores a refusal by the server.
    pub(super) fn attempt(&mut self, sql: &str) -> Result<(), Failure> {
        match self.execute(sql) {
            Ok(_) | Err(Failure::Refused(_)) => Ok(()),
            Err(other) => Err(other),
        }
    }

    pub(super) fn next_ids(&mut self, copying: &dyn Copying, sequences: &BTreeSet<&str>) -> Result<NextIds, Failure> {
        if sequences.is_empty() {
            return Ok(NextIds::new());
        }
        let rows = self.execute(&copying.sequences_query(sequences))?;
        Ok(rows.iter().map(texts).filter_map(|[name, next]| Some((name, next.parse().ok()?))).collect())
    }
}

fn catalogue(copying: &dyn Copying, session: &mut Session<'_>) -> Result<Catalogue, Failure> {
    let mut catalogue = Catalogue::new();
    for row in session.execute(copying.catalogue_query())? {
        let [schema, table, into, from, root, name, sequence] = texts(&row);
        let shape = catalogue.entry((schema, table)).or_insert(Shape { into, from, root, fields: Vec::new() });
        shape.fields.push(Field { name, sequence });
    }
    Ok(catalogue)
}

fn dump(
    copying: &dyn Copying,
    session: &mut Session<'_>,
    catalogue: &Catalogue,
    too_large: &BTreeSet<TableName>,
) -> Result<DatabaseDump, Failure> {
    let tables: Vec<_> =
        catalogue.iter().filter(|(name, it)| it.root.is_empty() && !too_large.contains(name)).collect();
    let (mut selects, mut sequences) = (Vec::new(), BTreeSet::new());
    // Several tables are read in one query, so each row begins with the index of its table.
    for (index, (_, Shape { from, fields, .. })) in tables.iter().enumerate() {
        let list: Vec<String> = fields.iter().map(|field| copying.quoted(&field.name)).collect();
        selects.push(format!("select {index}, {} from {from} limit {}", list.join(", "), ROWS_MAX + 1));
        sequences.extend(fields.iter().map(|field| field.sequence.as_str()).filter(|name| !name.is_empty()));
    }
    let mut rows = vec![Vec::new(); tables.len()];
    for query in joined(selects.into_iter(), ";") {
        for row in session.execute(&query)? {
            let [index] = texts(&row);
            let own = index.parse().ok().and_then(|index: usize| rows.get_mut(index)).ok_or_else(Failure::malformed)?;
            own.push(row[1..].iter().map(|bytes| bytes.as_deref().map_or(Value::Null, text_or_bytes)).collect());
        }
    }
    let next_ids = session.next_ids(copying, &sequences)?;
    let mut dump = DatabaseDump { tables: Vec::new(), too_large: too_large.clone() };
    for ((name, Shape { fields, .. }), rows) in tables.into_iter().zip(rows) {
        let Some(table) = dump.add(name.clone(), fields.iter().map(|it| it.name.clone()).collect(), rows) else {
            continue;
        };
        table.next_ids = fields.iter().filter_map(|it| Some((it.name.clone(), *next_ids.get(&it.sequence)?))).collect();
    }
    Ok(dump)
}

fn load(product: Product, session: &mut Session<'_>, source: &Source<'_>) -> Result<(), Failure> {
    let (copying, definitions) = (product.copying(), source.definitions(product.kind()));
    let mut shapes = catalogue(copying, session)?;
    if !definitions.is_empty() && source.tables.iter().any(|table| !shapes.contains_key(&name_of(table))) {
        // Statements for objects that already exist are refused, which is ignored.
        definitions.into_iter().try_for_each(|sql| session.attempt(sql))?;
        shapes = catalogue(copying, session)?;
    }
    let (mut deletes, mut inserts, mut next_ids) = (Vec::new(), Vec::new(), NextIds::new());
    for table in &source.tables {
        let Some(shape) = shapes.get(&name_of(table)) else { continue };
        // The rows of a partitioned table include those of its partitions.
        if source.tables.iter().any(|root| root.table == shape.root && !root.rows.is_empty()) {
            continue;
        }
        deletes.push(format!("delete from {}", shape.from));
        inserts.extend(inserts_of(copying, shape, table));
        for Field { name, sequence } in shape.fields.iter().filter(|field| !field.sequence.is_empty()) {
            let next = next_ids.entry(sequence.clone()).or_default();
            *next = next_id(table, name).max(*next);
        }
    }
    copying.replace(session, &[deletes, inserts].concat(), &next_ids)
}

fn inserts_of(copying: &dyn Copying, shape: &Shape, table: &TableRows) -> Vec<String> {
    let is_writable = |index: &usize| shape.fields.iter().any(|field| field.name == table.columns[*index]);
    let indices: Vec<usize> = (0..table.columns.len()).filter(is_writable).collect();
    let names: Vec<String> = indices.iter().map(|index| copying.quoted(&table.columns[*index])).collect();
    let head = format!("insert into {} ({}) {}", shape.into, names.join(", "), copying.values_clause());
    let tuple = |row: &Vec<Value>| {
        let literals: Vec<String> = indices.iter().map(|index| copying.literal(&Cell::of(row.get(*index)))).collect();
        format!("({})", literals.join(", "))
    };
    joined(table.rows.iter().map(tuple), ",").into_iter().map(|tuples| format!("{head} {tuples}")).collect()
}

/// Joins texts into pieces of about [`QUERY_BYTES`].
fn joined(texts: impl Iterator<Item = String>, separator: &str) -> Vec<String> {
    let mut pieces: Vec<String> = Vec::new();
    for text in texts {
        match pieces.last_mut() {
            Some(last) if last.len() + text.len() <= QUERY_BYTES => last.extend([separator, &text]),
            _ => pieces.push(text),
        }
    }
    pieces
}
