//! Statements, and what is read from them.

use dacapo_core::ServiceName;
use dacapo_picture::detail::meaning::Cell;

use super::*;

fn events(text: &str, parameter: &str) -> (Vec<Event>, String) {
    let mut query = Query::new(text.to_owned(), vec![Some(parameter.to_owned())], text.contains('`'));
    (read(&mut query, &Resource::Opaque(ServiceName::of("db")), Some(&mut Vec::new())), query.shown)
}

fn names(all: &[Resource]) -> String {
    all.iter().map(|it| if let Resource::Table(name) = it { name } else { "" }).collect::<Vec<_>>().join(",")
}

fn tables(text: &str) -> String {
    let one = |it: &Event| format!("{} {}>{}", it.verb, names(&it.reads), names(&it.writes));
    events(text, "").0.iter().map(one).collect::<Vec<_>>().join("; ")
}

/// Those of the last statement.
fn cells(text: &str, parameter: &str) -> String {
    let list =
        |all: &[Cell]| all.iter().map(|(column, value)| format!("{column}={value}")).collect::<Vec<_>>().join(",");
    let event = events(text, parameter).0.pop().unwrap_or_default();
    let values = event.values.clone().unwrap_or_default();
    format!("{:?} {} {}>{}", event.operation, names(event.objects()), list(&values.conditions), list(&values.written))
}

#[test]
fn a_value_is_the_same_in_a_check_and_in_an_insert_however_it_is_written() {
    for (table, written, value) in [
        ("t", "'O''Brien'", "O'Brien"),
        ("t", "E'O''Brien'", "O'Brien"),
        ("t", "$1", "O'Brien"),
        ("t", "$1", "'; select 1 where a or (b --"),
        ("t", "$1", "-7"),
        ("t", "-1.5", "-1.5"),
        ("`t`", r"'O\'Brien'", "O'Brien"),
        ("`t`", r#""O'Brien""#, "O'Brien"),
        ("`t`", "?", "O'Brien\\"),
    ] {
        let check = format!("select 1 from {table} where a = {written} and b = 2");
        assert_eq!(cells(&check, value), format!("Read t a={value},b=2>"));
        let insert = format!("insert into {table} (a, b) values ({written}, 2)");
        assert_eq!(cells(&insert, value), format!("Insert t >a={value},b=2"));
    }
}

#[test]
fn a_statement_that_is_not_understood_is_unknown() {
    for text in ["call book(1)", "vacuum", "do $$ begin delete from t; end $$"] {
        assert_eq!(
            events(text, "").0.iter().map(|it| it.operation).collect::<Vec<_>>(),
            [Operation::Unknown],
            "{text}"
        );
    }
}

#[test]
fn secrets_are_masked_with_apostrophes_in_joins_and_inside_of_a_procedure() {
    for text in [
        "update u set password = 'x''hunter2'",
        "select 1 from u join auth_token t on t.k = 'hunter2'",
        "do $$ begin; insert into u (pw, n) values ('hunter2', 1); end $$",
    ] {
        assert!(!events(text, "").1.contains("hunter2"), "{text}");
    }
}

#[test]
fn all_tables_of_a_statement_are_found_and_nothing_else() {
    for (text, expected) in [
        (r#"SELECT a.x, y FROM "s"."A" a LEFT JOIN b USING (i, j), c ORDER BY x, y"#, "SELECT a,b,c>"),
        ("select (select 1 from a), x from (select x, y from b) q, (c join d on c.set = 1)", "SELECT a,b,c,d>"),
        ("select extract(year from day), x is distinct from y from a, unnest(z) for update of a, q", "SELECT a>"),
        ("select 'from x', $q$ ; from y $q$ from pg_catalog.pg_type union table a;", "SELECT a>"),
        ("insert into a (x, y) select x, y from b on conflict (x) do update set x = 1, y = 2", "INSERT b>a"),
        ("insert ignore `a` values (1), (2) on duplicate key update x = replace(x, 1, 2), y = 2", "INSERT >a"),
        ("update only a set x = 1, y = 2 from b where i in (select i from a) returning x, y", "UPDATE b,a>a"),
        ("update `a` join b on a.i = b.i set b.x = 1", "UPDATE >a,b"),
        ("delete from a using b, c where 1", "DELETE b,c>a"),
        ("with q (x) as (select 1 from a), r as (delete from b returning *) select * from q, r", "DELETE a>b"),
        ("with recursive q as materialized (select 1 from a for update) update b set x = 1 from q", "UPDATE a>b"),
        ("merge into a using b on x when matched then update set x = 1, y = 2", "MERGE b>a"),
        ("begin; truncate table a, b; copy c (x) from stdin; end", "BEGIN >; TRUNCATE >a,b; COPY >c; END >"),
    ] {
        assert_eq!(tables(text), expected, "{text}");
        (0..text.len()).for_each(|length| drop(tables(&text[..length])));
    }
}

#[test]
fn values_are_no_part_of_a_shape() {
    let shape = |condition: &str| events(&format!("select 1 from a where {condition}"), "").0[0].shape;
    assert_eq!(shape("x in (1, 'a')"), shape("x in ($1)"));
    assert_ne!(shape("x = 1"), shape("y = 1"));
}

#[test]
fn only_plain_conditions_and_values_are_taken_from_a_statement() {
    for (text, expected) in [
        (r#"SELECT 1 FROM "t" WHERE (UPPER("t"."a"::text) = UPPER('x') AND b >= 2) LIMIT 21"#, "Read t a=x>"),
        ("select 1 from t where a in (1, 2) and b not in (3)", "Read t a=1,a=2>"),
        ("delete from t where a = 1 or b = 2", "Delete t >"),
        ("begin; update t set a = -1.5, b = f(b, 1), c = 'x'::text where i = 7", "Overwrite t i=7>a=-1.5,c=x"),
        ("update t set a = a - 1, b = 1::int + b", "Change t >"),
        ("insert into t (a, b, c) values (1, now(), 'x'), (2, 3, 4)", "Insert t >a=1,c=x"),
        ("insert into t values (1) on conflict (a) do update set b = 2", "Change t >"),
    ] {
        assert_eq!(cells(text, ""), expected, "{text}");
        (0..text.len()).for_each(|length| drop(cells(&text[..length], "")));
    }
}

#[test]
fn a_statement_has_its_table_and_effect_and_no_secret() {
    for (text, expected, object, effect) in [
        (
            r#"INSERT INTO "a"."u" (n, "password") VALUES ('x', $1), (f(1, 2), 'y')"#,
            r#"INSERT INTO "a"."u" (n, "password") VALUES ('x', '***'), (f(1, 2), '***')"#,
            "u",
            Effect::Write,
        ),
        (
            "select 1 from u where pw = md5($1) and n = '$1' for update",
            "select 1 from u where pw = md5('***') and n = '$1' for update",
            "u",
            Effect::Read,
        ),
        ("insert into u (n, pw) select 'a', $1", "insert into u (n, pw) select '***', '***'", "u", Effect::Write),
        ("update u set tokens_left = 9", "update u set tokens_left = 9", "u", Effect::Write),
        ("begin; update tokens set n = 2", "begin; update tokens set n = 2", "tokens", Effect::Write),
        ("/* it's */alter role a password 'x'", " alter role a password '***'", "", Effect::Write),
    ] {
        let (events, shown) = events(text, "hunter2");
        let last = events.last().unwrap();
        assert_eq!((&*shown, &*names(last.objects()), super::effect(last)), (expected, object, effect));
    }
}
