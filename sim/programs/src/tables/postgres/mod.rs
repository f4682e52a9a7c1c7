//! The catalogue and the data directory of PostgreSQL, from version 12 on.

mod heap;
mod wire;

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use super::{
    FileState, Files,
    logins::Login,
    server::{Attribute, Dialect, Encoding, Extent, Relation, Row, role, texts},
    stream::{Failure, Stream},
    values::TEXT_BYTES_MAX,
};
use crate::script::Column;

/// The first OID of the objects and files that `initdb` and `postgres --single` create.
const FIRST_SETUP_OID: usize = 12_000;
/// The first OID of those that a running server creates.
const FIRST_USER_OID: usize = 16_384;
const SUPERUSER_OID: usize = 10;

/// The files of `pg_authid` and `pg_database`.
const ROLES_FILE: &str = "global/1260";
const DATABASES_FILE: &str = "global/1262";

/// A partition has the name and the columns of its root. No checkpoint writes an unlogged table.
const TABLES: &str = "
    begin isolation level repeatable read, read only;
    savepoint reading;
    select r.oid, 'only ' || c.oid::regclass::text, nullif(r.relnamespace::regnamespace::text, 'public'), r.relname,
        case c.relpersistence when 'p' then pg_relation_filepath(c.oid) end
    from pg_class c join pg_class r on r.oid = coalesce(pg_partition_root(c.oid)::oid, c.oid)
    where c.oid >= 12000 and c.relkind = 'r' and c.relpersistence <> 't'
        and c.relnamespace::regnamespace::text not in ('pg_catalog', 'information_schema')";

/// A domain has the output function of its base type.
const COLUMNS: &str = "
    select attrelid, attnum, attname, attidentity,
        (select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = attrelid and adnum = attnum),
        (select typoutput from pg_type where oid = atttypid),
        array_to_string(attmissingval, ''), array_to_json(attmissingval) ->> 0
    from pg_attribute where attnum > 0 and not attisdropped and attrelid = any($tables) order by attrelid, attnum";

/// The columns of primary keys, and those of foreign keys with their targets.
const KEYS: &str = "
    select conrelid, own, (select relname from pg_class where oid = confrelid),
        (select attname from pg_attribute where attrelid = confrelid and attnum = other)
    from (select conrelid, confrelid, unnest(conkey) as own, unnest(confkey) as other from pg_constraint
        where contype in ('p', 'f') and conparentid = 0 and conrelid = any($tables)) keys";

pub(super) struct Postgres;

impl Dialect for Postgres {
    fn port(&self, files: &dyn Files, folder: &Path) -> Option<u16> {
        fs::read_to_string(files.current(&folder.join("postmaster.pid"))?).ok()?.lines().nth(3)?.parse().ok()
    }

    fn administrator(&self, files: &dyn Files, folder: &Path) -> String {
        names_in(files, &folder.join(ROLES_FILE)).remove(&SUPERUSER_OID).unwrap_or_else(|| "postgres".to_owned())
    }

    fn databases(&self, files: &dyn Files, folder: &Path) -> Vec<(PathBuf, Option<String>)> {
        // A standby only has the rows of another server.
        if files.current(&folder.join("standby.signal")).is_some() {
            return Vec::new();
        }
        let (mut names, mut databases) = (names_in(files, &folder.join(DATABASES_FILE)), Vec::new());
        for oid in files.names(&folder.join("base")).iter().filter_map(|name| name.parse::<usize>().ok()) {
            let own = folder.join(format!("base/{oid}"));
            // A table's file is named by an OID. One of the set-up may be a catalogue, and counts only if it is opened and not empty.
            let is_used = |name: &String| match name.parse::<usize>() {
                Ok(FIRST_USER_OID..) => files.state(&own.join(name)) != FileState::Untouched,
                Ok(FIRST_SETUP_OID..) => matches!(files.state(&own.join(name)), FileState::Opened { bytes: 1.., .. }),
                _ => false,
            };
            let is_template = names.get(&oid).is_some_and(|name| name == "template0" || name == "template1");
            if !is_template && files.names(&own).iter().any(is_used) {
                databases.push((own, names.remove(&oid)));
            }
        }
        databases
    }

    fn name_query(&self, folder: &str) -> String {
        format!("select datname from pg_database where oid = {folder}")
    }

    fn log_in(&self, stream: &mut Stream<'_>, login: &Login, database: Option<&str>) -> Result<(), Failure> {
        wire::log_in(stream, login, database.unwrap_or("postgres"))
    }

    fn log_out(&self, stream: &mut Stream<'_>) -> Result<(), Failure> {
        wire::send(stream, b"X", &[])
    }

    fn query(&self, stream: &mut Stream<'_>, sql: &str) -> Result<Vec<Row>, Failure> {
        let result = wire::query(stream, sql);
        if matches!(result, Err(Failure::Refused(_))) {
            wire::query(stream, "rollback to reading")?;
        }
        result
    }

    fn execute(&self, stream: &mut Stream<'_>, sql: &str) -> Result<Vec<Row>, Failure> {
        wire::query(stream, sql)
    }

    fn tables_query(&self) -> &'static str {
        TABLES
    }

    fn attributes(&self, stream: &mut Stream<'_>, tables: &[&Relation]) -> Result<Vec<Attribute>, Failure> {
        let ids = format!("'{{{}}}'", tables.iter().map(|it| it.id.as_str()).collect::<Vec<_>>().join(","));
        let keys: Vec<[String; 4]> = self.query(stream, &KEYS.replace("$tables", &ids))?.iter().map(texts).collect();
        Ok(self.query(stream, &COLUMNS.replace("$tables", &ids))?.iter().map(|row| attribute(row, &keys)).collect())
    }

    fn changes(&self, stream: &mut Stream<'_>, _: &Relation, files: [&Path; 2]) -> Result<Extent, Failure> {
        self.query(stream, "checkpoint")?;
        Ok(heap::changes(files).unwrap_or(Extent::All))
    }
}

fn names_in(files: &dyn Files, catalogue: &Path) -> BTreeMap<usize, String> {
    heap::names(&files.current(catalogue).and_then(|real| fs::read(real).ok()).unwrap_or_default())
}

/// Builds an attribute from a row of [`COLUMNS`] and all rows of [`KEYS`].
fn attribute(row: &Row, keys: &[[String; 4]]) -> Attribute {
    let [relation, number, name, identity, default, output] = texts(row);
    let (mut is_key, mut target) = (false, None);
    for [_, _, table, column] in keys.iter().filter(|key| key[0] == relation && key[1] == number) {
        if table.is_empty() {
            is_key = true;
        } else {
            target = Some((table.as_str(), column.as_str()));
        }
    }
    let type_name = output.trim_end_matches("out").trim_end_matches('_');
    let quoted = format!("\"{}\"", name.replace('"', "\"\""));
    let (encoding, expression) = match type_name {
        "int2" | "int4" | "int8" | "float4" | "float8" | "numeric" => (Encoding::Number, quoted),
        "bool" => (Encoding::Boolean, quoted),
        "json" | "jsonb" => (Encoding::Json, quoted),
        "array" => (Encoding::Json, format!("to_json({quoted})")),
        "bytea" => {
            let is_large = format!("length({quoted}) > {TEXT_BYTES_MAX}");
            (Encoding::Hex, format!("case when {is_large} then sha256({quoted}) else {quoted} end"))
        }
        _ => (Encoding::Text, quoted),
    };
    let is_computed = default.contains("()") && (is_key || type_name == "uuid");
    let is_issued = !identity.is_empty() || default.starts_with("nextval(") || is_computed;
    let column = Column { name, role: role(target, type_name.starts_with("time"), is_issued), is_key };
    // The value in older rows comes from the last two columns: as JSON for an array, and else as text.
    let default = row.get(if type_name == "array" { 7 } else { 6 }).cloned().flatten();
    Attribute { relation, column, expression, encoding, default }
}
