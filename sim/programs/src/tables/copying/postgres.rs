//! The statements that copy tables of PostgreSQL.

use std::collections::BTreeSet;

use super::{
    Cell,
    server::{Copying, NextIds},
};
use crate::tables::{
    big_endian,
    postgres::Postgres,
    server::{Session, texts},
    stream::Failure,
    values::hex,
};

/// The tables of extensions are left out. The lock time-out is shorter than the time that the link waits for a response.
const CATALOGUE: &str = "
    set client_encoding = utf8; set timezone = utc; set enable_seqscan = on; set lock_timeout = '5s';
    set search_path = public; set default_transaction_read_only = off;
    select nullif(nspname, 'public'), relname, c.oid::regclass,
        case relkind when 'r' then 'only ' else '' end || c.oid::regclass::text,
        case when relispartition then (select r.relname from pg_class r where r.oid = pg_partition_root(c.oid)) end,
        attname,
        case when attidentity <> '' then pg_get_serial_sequence(c.oid::regclass::text, attname)::regclass
            when atthasdef then (
                select seqrelid::regclass from pg_attrdef d, pg_depend, pg_sequence
                where adrelid = c.oid and adnum = attnum and classid = 'pg_attrdef'::regclass and objid = d.oid
                    and seqrelid = refobjid limit 1) end
    from pg_class c join pg_namespace n on n.oid = relnamespace join pg_attribute on attrelid = c.oid
    where c.oid >= 12000 and attrelid >= 12000 and relkind in ('r', 'p') and relpersistence <> 't'
        and nspname not in ('pg_catalog', 'information_schema') and attnum > 0 and not attisdropped and attgenerated = ''
        and not exists (select from pg_depend where classid = 'pg_class'::regclass and objid = c.oid and deptype = 'e')
    order by attnum";

const DEFINITIONS: &str = include_str!("postgres.sql");

/// A replica fires no trigger, and so checks no foreign key.
const BEGIN: &str = "begin; set local session_replication_role = replica; set local synchronous_commit = local";

impl Copying for Postgres {
    fn database_of_client(&self, bytes: &[u8]) -> Option<String> {
        // A `StartupMessage`: its length, the protocol's version 3.x, and from byte 8 on names and values that each end with 0.
        let is_startup = big_endian::<4>(bytes, 0)? == bytes.len() && big_endian::<2>(bytes, 4)? == 3;
        let text = String::from_utf8_lossy(bytes.get(8..).filter(|_| is_startup)?);
        let words: Vec<&str> = text.split('\0').collect();
        let parameter = |name: &str| words.as_chunks().0.iter().find(|[own, _]| *own == name).map(|[_, value]| *value);
        parameter("database").or_else(|| parameter("user")).map(str::to_owned)
    }

    fn databases_query(&self) -> &'static str {
        "select datname from pg_database where datallowconn and not datistemplate and not pg_is_in_recovery() order by 1"
    }

    fn catalogue_query(&self) -> &'static str {
        CATALOGUE
    }

    fn quoted(&self, name: &str) -> String {
        super::quoted(name)
    }

    /// A text in quotes takes the type of its column, so 1 can be a boolean too.
    fn literal(&self, cell: &Cell<'_>) -> String {
        match cell {
            Cell::Null => "null".to_owned(),
            Cell::Number(number) => format!("'{number}'"),
            Cell::Text(text) => text_literal(text),
            Cell::Bytes(bytes) => text_literal(&format!("\\x{}", hex(bytes))),
        }
    }

    fn values_clause(&self) -> &'static str {
        "overriding system value values"
    }

    fn sequences_query(&self, sequences: &BTreeSet<&str>) -> String {
        let select = |sequence: &&str| {
            format!(
                "select {name}, last_value::numeric + is_called::int * seqincrement from {sequence}, pg_sequence \
                 where seqrelid = {name}::regclass;",
                name = text_literal(sequence)
            )
        };
        sequences.iter().map(select).collect()
    }

    fn definitions(&self, session: &mut Session<'_>) -> Result<Vec<String>, Failure> {
        Ok(session.execute(DEFINITIONS)?.iter().flat_map(texts::<1>).collect())
    }

    fn replace(&self, session: &mut Session<'_>, statements: &[String], next_ids: &NextIds) -> Result<(), Failure> {
        let mut all = [&[BEGIN.to_owned()], statements].concat();
        for (sequence, next) in next_ids {
            all.push(format!(
                "select setval(seqrelid, least(greatest({next}, seqstart), seqmax), false) from pg_sequence \
                 where seqrelid = {}::regclass and seqincrement > 0",
                text_literal(sequence)
            ));
        }
        all.push("commit".to_owned());
        session.execute_all(&all).map_err(|failure| match failure {
            // Remove the value, which follows the colon, from the error message.
            Failure::Refused(why) => Failure::Refused(why.split(": \"").next().unwrap_or_default().to_owned()),
            other => other,
        })
    }
}

/// A string literal that means the same under all settings.
fn text_literal(text: &str) -> String {
    format!("E'{}'", text.replace('\\', "\\\\").replace('\'', "''").replace('\0', "\\000"))
}
