//! The statements that copy tables of `MySQL` and MariaDB. A table's name also names the sequence of its `AUTO_INCREMENT`.

use std::collections::BTreeSet;

use super::{
    Cell,
    server::{Copying, NextIds},
};
use crate::tables::{
    mysql::{MySql, database_of, quoted},
    server::{Session, texts},
    stream::Failure,
    values::hex,
};

/// This `sql_mode` accepts every value that a table can hold. Only `MySQL` executes the versioned comment.
const CATALOGUE: &str = "
    set session lock_wait_timeout = 2, innodb_lock_wait_timeout = 5, foreign_key_checks = 0, autocommit = 1,
        sql_safe_updates = 0, sql_select_limit = 18446744073709551615,
        sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES' /*!80003 , information_schema_stats_expiry = 0 */;
    select '', table_name, concat('`', replace(table_name, '`', '``'), '`'), concat('`', replace(table_name, '`', '``'), '`'),
        '', column_name, if(extra like '%auto_increment%', table_name, '')
    from information_schema.columns
    where table_schema = database() and coalesce(generation_expression, '') = '' and table_name in (
        select table_name from information_schema.tables
        where table_schema = database() and table_type in ('BASE TABLE', 'SYSTEM VERSIONED'))
    order by ordinal_position";

/// These select the kind and the name of objects, in the order in which they can be created.
const OBJECTS: &str = "
    select routine_type, routine_name from information_schema.routines where routine_schema = database() order by 2;
    select 'table', table_name from information_schema.tables where table_schema = database()
    order by table_type <> 'SEQUENCE', table_type = 'VIEW', 2";
const TRIGGERS: &str = "
    select 'trigger', trigger_name from information_schema.triggers where trigger_schema = database() order by action_order, 2";

/// Forces a sync. A server may be set not to sync at each commit, and MariaDB then does not sync at a flush either.
const SYNC: [&str; 4] = [
    "set @syncing = @@global.innodb_flush_log_at_trx_commit",
    "set global innodb_flush_log_at_trx_commit = 1",
    "flush local engine logs",
    "set global innodb_flush_log_at_trx_commit = @syncing",
];

impl Copying for MySql {
    fn database_of_client(&self, bytes: &[u8]) -> Option<String> {
        database_of(bytes)
    }

    fn databases_query(&self) -> &'static str {
        "select schema_name from information_schema.schemata
        where schema_name not in ('information_schema', 'mysql', 'performance_schema', 'sys') order by 1"
    }

    fn catalogue_query(&self) -> &'static str {
        CATALOGUE
    }

    fn quoted(&self, name: &str) -> String {
        quoted(name)
    }

    fn literal(&self, cell: &Cell<'_>) -> String {
        match cell {
            Cell::Null => "null".to_owned(),
            Cell::Number(number) => number.to_string(),
            Cell::Text(text) => format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''")),
            Cell::Bytes(bytes) => format!("X'{}'", hex(bytes)),
        }
    }

    fn values_clause(&self) -> &'static str {
        "values"
    }

    fn sequences_query(&self, _: &BTreeSet<&str>) -> String {
        "select table_name, auto_increment from information_schema.tables where table_schema = database()".to_owned()
    }

    fn definitions(&self, session: &mut Session<'_>) -> Result<Vec<String>, Failure> {
        let mut statements = Vec::new();
        for [kind, name] in session.execute(&format!("{OBJECTS};{TRIGGERS}"))?.iter().map(texts) {
            statements.extend(definition(session, &kind, &name)?);
        }
        Ok(statements)
    }

    fn replace(&self, session: &mut Session<'_>, statements: &[String], next_ids: &NextIds) -> Result<(), Failure> {
        let mut dropped = Vec::new();
        let replaced = drop_triggers(session, &mut dropped)
            .and_then(|()| session.execute_all(&[&["begin".to_owned()], statements, &["commit".to_owned()]].concat()));
        session.execute("rollback")?;
        for sql in dropped {
            session.execute(&sql)?;
        }
        replaced.map_err(|failure| match failure {
            // Remove the quoted value from the error message.
            Failure::Refused(why) => Failure::Refused(without_quotation(&why)),
            other => other,
        })?;
        let present = session.next_ids(self, &next_ids.keys().map(String::as_str).collect())?;
        for (table, next) in next_ids.iter().filter(|(table, next)| present.get(*table) != Some(next)) {
            // An open transaction of the service prevents this. The ids are then only higher.
            session.attempt(&format!("alter table {} auto_increment = {next}", quoted(table)))?;
        }
        SYNC.iter().try_for_each(|sql| session.attempt(sql))
    }
}

/// Drops all triggers, since a session cannot disable them. Adds the statements that recreate them to `dropped`.
fn drop_triggers(session: &mut Session<'_>, dropped: &mut Vec<String>) -> Result<(), Failure> {
    for [kind, name] in session.execute(TRIGGERS)?.iter().map(texts) {
        let statements = definition(session, &kind, &name)?;
        session.execute(&format!("drop trigger {}", quoted(&name)))?;
        dropped.extend(statements);
    }
    Ok(())
}

/// The statements that create an object. Stored code keeps the `sql_mode` in which it was written.
fn definition(session: &mut Session<'_>, kind: &str, name: &str) -> Result<Vec<String>, Failure> {
    let rows = session.execute(&format!("show create {kind} {}", quoted(name)))?;
    // For a table, the statement is the second column. For stored code it is the third, after the mode.
    let [_, second, third] = rows.first().map(texts).ok_or_else(Failure::malformed)?;
    let (mode, statement) = if kind == "table" { (String::new(), second) } else { (second, third) };
    // Without grant tables, MariaDB shows an empty definer, which it then does not accept.
    Ok(vec![format!("set sql_mode = '{mode}'"), statement.replacen(" DEFINER=`` ", " ", 1)])
}

fn without_quotation(text: &str) -> String {
    match text.split_once(" '").zip(text.rsplit_once("' for ")) {
        Some(((before, _), (_, after))) => format!("{before} for {after}"),
        None => text.to_owned(),
    }
}
