//! The catalogue and the data directory of `MySQL` and MariaDB.

mod innodb;
mod passwords;
mod wire;

use std::path::{Path, PathBuf};

pub(crate) use self::wire::{database_of, user_of};
use super::{
    Files,
    logins::Login,
    server::{Attribute, Dialect, Encoding, Extent, Relation, Row, role, texts},
    stream::{Failure, Stream},
    values::TEXT_BYTES_MAX,
};
use crate::script::Column;

const SYSTEM_DATABASES: [&str; 3] = ["mysql", "performance_schema", "sys"];

/// The last column guesses the table's file name. A table whose file has another name is read whole.
const TABLES: &str = "
    set session lock_wait_timeout = 1, sql_mode = '', sql_select_limit = 18446744073709551615;
    set session transaction isolation level repeatable read;
    select table_name, concat('`', replace(table_name, '`', '``'), '`'), '', table_name,
        replace(concat(table_schema, '/', table_name, '.ibd'), '-', '@002d')
    from information_schema.tables where table_schema = database() and table_type in ('BASE TABLE', 'SYSTEM VERSIONED')";

const COLUMNS: &str = "
    select table_name, column_name, data_type, column_key, extra, column_default, is_nullable
    from information_schema.columns where table_schema = database() order by ordinal_position;
    start transaction with consistent snapshot, read only";

const REFERENCES: &str = "
    select table_name, column_name, referenced_table_name, referenced_column_name
    from information_schema.key_column_usage where table_schema = database() and referenced_table_name is not null";

pub(super) struct MySql;

impl Dialect for MySql {
    fn port(&self, _: &dyn Files, _: &Path) -> Option<u16> {
        None
    }

    fn administrator(&self, _: &dyn Files, _: &Path) -> String {
        "root".to_owned()
    }

    fn databases(&self, files: &dyn Files, folder: &Path) -> Vec<(PathBuf, Option<String>)> {
        let is_table = |name: &String| matches!(name.rsplit_once('.'), Some((_, "ibd" | "frm" | "sdi")));
        let mut databases = Vec::new();
        for name in files.names(folder) {
            let own = folder.join(&name);
            if !SYSTEM_DATABASES.contains(&name.as_str()) && files.names(&own).iter().any(is_table) {
                // In a file name, `@` begins the code of a special character.
                databases.push((own, Some(name.replace("@002d", "-")).filter(|name| !name.contains('@'))));
            }
        }
        databases
    }

    fn name_query(&self, folder: &str) -> String {
        let mut parts = folder.split('@');
        let mut pattern = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            // A code has four hexadecimal digits, or two other characters.
            let is_hex = part.get(..4).is_some_and(|code| u16::from_str_radix(code, 16).is_ok());
            pattern.extend(["[^a-zA-Z0-9_]", part.get(if is_hex { 4 } else { 2 }..).unwrap_or_default()]);
        }
        format!("select schema_name from information_schema.schemata where schema_name regexp '^{pattern}$'")
    }

    fn log_in(&self, stream: &mut Stream<'_>, login: &Login, database: Option<&str>) -> Result<(), Failure> {
        wire::log_in(stream, login, database.unwrap_or_default())
    }

    fn log_out(&self, stream: &mut Stream<'_>) -> Result<(), Failure> {
        wire::log_out(stream)
    }

    fn query(&self, stream: &mut Stream<'_>, sql: &str) -> Result<Vec<Row>, Failure> {
        wire::query(stream, sql)
    }

    fn tables_query(&self) -> &'static str {
        TABLES
    }

    fn attributes(&self, stream: &mut Stream<'_>, _: &[&Relation]) -> Result<Vec<Attribute>, Failure> {
        let references: Vec<[String; 4]> = self.query(stream, REFERENCES)?.iter().map(texts).collect();
        Ok(self.query(stream, COLUMNS)?.iter().map(|row| attribute(row, &references)).collect())
    }

    fn changes(&self, stream: &mut Stream<'_>, table: &Relation, files: [&Path; 2]) -> Result<Extent, Failure> {
        let key = integer_key(stream, &table.source)?;
        self.query(stream, &format!("flush tables {} for export", table.source))?;
        let extent = innodb::changes(files, key.as_ref());
        self.query(stream, "unlock tables")?;
        Ok(extent.unwrap_or(Extent::All))
    }
}

/// The first column of a table's primary key, if that is an ascending integer.
fn integer_key(stream: &mut Stream<'_>, table: &str) -> Result<Option<innodb::Key>, Failure> {
    let keys = wire::query(stream, &format!("show keys from {table} where key_name = 'PRIMARY'"))?;
    // The fifth and sixth columns are `Column_name` and `Collation`, in which `A` means ascending.
    let [_, _, _, _, column, order] = keys.first().map_or_default(texts);
    for [name, type_name] in wire::query(stream, &format!("show columns from {table}"))?.iter().map(texts) {
        if name == column
            && order == "A"
            && let Some(bytes) = type_name.split(['(', ' ']).next().and_then(integer_bytes)
        {
            return Ok(Some(innodb::Key { column: quoted(&name), bytes, is_signed: !type_name.contains("unsigned") }));
        }
    }
    Ok(None)
}

fn integer_bytes(type_name: &str) -> Option<usize> {
    let all = [("tinyint", 1), ("smallint", 2), ("mediumint", 3), ("int", 4), ("bigint", 8)];
    all.into_iter().find(|(name, _)| *name == type_name).map(|(_, bytes)| bytes)
}

pub(super) fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Builds an attribute from a row of [`COLUMNS`] and all rows of [`REFERENCES`].
fn attribute(row: &Row, references: &[[String; 4]]) -> Attribute {
    let [relation, name, type_name, key, extra, default, is_nullable] = texts(row);
    let reference = references.iter().find(|it| it[0] == relation && it[1] == name);
    let target = reference.map(|[_, _, table, column]| (table.as_str(), column.as_str()));
    let own = quoted(&name);
    let (encoding, expression) = match type_name.as_str() {
        "decimal" | "float" | "double" => (Encoding::Number, own),
        "bit" => (Encoding::Number, format!("{own} + 0")),
        "json" => (Encoding::Json, own),
        other if integer_bytes(other).is_some() => (Encoding::Number, own),
        other if other.ends_with("blob") || other.ends_with("binary") => {
            (Encoding::Binary, format!("if(length({own}) > {TEXT_BYTES_MAX}, sha2({own}, 256), {own})"))
        }
        _ => (Encoding::Text, own),
    };
    let is_issued = extra.contains("auto_increment") || default.contains("nextval(") || default.contains("uuid()");
    let column = Column { name, role: role(target, type_name.contains("time"), is_issued), is_key: key == "PRI" };
    // MariaDB writes a default as a literal, and `MySQL` as a value.
    let default = match (default.as_str(), encoding) {
        ("" | "NULL", _) if is_nullable == "YES" => None,
        ("", Encoding::Number) => Some("0".into()),
        (literal, _) => Some(literal.trim_matches('\'').into()),
    };
    Attribute { relation, column, expression, encoding, default }
}
