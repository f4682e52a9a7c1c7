//! The stored functions that read. They are `STABLE`, so each sees one snapshot. Their first line is the row of `lead`.
//!
//! A *line* is a result row: a kind, numbers, texts and a hash. `_end` and `_commits` are the last position and commit that
//! a read may see. `+ 0` and `|| ''` keep the planner from choosing an index by that condition.

use std::sync::LazyLock;

use dacapo_core::limits::PAGE_BYTES_MAX;
use tokio_postgres::types::Type;

use super::{Function, first_of_correlation, lead_line, line};
use crate::postgres::line::Kind;

pub(super) fn all() -> [&'static Function; 10] {
    [&LEAD, &LAST_ROW, &STANDING, &LOOK_UP, &UNDONE, &KEY, &LOG, &KEYS, &QUERY, &COMPLETIONS]
}

pub(in crate::postgres) static LEAD: LazyLock<Function> = LazyLock::new(|| reading("read_lead", &[]));

pub(in crate::postgres) static LAST_ROW: LazyLock<Function> = LazyLock::new(|| {
    let kind = Kind::LastRow as i32;
    reading("read_term", &[("_term", Type::INT8)])
        .lines("true", &format!("SELECT {kind}, numbers, texts, NULL::bytea FROM @.terms WHERE term = _term"))
});

/// Reads services and lanes. With `_totals` it adds totals for display, and otherwise the services' heads for a bus.
pub(in crate::postgres) static STANDING: LazyLock<Function> = LazyLock::new(|| {
    let service = line(Kind::Service, "CASE WHEN _shown THEN least(frontier, _end) ELSE frontier END", "name, types");
    let lane = line(Kind::Lane, "next_version, failures", "service, key, parked");
    let totals = format!(
        "SELECT {} FROM @.lead l, (
            SELECT count(*) FILTER (WHERE e.version = 1), count(*) FILTER (WHERE e.position = {})
            FROM @.events e WHERE e.position > _end) hidden(keys, correlations)
         WHERE one = 1",
        line(Kind::Totals, "l.keys - hidden.keys, l.correlations - hidden.correlations", ""),
        first_of_correlation("e.correlation"),
    );
    let first_after = |name| {
        format!("(SELECT e.type, e.position FROM @.events e WHERE e.type > {name} ORDER BY e.type, e.position LIMIT 1)")
    };
    let types = format!(
        "WITH RECURSIVE firsts AS ({} UNION ALL SELECT n.* FROM firsts, LATERAL {} n)
         SELECT {} FROM firsts WHERE position <= _end ORDER BY type",
        first_after("''"),
        first_after("firsts.type"),
        line(Kind::Type, "", "type"),
    );
    reading("read_standing", &[("_totals", Type::BOOL)])
        .lines("true", &format!("SELECT {service} FROM @.services WHERE name > '' ORDER BY name"))
        .lines("true", &format!("SELECT {lane} FROM @.lanes WHERE service > '' ORDER BY service, key"))
        .lines(
            "NOT _totals",
            &heads("ARRAY(SELECT '$service/' || name FROM @.services WHERE name > '') || '$personal'::text"),
        )
        .lines("_totals", &totals)
        .lines("_totals", &types)
});

pub(in crate::postgres) static LOOK_UP: LazyLock<Function> = LazyLock::new(|| {
    let parameters = [
        ("_ids", Type::TEXT_ARRAY),
        ("_keys", Type::TEXT_ARRAY),
        ("_services", Type::TEXT_ARRAY),
        ("_positions", Type::INT8_ARRAY),
    ];
    let ids = format!("SELECT {} FROM @.events e WHERE e.id = ANY(_ids) AND {IS_SEEN}", event("0"));
    // The earlier state of those heads that were moved by a commit which may not be shown yet.
    let former_heads = format!(
        "SELECT {} FROM @.heads h, LATERAL ({}) l WHERE h.key = ANY(_keys) AND h.position > _end",
        line(
            Kind::Head,
            "l.version",
            &format!(
                "h.key, l.id, (SELECT jsonb_strip_nulls(jsonb_object_agg(t.name,
                    CASE WHEN t.version::bigint <= l.version THEN t.version::bigint ELSE ({}) END))
                 FROM jsonb_each_text(h.by_type) t(name, version))",
                last_seen("e.version", "h.key", "e.type || '' = t.name")
            )
        ),
        last_seen("e.version, e.id", "h.key", "true"),
    );
    let produced = format!(
        "SELECT {} FROM unnest(_services, _positions) u(service, position)
         CROSS JOIN LATERAL (SELECT c.produced FROM @.completions c
            WHERE c.position = u.position AND c.service = u.service AND c.commit_number <= _commits LIMIT 1) c
         LEFT JOIN LATERAL unnest(c.produced) WITH ORDINALITY p(position, place) ON true
         LEFT JOIN {} ON true ORDER BY p.place",
        line(Kind::Produced, "u.position, e.position, e.version, e.time", "u.service, e.id, e.key"),
        event_at("p.position"),
    );
    reading("look_up", &parameters)
        .lines("cardinality(_ids) > 0", &ids)
        .lines("cardinality(_keys) > 0", &heads("_keys"))
        .lines("cardinality(_keys) > 0 AND _shown", &former_heads)
        .lines("cardinality(_services) > 0", &produced)
});

/// Reads a service's unhandled events. With `_key` only one lane's, and `_after` is a version. `_every` is the wildcard's `since`.
pub(in crate::postgres) static UNDONE: LazyLock<Function> = LazyLock::new(|| {
    let parameters = [
        ("_service", Type::TEXT),
        ("_key", Type::TEXT),
        ("_after", Type::INT8),
        ("_through", Type::INT8),
        ("_types", Type::TEXT_ARRAY),
        ("_since", Type::INT8_ARRAY),
        ("_every", Type::INT8),
        ("_limit", Type::INT8),
    ];
    // The position after which the service takes a type. Null if it does not take it.
    let since =
        |of| format!("coalesce(_since[array_position(_types, {of})], CASE WHEN {of} NOT LIKE '$%' THEN _every END)");
    let is_open = "(SELECT true FROM @.completions c
        WHERE c.position = e.position AND c.service = _service AND c.commit_number <= _commits) IS NULL";
    let is_due = format!("e.position + 0 > {} AND e.position + 0 <= _through AND {is_open}", since("e.type"));
    let previous = format!(
        "coalesce((SELECT p.version FROM @.events p WHERE p.key = e.key AND p.version < e.version AND {} IS NOT NULL
            ORDER BY p.version DESC LIMIT 1), 0)",
        since("p.type")
    );
    let page = |events: String| FORWARDS.page(&events, &previous);
    reading("read_undone", &parameters)
        .lines("_key IS NOT NULL", &page(FORWARDS.by_key("_after", &is_due)))
        .lines(
            "_key IS NULL AND _every IS NULL",
            &page(FORWARDS.by_types("greatest(_after, _since[t.place])", is_open)),
        )
        .lines("_key IS NULL AND _every IS NOT NULL", &page(FORWARDS.by_position(&is_due)))
});

pub(in crate::postgres) static KEY: LazyLock<Function> = LazyLock::new(|| {
    reading(
        "read_key",
        &[("_key", Type::TEXT), ("_after", Type::INT8), ("_types", Type::TEXT_ARRAY), ("_limit", Type::INT8)],
    )
    .lines("true", &last_seen(&line(Kind::Version, "e.version", "e.key"), "_key", "true"))
    .lines("true", &FORWARDS.page(&FORWARDS.by_key("_after", IS_OF_TYPES), "0"))
});

pub(in crate::postgres) static LOG: LazyLock<Function> = LazyLock::new(|| {
    reading("read_log", &[("_after", Type::INT8), ("_types", Type::TEXT_ARRAY), ("_limit", Type::INT8)])
        .lines("cardinality(_types) = 0", &FORWARDS.page(&FORWARDS.by_position("true"), "0"))
        .lines("cardinality(_types) > 0", &FORWARDS.page(&FORWARDS.by_types("_after", "true"), "0"))
});

pub(in crate::postgres) static KEYS: LazyLock<Function> = LazyLock::new(|| {
    let version =
        format!("CASE WHEN h.position <= _end THEN h.version ELSE ({}) END", last_seen("e.version", "h.key", "true"));
    let keys = format!(
        "SELECT {} FROM @.heads h WHERE h.key > _after AND {version} IS NOT NULL ORDER BY h.key LIMIT _limit",
        line(Kind::Version, &version, "h.key")
    );
    reading("read_keys", &[("_after", Type::TEXT), ("_limit", Type::INT8)]).lines("true", &keys)
});

/// The most selective condition chooses the index. The others are checked during the scan.
pub(in crate::postgres) static QUERY: LazyLock<Function> = LazyLock::new(|| {
    let parameters = [
        ("_backwards", Type::BOOL),
        ("_after", Type::INT8),
        ("_id", Type::TEXT),
        ("_key", Type::TEXT),
        ("_correlation", Type::TEXT),
        ("_causation", Type::TEXT),
        ("_source", Type::TEXT),
        ("_types", Type::TEXT_ARRAY),
        ("_from", Type::INT8),
        ("_until", Type::INT8),
        ("_limit", Type::INT8),
    ];
    let correlation = "coalesce(_correlation, (SELECT c.correlation FROM @.events c WHERE c.id = _causation))";
    let mut function = reading("query", &parameters);
    for (walk, is_asked) in [(FORWARDS, "NOT _backwards"), (BACKWARDS, "_backwards")] {
        let Walk { beyond, start, .. } = walk;
        let fits = format!(
            "e.position + 0 {beyond} _after AND (_key IS NULL OR e.key = _key) AND {IS_OF_TYPES}
             AND (_correlation IS NULL OR e.correlation = _correlation)
             AND (_causation IS NULL OR e.causation = _causation) AND (_source IS NULL OR e.source = _source)
             AND (_from IS NULL OR e.time >= _from) AND (_until IS NULL OR e.time < _until)"
        );
        let version_at_cursor = format!(
            "coalesce((SELECT c.version FROM @.events c WHERE c.position = _after AND c.key || '' = _key), {start})"
        );
        // The first scan whose condition holds answers the query.
        let leads = [
            ("_id IS NOT NULL", format!("SELECT * FROM @.events e WHERE e.id = _id AND {IS_SEEN} AND {fits} LIMIT 1")),
            ("_key IS NOT NULL", walk.by_key(&version_at_cursor, &fits)),
            ("coalesce(_correlation, _causation) IS NOT NULL", walk.by("correlation", correlation, "_after", &fits)),
            ("cardinality(_types) > 0", walk.by_types("_after", &fits)),
            ("true", walk.by_position(&fits)),
        ];
        for (is_given, events) in leads {
            let code = format!("IF {is_asked} AND {is_given} THEN RETURN QUERY …; RETURN; END IF;");
            function = function.within(&code, &walk.page(&events, "0"));
        }
    }
    function
});

pub(in crate::postgres) static COMPLETIONS: LazyLock<Function> = LazyLock::new(|| {
    let completions = format!(
        "SELECT {}, ARRAY[c.position, e.version, c.skipped::integer, c.epoch, c.attempt, c.time] || c.produced,
            ARRAY[c.service, e.key, c.instance], NULL::bytea
         FROM @.completions c, {} WHERE c.position = ANY(_positions) AND c.commit_number <= least(_commits, _through)
         ORDER BY c.service, c.position",
        Kind::Completion as i32,
        event_at("c.position"),
    );
    reading("read_completions", &[("_positions", Type::INT8_ARRAY), ("_through", Type::INT8)])
        .lines("true", &completions)
});

/// The timers that are due by `_until`, and one more.
pub(in crate::postgres) static TIMERS: LazyLock<Function> = LazyLock::new(|| {
    let first = |condition: &str, limit: &str| {
        format!(
            "(SELECT due, position FROM @.timers WHERE {condition} AND position + 0 <= _end ORDER BY due, position LIMIT {limit})"
        )
    };
    let timers = format!(
        "SELECT {} FROM (
            SELECT e.*, t.due, sum(e.size) OVER (ORDER BY t.due, t.position) - e.size AS bytes
            FROM ({} UNION ALL {}) t, {}) e
         WHERE e.bytes < {PAGE_BYTES_MAX} ORDER BY e.due, e.position",
        event("0"),
        first("due <= _until", "_limit"),
        first("due > _until", "1"),
        event_at("t.position"),
    );
    reading("read_timers", &[("_until", Type::INT8), ("_limit", Type::INT8)]).lines("true", &timers)
});

const IS_SEEN: &str = "e.position + 0 <= _end";
const IS_OF_TYPES: &str = "(cardinality(_types) = 0 OR e.type = ANY(_types))";

/// Starts a function that reads. Its first parameter, `_shown`, limits it to the part of the log that may be shown.
/// Counted from 1, the row's numbers 4 and 5 are the commits and the position at its end, and 6 and 7 those that are shown.
fn reading(name: &'static str, parameters: &[(&'static str, Type)]) -> Function {
    Function::new(name, "STABLE", [&[("_shown", Type::BOOL)], parameters].concat())
        .within("… INTO STRICT _line; RETURN NEXT _line;", &format!("SELECT {} FROM @.lead WHERE one = 1", lead_line()))
        .then("_commits := _line.numbers[CASE WHEN _shown THEN 6 ELSE 4 END];")
        .then("_end := _line.numbers[CASE WHEN _shown THEN 7 ELSE 5 END];")
}

impl Function {
    /// Makes the function return the lines of `statement` if `condition` holds.
    fn lines(self, condition: &str, statement: &str) -> Self {
        self.within(&format!("IF {condition} THEN RETURN QUERY …; END IF;"), statement)
    }
}

/// The line of the event `e`. `previous` is SQL for the version before it that a service takes, or `0` if nobody asks.
fn event(previous: &str) -> String {
    format!(
        "{}, ARRAY[e.position, e.version, e.time, e.checksum, {previous}],
         ARRAY[e.id, e.type, e.key, e.correlation, e.causation, e.source, e.data, e.attributes,
                CASE WHEN strpos(e.attributes, '$personal') > 0 THEN @.values_at(e.position) END], e.chain",
        Kind::Event as i32
    )
}

fn event_at(position: &str) -> String {
    format!("LATERAL (SELECT * FROM @.events e WHERE e.position = {position} LIMIT 1) e")
}

fn heads(keys: &str) -> String {
    let head = line(Kind::Head, "h.version", "h.key, h.id, h.by_type");
    format!("SELECT {head} FROM @.heads h WHERE h.key = ANY({keys}) AND h.position <= _end ORDER BY h.key")
}

/// Selects `columns` of a key's last visible event that satisfies `fits`.
fn last_seen(columns: &str, key: &str, fits: &str) -> String {
    format!(
        "SELECT {columns} FROM @.events e WHERE e.key = {key} AND {IS_SEEN} AND {fits} ORDER BY e.version DESC LIMIT 1"
    )
}

/// A direction of an index scan. Each `by` method selects at most `_limit` visible events that satisfy `fits`.
struct Walk {
    order: &'static str,
    beyond: &'static str,
    up_to: &'static str,
    start: i64,
}

const FORWARDS: Walk = Walk { order: "ASC", beyond: ">", up_to: "<=", start: 0 };
const BACKWARDS: Walk = Walk { order: "DESC", beyond: "<", up_to: ">=", start: i64::MAX };

impl Walk {
    fn by_position(&self, fits: &str) -> String {
        let Self { order, beyond, .. } = self;
        format!(
            "SELECT * FROM @.events e WHERE e.position {beyond} _after AND e.position <= _end AND {fits}
             ORDER BY e.position {order} LIMIT _limit"
        )
    }

    fn by_key(&self, version: &str, fits: &str) -> String {
        let Self { order, beyond, .. } = self;
        format!(
            "SELECT * FROM @.events e WHERE e.key = _key AND e.version {beyond} {version} AND {IS_SEEN} AND {fits}
             ORDER BY e.version {order} LIMIT _limit"
        )
    }

    /// Scans the index on `column`. With `=` for the two comparisons, the primary key would give the same order, and might be chosen.
    fn by(&self, column: &str, value: &str, position: &str, fits: &str) -> String {
        let Self { order, beyond, up_to, .. } = self;
        format!(
            "SELECT * FROM @.events e
             WHERE (e.{column}, e.position) {beyond} ({value}, {position}) AND e.{column} {up_to} {value}
                AND {IS_SEEN} AND {fits}
             ORDER BY e.{column} {order}, e.position {order} LIMIT _limit"
        )
    }

    /// Collects positions type by type, and fetches only the first `_limit` of all those events.
    fn by_types(&self, position: &str, fits: &str) -> String {
        format!(
            "SELECT e.* FROM (
                SELECT o.position FROM unnest(_types) WITH ORDINALITY t(name, place), LATERAL ({}) o
                ORDER BY o.position {} LIMIT _limit) chosen, {}",
            self.by("type", "t.name", position, fits),
            self.order,
            event_at("chosen.position"),
        )
    }

    /// The lines of as many events as fit into a page, and of one more, which shows that there are more.
    fn page(&self, events: &str, previous: &str) -> String {
        let order = self.order;
        format!(
            "SELECT {} FROM (
                SELECT e.*, sum(e.size) OVER (
                    ORDER BY e.position {order} ROWS BETWEEN UNBOUNDED PRECEDING AND 2 PRECEDING) AS bytes
                FROM ({events}) e) e
             WHERE coalesce(e.bytes, 0) < {PAGE_BYTES_MAX} ORDER BY e.position {order}",
            event(previous)
        )
    }
}
