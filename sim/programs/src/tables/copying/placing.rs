//! Chooses the databases of the services that get the rows of a fixture.
//!
//! * Rows that were read from a service's own database go back there.
//! * Test runners create databases with other names, or of another kind. Their rows go to the database that has most of their
//!   tables. If several tie, all get the rows, since nothing shows which one the service will use.
//! * If none has the tables, the empty databases get them, provided that the fixture defines them.

use std::collections::BTreeSet;

use super::{DatabaseName, Source, TableName, name_of};

/// A database of the services.
#[derive(Debug, Clone)]
pub(crate) struct Target {
    pub(crate) name: DatabaseName,
    pub(crate) tables: BTreeSet<TableName>,
}

/// Returns the test's database whose rows `target` gets, given that it competes with `all` targets.
pub(crate) fn by_tables<'a>(target: &Target, all: &[&Target], sources: &'a [Source<'a>]) -> Option<&'a Source<'a>> {
    let mut chosen = None;
    for source in sources {
        let Some(own_fit) = fit(source, target) else { continue };
        // As `test_shop` is named after `shop`. That decides between sources that fit equally well.
        let is_named_after = source.name.name != target.name.name && source.name.name.contains(&target.name.name);
        let is_best_target = all.iter().all(|other| fit(source, other) <= Some(own_fit));
        if is_best_target && chosen.is_none_or(|(_, best)| (own_fit, is_named_after) > best) {
            chosen = Some((source, (own_fit, is_named_after)));
        }
    }
    chosen.map(|(source, _)| source)
}

/// Returns the test's database whose tables are created in `target`, if that is empty.
pub(crate) fn by_definition<'a>(target: &Target, sources: &'a [Source<'a>]) -> Option<&'a Source<'a>> {
    let defined = sources.iter().filter(|source| !source.definitions(&target.name.kind).is_empty());
    defined.max_by_key(|source| source.tables.len()).filter(|_| target.tables.is_empty())
}

/// How many tables the two share, and whether they are of the same kind. `None` if that is less than half of the smaller one.
fn fit(source: &Source<'_>, target: &Target) -> Option<(usize, bool)> {
    let shared = source.tables.iter().filter(|table| target.tables.contains(&name_of(table))).count();
    let is_enough = shared > 0 && shared * 2 >= source.tables.len().min(target.tables.len());
    is_enough.then_some((shared, source.name.kind == target.name.kind))
}

#[cfg(test)]
mod tests {
    use dacapo_harness::plans::plan::TableRows;
    use serde_json::json;

    use super::*;

    /// A database is its kind, its name and its tables. Returns the name of the source of each target.
    fn placed(sources: &[&str], targets: &[&str]) -> Vec<String> {
        let target = |words: &&str| {
            let mut words = words.split(' ').map(str::to_owned);
            let name =
                DatabaseName { kind: words.next().unwrap(), name: words.next().unwrap(), service: String::new() };
            Target { name, tables: words.map(|table| (String::new(), table)).collect() }
        };
        let mut tables: Vec<TableRows> = Vec::new();
        for Target { name, tables: names } in sources.iter().map(target) {
            let all = names.iter().map(|it| json!({"kind": name.kind, "database": name.name, "table": it.1}));
            tables.extend(all.map(|table| serde_json::from_value::<TableRows>(table).unwrap()));
        }
        let (sources, targets) =
            (Source::all(&Vec::from_iter(&tables)), targets.iter().map(target).collect::<Vec<_>>());
        let all = Vec::from_iter(&targets);
        all.iter().map(|it| by_tables(it, &all, &sources).map_or_default(|it| it.name.name.clone())).collect()
    }

    #[test]
    fn rows_go_to_the_databases_with_most_of_their_tables() {
        let services = ["postgres shop users orders", "postgres blog users posts", "postgres postgres"];
        assert_eq!(placed(&["sqlite :memory: users orders", "sqlite .coverage file"], &services), [":memory:", "", ""]);
        assert_eq!(placed(&["mysql test a"], &["mysql shop a", "mysql test a", "sqlite old a"]), ["test", "test", ""]);
        assert_eq!(placed(&["mysql test a b versions"], &["mysql other c d versions"]), [""]);
    }

    #[test]
    fn names_tell_databases_with_the_same_tables_apart() {
        let tests = ["mysql east a", "mysql test_west a", "mysql test_east a"];
        assert_eq!(placed(&tests, &["mysql east a", "mysql west a"]), ["test_east", "test_west"]);
    }
}
