//! Queries a server for its catalogue (the views, functions and triggers behind which a statement can use further tables),
//! and for its counters of how often each table was used.
//!
//! | server | counters | what they miss |
//! |---|---|---|
//! | PostgreSQL 15 and later | `pg_stat_user_tables` | a session whose transaction is still open: it may have read any table |
//! | `MySQL` | `performance_schema` | a search that finds no row: the cache of open tables shows where one may have been |
//! | MariaDB | `userstat`, which the first question turns on | as `MySQL` |
//!
//! Before version 15, an idle session of PostgreSQL does not publish its counts, so they cannot be attributed to a request.

use std::collections::BTreeSet;

use super::{
    logins::Accounts,
    server::{Product, Row, Session, Visit, texts},
    stream::Failure,
};
use crate::script::databases::{Catalogue, Counter, Counters, DatabaseId};

/// An idle session of PostgreSQL reports its counts after ten seconds.
const POSTGRES_LAG_US: u64 = 10_500_000;

/// Each row names a field of [`Catalogue`], then its values. The SQL parser takes a name with `pg_` for a system table.
/// Objects with an `oid` below 12000 are built in, and language 12 is `internal`.
const POSTGRES_CATALOGUE: &str = "
    with own as (select * from pg_class where oid >= 12000 and relkind in ('r', 'p', 'm', 'v', 'f')
        and relnamespace not in ('pg_catalog'::regnamespace, 'information_schema'::regnamespace))
    select 'tables', relname from own where relkind in ('r', 'p', 'm') and not relispartition
    union all select 'indirect', relname from own where relkind in ('v', 'f') or relispartition or relrowsecurity
        or relkind = 'r' and relhassubclass or starts_with(relname, 'pg_')
    union all select 'triggering', relname from own where relhasrules
        or oid in (select coalesce(pg_partition_root(tgrelid)::oid, tgrelid) from pg_trigger where not tgisinternal)
        or oid in (select adrelid from pg_attrdef a join pg_depend on classid = 'pg_attrdef'::regclass and objid = a.oid
            where refclassid = 'pg_proc'::regclass and (select probin is null from pg_proc where oid = refobjid));
    select case provolatile when 'v' then 'functions' else 'indirect' end, proname from pg_proc where oid >= 12000
        and pronamespace not in ('pg_catalog'::regnamespace, 'information_schema'::regnamespace)
        and (provolatile <> 'i' or probin is null and prolang <> 12);
    select case when confdeltype in ('a', 'r') and confupdtype in ('a', 'r') then 'references' else 'cascading' end,
        (select relname from pg_class where oid = conrelid), (select relname from pg_class where oid = confrelid)
    from pg_constraint where contype = 'f'";

const MYSQL_CATALOGUE: &str = "
    select if(table_type = 'VIEW', 'indirect', 'tables'), table_name
    from information_schema.tables where table_schema = database();
    select 'indirect', table_name from information_schema.tables where table_schema = database() and left(table_name, 3) = 'pg_';
    select 'functions', routine_name from information_schema.routines where routine_schema <> 'sys';
    select 'triggering', event_object_table from information_schema.triggers where event_object_schema = database();
    select if(concat(delete_rule, update_rule) regexp 'CASCADE|SET', 'cascading', 'references'), table_name, referenced_table_name
    from information_schema.referential_constraints where constraint_schema = database()";

/// These select an id, and the fields of a [`Counter`]. A partition has the name of its root.
const POSTGRES_COUNTERS: &str = "
    select relid, (select relname from pg_class where oid = coalesce(pg_partition_root(relid)::oid, relid)),
        seq_scan + coalesce(idx_scan, 0), 0, n_tup_ins, n_tup_upd, n_tup_del from pg_stat_user_tables";
const MYSQL_COUNTERS: &str = "
    select object_name, object_name, 0, count_fetch, count_insert, count_update, count_delete
    from performance_schema.table_io_waits_summary_by_table where object_schema = database()";
const MARIADB_COUNTERS: &str = "
    set global userstat = 1;
    select table_name, table_name, 0, rows_read, 0, rows_changed, 0
    from information_schema.table_statistics where table_schema = database()";

const POSTGRES_HAS_COUNTERS: &str =
    "select 1 where current_setting('server_version_num')::int >= 150000 and current_setting('track_counts')::bool";

/// What a session has done in the last second before it began a transaction is not counted until that transaction ends.
const POSTGRES_OPENED: &str = "
    select 0, relname from pg_class where oid >= 12000 and relkind in ('r', 'p', 'm')
        and exists (select from pg_stat_get_activity(null) where state like 'idle in transaction%')";
const MYSQL_OPENED: &str = "set session lock_wait_timeout = 1; show open tables; flush local tables";

impl Visit<'_> {
    /// Adds the names from all databases of the server that are in use to `catalogue`.
    pub(crate) fn read_catalogue(&mut self, accounts: &Accounts, catalogue: &mut Catalogue) {
        let (server, mut logins) = (self.server, self.server.logins(self.files, accounts));
        let (sql, lag_us) = match server.product {
            Product::Postgres => (POSTGRES_CATALOGUE, POSTGRES_LAG_US),
            Product::MySql => (MYSQL_CATALOGUE, 0),
        };
        catalogue.lag_us = catalogue.lag_us.max(lag_us);
        for (folder, name) in server.product.dialect().databases(self.files, &server.folder) {
            match name.map_or_else(|| self.query_name(&mut logins, &folder), Ok) {
                // A folder whose name is empty belongs to no database.
                Ok(name) if name.is_empty() => {}
                Ok(name) => {
                    match self.in_session(&mut logins, Some(&name), &|session| session.execute(sql)) {
                        Ok(rows) => add_names(&rows, catalogue),
                        Err(_) => catalogue.has_gaps = true,
                    }
                    catalogue.databases.insert((server.name.clone(), name));
                }
                Err(_) => catalogue.has_gaps = true,
            }
        }
    }

    /// Adds the counters of those databases in `all` that belong to this server.
    pub(crate) fn read_counters(&mut self, accounts: &Accounts, all: &BTreeSet<DatabaseId>, counters: &mut Counters) {
        let (server, mut logins) = (self.server, self.server.logins(self.files, accounts));
        for (_, database) in all.iter().filter(|(name, _)| *name == server.name) {
            let store = format!("{}/{database}", server.name);
            match self.in_session(&mut logins, Some(database), &|session| count(server.product, &store, session)) {
                Ok(own) => {
                    counters.tables.extend(own.tables);
                    counters.opened.extend(own.opened);
                }
                Err(reason) => counters.failure = Some(format!("{store} has no counters: {reason}")),
            }
        }
    }
}

fn add_names(rows: &[Row], catalogue: &mut Catalogue) {
    for row in rows {
        let [field, name, target] = texts(row).map(|text| text.to_lowercase());
        match field.as_str() {
            "tables" => catalogue.tables.insert(name),
            "indirect" => catalogue.indirect.insert(name),
            "functions" => catalogue.functions.insert(name),
            "triggering" => catalogue.triggering.insert(name),
            _ => {
                catalogue.cascading.extend((field == "cascading").then(|| target.clone()));
                catalogue.references.insert((name, target))
            }
        };
    }
}

fn count(product: Product, store: &str, session: &mut Session<'_>) -> Result<Counters, Failure> {
    let mut holds = |sql: &str| session.execute(sql).map(|rows| !rows.is_empty());
    let (counters_query, opened_query) = match product {
        Product::Postgres if holds(POSTGRES_HAS_COUNTERS)? => (POSTGRES_COUNTERS, POSTGRES_OPENED),
        Product::Postgres => return Err(Failure::Refused("they need PostgreSQL 15, with `track_counts`".to_owned())),
        Product::MySql if holds("show variables like 'userstat'")? => (MARIADB_COUNTERS, MYSQL_OPENED),
        Product::MySql if holds("select 1 from dual where @@performance_schema")? => (MYSQL_COUNTERS, MYSQL_OPENED),
        Product::MySql => return Err(Failure::Refused("`performance_schema` is off".to_owned())),
    };
    let mut counters = Counters::default();
    for row in session.execute(counters_query)? {
        let [id, table, numbers @ ..] = texts::<7>(&row);
        let [scans, fetched, inserted, updated, deleted] = numbers.map(|text| text.parse().unwrap_or_default());
        let counter = Counter { table: table.to_lowercase(), scans, fetched, inserted, updated, deleted };
        counters.tables.insert(format!("{store}/{id}"), counter);
    }
    for [_, table] in session.execute(opened_query)?.iter().map(texts) {
        counters.opened.insert(table.to_lowercase());
    }
    Ok(counters)
}
