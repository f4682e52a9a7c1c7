//! The stored functions that write. They return the new row, or nothing if the row had changed.
//!
//! `_seen` and `_next` are the numbers of a row: 1 term, 2 holder, 3 writes, 4 commits, 5 position, 6 and 7 the shown
//! commits and position, 8 generation. `within(code, statement)` adds `code`, with the statement in place of its `…`.

use std::sync::LazyLock;

use dacapo_core::personal::annex::Lifetime;
use tokio_postgres::types::Type;

use super::{Function, ROW_NUMBERS, ROW_TEXTS, first_of_correlation, lead_line};

/// Overrides the user's and the database's settings: the commit waits for disks and replicas, and warnings that it did
/// not reach the client. These settings last until the transaction has ended, which those of a function would not.
const DURABLY: &str = "_holds := set_config('client_min_messages', 'warning', true) IS NOT NULL;
    IF current_setting('synchronous_commit') NOT IN ('on', 'remote_apply') THEN SET LOCAL synchronous_commit = on; END IF;";

const OR_TOO_LATE: &str = "… INTO _line; IF NOT FOUND THEN RETURN; END IF; RETURN NEXT _line;";

/// Each annex is also about this prefix and its number. It expires by being forgotten under that name.
pub(in crate::postgres) const EXPIRING: &str = "$annex/";

const NUMBERS: Type = Type::INT8_ARRAY;
const TEXTS: Type = Type::TEXT_ARRAY;

pub(in crate::postgres) static WRITE: LazyLock<Function> = LazyLock::new(|| write_function("write"));

pub(in crate::postgres) static WRITE_WITH_TIMERS: LazyLock<Function> =
    LazyLock::new(|| write_function("write_with_timers").timers());

fn write_function(name: &'static str) -> Function {
    let parameters = vec![
        ("_seen", NUMBERS),
        ("_seen_texts", TEXTS),
        ("_next", NUMBERS),
        ("_next_texts", TEXTS),
        ("_new_keys", Type::INT8),
        ("_correlations", TEXTS),
    ];
    // The row must be as it was seen, except that heartbeats of the same tenure may have raised `writes` below `_next`'s.
    let replace_row = format!(
        "UPDATE @.lead SET ({ROW_NUMBERS}) = (_next[1], _next[2], _next[3], _next[4], _next[5], _next[6], _next[7], _next[8]),
            ({ROW_TEXTS}) = (_next_texts[1], _next_texts[2]),
            chain = coalesce(_e_chain[cardinality(_e_chain)], chain),
            keys = keys + _new_keys,
            correlations = correlations + (SELECT count(*) FROM unnest(_correlations) c(name) WHERE {} IS NULL)
         WHERE one = 1 AND ARRAY[{ROW_NUMBERS}] = _seen[1:2] || writes || _seen[4:8] AND ARRAY[{ROW_TEXTS}] = _seen_texts
            AND (writes = _seen[3] OR (_seen[1:2] = _next[1:2] AND writes > _seen[3] AND writes < _next[3]))
         RETURNING {}",
        first_of_correlation("c.name"),
        lead_line(),
    );
    Function::new(name, "VOLATILE", parameters)
        .then(DURABLY)
        // `NOWAIT`, because waiting for these locks would stop the leader's heartbeats.
        .then("IF _personal IS NOT NULL THEN LOCK TABLE @.personal_values, @.personal_about IN ROW EXCLUSIVE MODE NOWAIT; END IF;")
        .within(OR_TOO_LATE, &replace_row)
        .within(
            "IF _seen[1:2] <> _next[1:2] THEN …; END IF;",
            "INSERT INTO @.terms VALUES (_seen[1], _seen, _seen_texts)
             ON CONFLICT (term) DO UPDATE SET numbers = excluded.numbers, texts = excluded.texts",
        )
        .events()
        .heads()
        .completions()
        .services()
        .lanes()
        .personal()
}

/// Records a loss, unless the row has come as far as `_known`: the term, holder and commits that were acknowledged.
pub(in crate::postgres) static HALT: LazyLock<Function> = LazyLock::new(|| {
    let parameters = vec![("_seen", NUMBERS), ("_known", NUMBERS), ("_lost", Type::TEXT)];
    let statement = format!(
        "UPDATE @.lead SET lost = _lost
         WHERE one = 1 AND lost IS NULL AND ARRAY[term, holder] = _seen[1:2]
            AND NOT (ARRAY[term, holder] = _known[1:2] AND commits >= _known[3])
         RETURNING {}",
        lead_line()
    );
    Function::new("halt", "VOLATILE", parameters).then(DURABLY).within(OR_TOO_LATE, &statement)
});

/// The parts of a commit. Each takes one array for each column, and is skipped if the arrays are empty.
impl Function {
    fn events(self) -> Self {
        self.parameters(&NUMBERS, &["_e_position", "_e_version", "_e_time", "_e_checksum", "_e_size"])
            .parameters(&TEXTS, &["_e_id", "_e_type", "_e_key", "_e_correlation", "_e_causation", "_e_source"])
            .parameters(&TEXTS, &["_e_data", "_e_attributes"])
            .parameters(&Type::BYTEA_ARRAY, &["_e_chain"])
            .within(
                "IF cardinality(_e_id) > 0 THEN …; END IF;",
                "INSERT INTO @.events SELECT unnest(_e_position), unnest(_e_version), unnest(_e_time),
                    unnest(_e_checksum), unnest(_e_size), unnest(_e_id), unnest(_e_type), unnest(_e_key),
                    unnest(_e_correlation), unnest(_e_causation), unnest(_e_source), unnest(_e_data),
                    unnest(_e_attributes), unnest(_e_chain)",
            )
    }

    /// Each head advances by its number of events, and must arrive at the version of the last one.
    fn heads(self) -> Self {
        self.parameters(&NUMBERS, &["_h_added", "_h_version", "_h_position"])
            .parameters(&TEXTS, &["_h_key", "_h_id", "_h_by_type"])
            .within(
                &checked("_h_key", "an event does not have the next version of its key"),
                "WITH advanced AS (
                    INSERT INTO @.heads AS h SELECT unnest(_h_added), unnest(_h_position), unnest(_h_key),
                        unnest(_h_id), unnest(_h_by_type::jsonb[])
                    ON CONFLICT (key) DO UPDATE SET version = h.version + excluded.version,
                        position = excluded.position, id = excluded.id, by_type = h.by_type || excluded.by_type
                    RETURNING key, version)
                 SELECT array_agg(version ORDER BY key) = _h_version FROM advanced",
            )
    }

    fn completions(self) -> Self {
        self.parameters(&NUMBERS, &["_c_position", "_c_version", "_c_epoch", "_c_attempt", "_c_time"])
            .parameters(&Type::BOOL_ARRAY, &["_c_skipped"])
            .parameters(&TEXTS, &["_c_key", "_c_service", "_c_instance", "_c_produced"])
            .within(
                &checked("_c_key", "a completion names an event that does not stand at its position"),
                "WITH ended AS (
                    INSERT INTO @.completions SELECT unnest(_c_position), _next[4], unnest(_c_epoch),
                        unnest(_c_attempt), unnest(_c_time), unnest(_c_skipped), unnest(_c_service),
                        unnest(_c_instance), unnest(_c_produced)::bigint[])
                 SELECT bool_and(
                    (SELECT e.key = c.key AND e.version = c.version FROM @.events e WHERE e.position = c.position) IS TRUE)
                 FROM (SELECT unnest(_c_position), unnest(_c_key), unnest(_c_version)) c(position, key, version)",
            )
    }

    fn services(self) -> Self {
        self.parameters(&TEXTS, &["_s_name", "_s_types", "_f_name"])
            .parameters(&NUMBERS, &["_s_frontier", "_f_frontier"])
            .within(
                "FOR _index IN 1..cardinality(_s_name) LOOP …; END LOOP;",
                "INSERT INTO @.services VALUES (_s_name[_index], _s_types[_index], _s_frontier[_index])
                 ON CONFLICT (name) DO UPDATE SET types = excluded.types, frontier = excluded.frontier",
            )
            .within(
                "FOR _index IN 1..cardinality(_f_name) LOOP …;
                    IF NOT FOUND THEN
                        RAISE 'the frontier of % cannot move to %: it is further, or not registered',
                            _f_name[_index], _f_frontier[_index] USING ERRCODE = '23000';
                    END IF;
                 END LOOP;",
                "UPDATE @.services SET frontier = _f_frontier[_index]
                 WHERE name = _f_name[_index] AND frontier <= _f_frontier[_index]",
            )
    }

    /// A lane without a next version is deleted.
    fn lanes(self) -> Self {
        self.parameters(&TEXTS, &["_l_service", "_l_key", "_l_parked"])
            .parameters(&NUMBERS, &["_l_next", "_l_failures"])
            .within(
                "FOR _index IN 1..cardinality(_l_key) LOOP IF _l_next[_index] IS NULL THEN …;",
                "DELETE FROM @.lanes WHERE service = _l_service[_index] AND key = _l_key[_index]",
            )
            .within(
                "ELSE …; END IF; END LOOP;",
                "INSERT INTO @.lanes
                 VALUES (_l_service[_index], _l_key[_index], _l_next[_index], _l_failures[_index], _l_parked[_index])
                 ON CONFLICT (service, key) DO UPDATE
                 SET next_version = excluded.next_version, failures = excluded.failures, parked = excluded.parked",
            )
    }

    /// Stores and forgets personal values. Its one argument is null in most commits. An event's recorded size shrinks by
    /// what is forgotten, so that pages stay full. A forgotten annex keeps an empty row until it expires.
    fn personal(self) -> Self {
        self.parameters(&Type::TEXT, &["_personal"])
            .within(
                "IF _personal IS NOT NULL THEN …;",
                "WITH given AS (
                    SELECT * FROM json_to_recordset(_personal::json -> 'values')
                        v(place bigint, part integer, salted text, about text[])),
                kept AS (INSERT INTO @.personal_values SELECT place, part, salted FROM given)
                INSERT INTO @.personal_about SELECT place, part, unnest(about) FROM given",
            )
            .then(
                "FOR _person, _end IN SELECT f ->> 0, (f ->> 1)::bigint
                    FROM json_array_elements(_personal::json -> 'forgotten') f LOOP",
            )
            .within(
                "FOR _place, _index IN … LOOP",
                "DELETE FROM @.personal_about WHERE person = _person AND position < _end RETURNING position, part",
            )
            .within(
                &format!(
                    "IF _index >= {} AND NOT starts_with(_person, '{EXPIRING}') THEN …; CONTINUE; END IF;",
                    Lifetime::Secret.part()
                ),
                "UPDATE @.personal_values SET salted = '' WHERE position = _place AND part = _index",
            )
            .within(
                "…; END LOOP; END LOOP; END IF;",
                "WITH gone AS (
                    DELETE FROM @.personal_values WHERE position = _place AND part = _index RETURNING salted)
                UPDATE @.events SET size = greatest(size - coalesce((SELECT octet_length(salted) FROM gone), 0), 0)
                WHERE position = _place",
            )
    }

    /// A timer whose `due` is null has ended, and is deleted.
    fn timers(self) -> Self {
        self.parameters(&TEXTS, &["_t_key", "_t_source", "_t_name"])
            .parameters(&NUMBERS, &["_t_due", "_t_position"])
            .within(
                "FOR _index IN 1..cardinality(_t_key) LOOP IF _t_due[_index] IS NULL THEN …;",
                "DELETE FROM @.timers WHERE key = _t_key[_index] AND source = _t_source[_index] AND name = _t_name[_index]",
            )
            .within(
                "ELSE …; END IF; END LOOP;",
                "INSERT INTO @.timers
                 VALUES (_t_position[_index], _t_due[_index], _t_key[_index], _t_source[_index], _t_name[_index])
                 ON CONFLICT (key, source, name) DO UPDATE SET position = excluded.position, due = excluded.due",
            )
    }

    fn parameters(mut self, of: &Type, names: &[&'static str]) -> Self {
        self.parameters.extend(names.iter().map(|name| (*name, of.clone())));
        self
    }
}

/// Code that runs a boolean statement unless `array` is empty, and raises `violation` unless the result is true.
fn checked(array: &str, violation: &str) -> String {
    format!(
        "IF cardinality({array}) > 0 THEN … INTO _holds;
            IF _holds IS NOT TRUE THEN RAISE '{violation}' USING ERRCODE = '23000'; END IF;
         END IF;"
    )
}
