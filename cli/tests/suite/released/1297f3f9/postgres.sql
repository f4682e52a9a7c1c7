SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;
CREATE SCHEMA dacapo_main;
CREATE TYPE dacapo_main.after_tables AS ENUM (
);
CREATE TYPE dacapo_main.line AS (
	kind integer,
	numbers bigint[],
	texts text[],
	hash bytea
);
CREATE FUNCTION dacapo_main.halt(_seen bigint[], _known bigint[], _lost text) RETURNS SETOF dacapo_main.line
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET max_parallel_workers_per_gather TO '0'
    SET lock_timeout TO '1000'
    AS $$
-- revision 3
DECLARE _line "dacapo_main".line; _end int8; _commits int8; _index int4; _holds bool; _person text; _place int8;
BEGIN
_holds := set_config('client_min_messages', 'warning', true) IS NOT NULL;
    IF current_setting('synchronous_commit') NOT IN ('on', 'remote_apply') THEN SET LOCAL synchronous_commit = on; END IF;
UPDATE "dacapo_main".lead SET lost = _lost
         WHERE one = 1 AND lost IS NULL AND ARRAY[term, holder] = _seen[1:2]
            AND NOT (ARRAY[term, holder] = _known[1:2] AND commits >= _known[3])
         RETURNING 0, ARRAY[term, holder, writes, commits, position, shown_commits, shown_position, generation, copying::integer, pg_is_in_recovery()::integer], ARRAY[leader, lost], chain INTO _line; IF NOT FOUND THEN RETURN; END IF; RETURN NEXT _line;
END $$;
CREATE FUNCTION dacapo_main.look_up(_shown boolean, _ids text[], _keys text[], _services text[], _positions bigint[]) RETURNS SETOF dacapo_main.line
    LANGUAGE plpgsql STABLE
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET max_parallel_workers_per_gather TO '0'
    SET lock_timeout TO '1000'
    AS $_$
-- revision 3
DECLARE _line "dacapo_main".line; _end int8; _commits int8; _index int4; _holds bool; _person text; _place int8;
BEGIN
SELECT 0, ARRAY[term, holder, writes, commits, position, shown_commits, shown_position, generation, copying::integer, pg_is_in_recovery()::integer], ARRAY[leader, lost], chain FROM "dacapo_main".lead WHERE one = 1 INTO STRICT _line; RETURN NEXT _line;
_commits := _line.numbers[CASE WHEN _shown THEN 6 ELSE 4 END];
_end := _line.numbers[CASE WHEN _shown THEN 7 ELSE 5 END];
IF cardinality(_ids) > 0 THEN RETURN QUERY SELECT 2, ARRAY[e.position, e.version, e.time, e.checksum, 0],
         ARRAY[e.id, e.type, e.key, e.correlation, e.causation, e.source, e.data, e.attributes,
                CASE WHEN strpos(e.attributes, '$personal') > 0 THEN "dacapo_main".values_at(e.position) END], e.chain FROM "dacapo_main".events e WHERE e.id = ANY(_ids) AND e.position + 0 <= _end; END IF;
IF cardinality(_keys) > 0 THEN RETURN QUERY SELECT 3, ARRAY[h.version]::bigint[], ARRAY[h.key, h.id, h.by_type]::text[], NULL::bytea FROM "dacapo_main".heads h WHERE h.key = ANY(_keys) AND h.position <= _end ORDER BY h.key; END IF;
IF cardinality(_keys) > 0 AND _shown THEN RETURN QUERY SELECT 3, ARRAY[l.version]::bigint[], ARRAY[h.key, l.id, (SELECT jsonb_strip_nulls(jsonb_object_agg(t.name,
                    CASE WHEN t.version::bigint <= l.version THEN t.version::bigint ELSE (SELECT e.version FROM "dacapo_main".events e WHERE e.key = h.key AND e.position + 0 <= _end AND e.type || '' = t.name ORDER BY e.version DESC LIMIT 1) END))
                 FROM jsonb_each_text(h.by_type) t(name, version))]::text[], NULL::bytea FROM "dacapo_main".heads h, LATERAL (SELECT e.version, e.id FROM "dacapo_main".events e WHERE e.key = h.key AND e.position + 0 <= _end AND true ORDER BY e.version DESC LIMIT 1) l WHERE h.key = ANY(_keys) AND h.position > _end; END IF;
IF cardinality(_services) > 0 THEN RETURN QUERY SELECT 5, ARRAY[u.position, e.position, e.version, e.time]::bigint[], ARRAY[u.service, e.id, e.key]::text[], NULL::bytea FROM unnest(_services, _positions) u(service, position)
         CROSS JOIN LATERAL (SELECT c.produced FROM "dacapo_main".completions c
            WHERE c.position = u.position AND c.service = u.service AND c.commit_number <= _commits LIMIT 1) c
         LEFT JOIN LATERAL unnest(c.produced) WITH ORDINALITY p(position, place) ON true
         LEFT JOIN LATERAL (SELECT * FROM "dacapo_main".events e WHERE e.position = p.position LIMIT 1) e ON true ORDER BY p.place; END IF;
END $_$;
CREATE FUNCTION dacapo_main.query(_shown boolean, _backwards boolean, _after bigint, _id text, _key text, _correlation text, _causation text, _source text, _types text[], _from bigint, _until bigint, _limit bigint) RETURNS SETOF dacapo_main.line
    LANGUAGE plpgsql STABLE
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET max_parallel_workers_per_gather TO '0'
    SET lock_timeout TO '1000'
    AS $_$
-- revision 3
DECLARE _line "dacapo_main".line; _end int8; _commits int8; _index int4; _holds bool; _person text; _place int8;
BEGIN
SELECT 0, ARRAY[term, holder, writes, commits, position, shown_commits, shown_position, generation, copying::integer, pg_is_in_recovery()::integer], ARRAY[leader, lost], chain FROM "dacapo_main".lead WHERE one = 1 INTO STRICT _line; RETURN NEXT _line;
_commits := _line.numbers[CASE WHEN _shown THEN 6 ELSE 4 END];
_end := _line.numbers[CASE WHEN _shown THEN 7 ELSE 5 END];
IF NOT _backwards AND _id IS NOT NULL THEN RETURN QUERY SELECT 2, ARRAY[e.position, e.version, e.time, e.checksum, 0],
         ARRAY[e.id, e.type, e.key, e.correlation, e.causation, e.source, e.data, e.attributes,
                CASE WHEN strpos(e.attributes, '$personal') > 0 THEN "dacapo_main".values_at(e.position) END], e.chain FROM (
                SELECT e.*, sum(e.size) OVER (
                    ORDER BY e.position ASC ROWS BETWEEN UNBOUNDED PRECEDING AND 2 PRECEDING) AS bytes
                FROM (SELECT * FROM "dacapo_main".events e WHERE e.id = _id AND e.position + 0 <= _end AND e.position + 0 > _after AND (_key IS NULL OR e.key = _key) AND (cardinality(_types) = 0 OR e.type = ANY(_types))
             AND (_correlation IS NULL OR e.correlation = _correlation)
             AND (_causation IS NULL OR e.causation = _causation) AND (_source IS NULL OR e.source = _source)
             AND (_from IS NULL OR e.time >= _from) AND (_until IS NULL OR e.time < _until) LIMIT 1) e) e
             WHERE coalesce(e.bytes, 0) < 2097152 ORDER BY e.position ASC; RETURN; END IF;
IF NOT _backwards AND _key IS NOT NULL THEN RETURN QUERY SELECT 2, ARRAY[e.position, e.version, e.time, e.checksum, 0],
         ARRAY[e.id, e.type, e.key, e.correlation, e.causation, e.source, e.data, e.attributes,
                CASE WHEN strpos(e.attributes, '$personal') > 0 THEN "dacapo_main".values_at(e.position) END], e.chain FROM (
                SELECT e.*, sum(e.size) OVER (
                    ORDER BY e.position ASC ROWS BETWEEN UNBOUNDED PRECEDING AND 2 PRECEDING) AS bytes
                FROM (SELECT * FROM "dacapo_main".events e WHERE e.key = _key AND e.version > coalesce((SELECT c.version FROM "dacapo_main".events c WHERE c.position = _after AND c.key || '' = _key), 0) AND e.position + 0 <= _end AND e.position + 0 > _after AND (_key IS NULL OR e.key = _key) AND (cardinality(_types) = 0 OR e.type = ANY(_types))
             AND (_correlation IS NULL OR e.correlation = _correlation)
             AND (_causation IS NULL OR e.causation = _causation) AND (_source IS NULL OR e.source = _source)
             AND (_from IS NULL OR e.time >= _from) AND (_until IS NULL OR e.time < _until)
             ORDER BY e.version ASC LIMIT _limit) e) e
             WHERE coalesce(e.bytes, 0) < 2097152 ORDER BY e.position ASC; RETURN; END IF;
IF NOT _backwards AND coalesce(_correlation, _causation) IS NOT NULL THEN RETURN QUERY SELECT 2, ARRAY[e.position, e.version, e.time, e.checksum, 0],
         ARRAY[e.id, e.type, e.key, e.correlation, e.causation, e.source, e.data, e.attributes,
                CASE WHEN strpos(e.attributes, '$personal') > 0 THEN "dacapo_main".values_at(e.position) END], e.chain FROM (
                SELECT e.*, sum(e.size) OVER (
                    ORDER BY e.position ASC ROWS BETWEEN UNBOUNDED PRECEDING AND 2 PRECEDING) AS bytes
                FROM (SELECT * FROM "dacapo_main".events e
             WHERE (e.correlation, e.position) > (coalesce(_correlation, (SELECT c.correlation FROM "dacapo_main".events c WHERE c.id = _causation)), _after) AND e.correlation <= coalesce(_correlation, (SELECT c.correlation FROM "dacapo_main".events c WHERE c.id = _causation))
                AND e.position + 0 <= _end AND e.position + 0 > _after AND (_key IS NULL OR e.key = _key) AND (cardinality(_types) = 0 OR e.type = ANY(_types))
             AND (_correlation IS NULL OR e.correlation = _correlation)
             AND (_causation IS NULL OR e.causation = _causation) AND (_source IS NULL OR e.source = _source)
             AND (_from IS NULL OR e.time >= _from) AND (_until IS NULL OR e.time < _until)
             ORDER BY e.correlation ASC, e.position ASC LIMIT _limit) e) e
             WHERE coalesce(e.bytes, 0) < 2097152 ORDER BY e.position ASC; RETURN; END IF;
IF NOT _backwards AND cardinality(_types) > 0 THEN RETURN QUERY SELECT 2, ARRAY[e.position, e.version, e.time, e.checksum, 0],
         ARRAY[e.id, e.type, e.key, e.correlation, e.causation, e.source, e.data, e.attributes,
                CASE WHEN strpos(e.attributes, '$personal') > 0 THEN "dacapo_main".values_at(e.position) END], e.chain FROM (
                SELECT e.*, sum(e.size) OVER (
                    ORDER BY e.position ASC ROWS BETWEEN UNBOUNDED PRECEDING AND 2 PRECEDING) AS bytes
                FROM (SELECT e.* FROM (
                SELECT o.position FROM unnest(_types) WITH ORDINALITY t(name, place), LATERAL (SELECT * FROM "dacapo_main".events e
             WHERE (e.type, e.position) > (t.name, _after) AND e.type <= t.name
                AND e.position + 0 <= _end AND e.position + 0 > _after AND (_key IS NULL OR e.key = _key) AND (cardinality(_types) = 0 OR e.type = ANY(_types))
             AND (_correlation IS NULL OR e.correlation = _correlation)
             AND (_causation IS NULL OR e.causation = _causation) AND (_source IS NULL OR e.source = _source)
             AND (_from IS NULL OR e.time >= _from) AND (_until IS NULL OR e.time < _until)
             ORDER BY e.type ASC, e.position ASC LIMIT _limit) o
                ORDER BY o.position ASC LIMIT _limit) chosen, LATERAL (SELECT * FROM "dacapo_main".events e WHERE e.position = chosen.position LIMIT 1) e) e) e
             WHERE coalesce(e.bytes, 0) < 2097152 ORDER BY e.position ASC; RETURN; END IF;
IF NOT _backwards AND true THEN RETURN QUERY SELECT 2, ARRAY[e.position, e.version, e.time, e.checksum, 0],
         ARRAY[e.id, e.type, e.key, e.correlation, e.causation, e.source, e.data, e.attributes,
                CASE WHEN strpos(e.attributes, '$personal') > 0 THEN "dacapo_main".values_at(e.position) END], e.chain FROM (
                SELECT e.*, sum(e.size) OVER (
                    ORDER BY e.position ASC ROWS BETWEEN UNBOUNDED PRECEDING AND 2 PRECEDING) AS bytes
                FROM (SELECT * FROM "dacapo_main".events e WHERE e.position > _after AND e.position <= _end AND e.position + 0 > _after AND (_key IS NULL OR e.key = _key) AND (cardinality(_types) = 0 OR e.type = ANY(_types))
             AND (_correlation IS NULL OR e.correlation = _correlation)
             AND (_causation IS NULL OR e.causation = _causation) AND (_source IS NULL OR e.source = _source)
             AND (_from IS NULL OR e.time >= _from) AND (_until IS NULL OR e.time < _until)
             ORDER BY e.position ASC LIMIT _limit) e) e
             WHERE coalesce(e.bytes, 0) < 2097152 ORDER BY e.position ASC; RETURN; END IF;
IF _backwards AND _id IS NOT NULL THEN RETURN QUERY SELECT 2, ARRAY[e.position, e.version, e.time, e.checksum, 0],
         ARRAY[e.id, e.type, e.key, e.correlation, e.causation, e.source, e.data, e.attributes,
                CASE WHEN strpos(e.attributes, '$personal') > 0 THEN "dacapo_main".values_at(e.position) END], e.chain FROM (
                SELECT e.*, sum(e.size) OVER (
                    ORDER BY e.position DESC ROWS BETWEEN UNBOUNDED PRECEDING AND 2 PRECEDING) AS bytes
                FROM (SELECT * FROM "dacapo_main".events e WHERE e.id = _id AND e.position + 0 <= _end AND e.position + 0 < _after AND (_key IS NULL OR e.key = _key) AND (cardinality(_types) = 0 OR e.type = ANY(_types))
             AND (_correlation IS NULL OR e.correlation = _correlation)
             AND (_causation IS NULL OR e.causation = _causation) AND (_source IS NULL OR e.source = _source)
             AND (_from IS NULL OR e.time >= _from) AND (_until IS NULL OR e.time < _until) LIMIT 1) e) e
             WHERE coalesce(e.bytes, 0) < 2097152 ORDER BY e.position DESC; RETURN; END IF;
IF _backwards AND _key IS NOT NULL THEN RETURN QUERY SELECT 2, ARRAY[e.position, e.version, e.time, e.checksum, 0],
         ARRAY[e.id, e.type, e.key, e.correlation, e.causation, e.source, e.data, e.attributes,
                CASE WHEN strpos(e.attributes, '$personal') > 0 THEN "dacapo_main".values_at(e.position) END], e.chain FROM (
                SELECT e.*, sum(e.size) OVER (
                    ORDER BY e.position DESC ROWS BETWEEN UNBOUNDED PRECEDING AND 2 PRECEDING) AS bytes
                FROM (SELECT * FROM "dacapo_main".events e WHERE e.key = _key AND e.version < coalesce((SELECT c.version FROM "dacapo_main".events c WHERE c.position = _after AND c.key || '' = _key), 9223372036854775807) AND e.position + 0 <= _end AND e.position + 0 < _after AND (_key IS NULL OR e.key = _key) AND (cardinality(_types) = 0 OR e.type = ANY(_types))
             AND (_correlation IS NULL OR e.correlation = _correlation)
             AND (_causation IS NULL OR e.causation = _causation) AND (_source IS NULL OR e.source = _source)
             AND (_from IS NULL OR e.time >= _from) AND (_until IS NULL OR e.time < _until)
             ORDER BY e.version DESC LIMIT _limit) e) e
             WHERE coalesce(e.bytes, 0) < 2097152 ORDER BY e.position DESC; RETURN; END IF;
IF _backwards AND coalesce(_correlation, _causation) IS NOT NULL THEN RETURN QUERY SELECT 2, ARRAY[e.position, e.version, e.time, e.checksum, 0],
         ARRAY[e.id, e.type, e.key, e.correlation, e.causation, e.source, e.data, e.attributes,
                CASE WHEN strpos(e.attributes, '$personal') > 0 THEN "dacapo_main".values_at(e.position) END], e.chain FROM (
                SELECT e.*, sum(e.size) OVER (
                    ORDER BY e.position DESC ROWS BETWEEN UNBOUNDED PRECEDING AND 2 PRECEDING) AS bytes
                FROM (SELECT * FROM "dacapo_main".events e
             WHERE (e.correlation, e.position) < (coalesce(_correlation, (SELECT c.correlation FROM "dacapo_main".events c WHERE c.id = _causation)), _after) AND e.correlation >= coalesce(_correlation, (SELECT c.correlation FROM "dacapo_main".events c WHERE c.id = _causation))
                AND e.position + 0 <= _end AND e.position + 0 < _after AND (_key IS NULL OR e.key = _key) AND (cardinality(_types) = 0 OR e.type = ANY(_types))
             AND (_correlation IS NULL OR e.correlation = _correlation)
             AND (_causation IS NULL OR e.causation = _causation) AND (_source IS NULL OR e.source = _source)
             AND (_from IS NULL OR e.time >= _from) AND (_until IS NULL OR e.time < _until)
             ORDER BY e.correlation DESC, e.position DESC LIMIT _limit) e) e
             WHERE coalesce(e.bytes, 0) < 2097152 ORDER BY e.position DESC; RETURN; END IF;
IF _backwards AND cardinality(_types) > 0 THEN RETURN QUERY SELECT 2, ARRAY[e.position, e.version, e.time, e.checksum, 0],
         ARRAY[e.id, e.type, e.key, e.correlation, e.causation, e.source, e.data, e.attributes,
                CASE WHEN strpos(e.attributes, '$personal') > 0 THEN "dacapo_main".values_at(e.position) END], e.chain FROM (
                SELECT e.*, sum(e.size) OVER (
                    ORDER BY e.position DESC ROWS BETWEEN UNBOUNDED PRECEDING AND 2 PRECEDING) AS bytes
                FROM (SELECT e.* FROM (
                SELECT o.position FROM unnest(_types) WITH ORDINALITY t(name, place), LATERAL (SELECT * FROM "dacapo_main".events e
             WHERE (e.type, e.position) < (t.name, _after) AND e.type >= t.name
                AND e.position + 0 <= _end AND e.position + 0 < _after AND (_key IS NULL OR e.key = _key) AND (cardinality(_types) = 0 OR e.type = ANY(_types))
             AND (_correlation IS NULL OR e.correlation = _correlation)
             AND (_causation IS NULL OR e.causation = _causation) AND (_source IS NULL OR e.source = _source)
             AND (_from IS NULL OR e.time >= _from) AND (_until IS NULL OR e.time < _until)
             ORDER BY e.type DESC, e.position DESC LIMIT _limit) o
                ORDER BY o.position DESC LIMIT _limit) chosen, LATERAL (SELECT * FROM "dacapo_main".events e WHERE e.position = chosen.position LIMIT 1) e) e) e
             WHERE coalesce(e.bytes, 0) < 2097152 ORDER BY e.position DESC; RETURN; END IF;
IF _backwards AND true THEN RETURN QUERY SELECT 2, ARRAY[e.position, e.version, e.time, e.checksum, 0],
         ARRAY[e.id, e.type, e.key, e.correlation, e.causation, e.source, e.data, e.attributes,
                CASE WHEN strpos(e.attributes, '$personal') > 0 THEN "dacapo_main".values_at(e.position) END], e.chain FROM (
                SELECT e.*, sum(e.size) OVER (
                    ORDER BY e.position DESC ROWS BETWEEN UNBOUNDED PRECEDING AND 2 PRECEDING) AS bytes
                FROM (SELECT * FROM "dacapo_main".events e WHERE e.position < _after AND e.position <= _end AND e.position + 0 < _after AND (_key IS NULL OR e.key = _key) AND (cardinality(_types) = 0 OR e.type = ANY(_types))
             AND (_correlation IS NULL OR e.correlation = _correlation)
             AND (_causation IS NULL OR e.causation = _causation) AND (_source IS NULL OR e.source = _source)
             AND (_from IS NULL OR e.time >= _from) AND (_until IS NULL OR e.time < _until)
             ORDER BY e.position DESC LIMIT _limit) e) e
             WHERE coalesce(e.bytes, 0) < 2097152 ORDER BY e.position DESC; RETURN; END IF;
END $_$;
CREATE FUNCTION dacapo_main.read_completions(_shown boolean, _positions bigint[], _through bigint) RETURNS SETOF dacapo_main.line
    LANGUAGE plpgsql STABLE
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET max_parallel_workers_per_gather TO '0'
    SET lock_timeout TO '1000'
    AS $$
-- revision 3
DECLARE _line "dacapo_main".line; _end int8; _commits int8; _index int4; _holds bool; _person text; _place int8;
BEGIN
SELECT 0, ARRAY[term, holder, writes, commits, position, shown_commits, shown_position, generation, copying::integer, pg_is_in_recovery()::integer], ARRAY[leader, lost], chain FROM "dacapo_main".lead WHERE one = 1 INTO STRICT _line; RETURN NEXT _line;
_commits := _line.numbers[CASE WHEN _shown THEN 6 ELSE 4 END];
_end := _line.numbers[CASE WHEN _shown THEN 7 ELSE 5 END];
IF true THEN RETURN QUERY SELECT 6, ARRAY[c.position, e.version, c.skipped::integer, c.epoch, c.attempt, c.time] || c.produced,
            ARRAY[c.service, e.key, c.instance], NULL::bytea
         FROM "dacapo_main".completions c, LATERAL (SELECT * FROM "dacapo_main".events e WHERE e.position = c.position LIMIT 1) e WHERE c.position = ANY(_positions) AND c.commit_number <= least(_commits, _through)
         ORDER BY c.service, c.position; END IF;
END $$;
CREATE FUNCTION dacapo_main.read_key(_shown boolean, _key text, _after bigint, _types text[], _limit bigint) RETURNS SETOF dacapo_main.line
    LANGUAGE plpgsql STABLE
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET max_parallel_workers_per_gather TO '0'
    SET lock_timeout TO '1000'
    AS $_$
-- revision 3
DECLARE _line "dacapo_main".line; _end int8; _commits int8; _index int4; _holds bool; _person text; _place int8;
BEGIN
SELECT 0, ARRAY[term, holder, writes, commits, position, shown_commits, shown_position, generation, copying::integer, pg_is_in_recovery()::integer], ARRAY[leader, lost], chain FROM "dacapo_main".lead WHERE one = 1 INTO STRICT _line; RETURN NEXT _line;
_commits := _line.numbers[CASE WHEN _shown THEN 6 ELSE 4 END];
_end := _line.numbers[CASE WHEN _shown THEN 7 ELSE 5 END];
IF true THEN RETURN QUERY SELECT 4, ARRAY[e.version]::bigint[], ARRAY[e.key]::text[], NULL::bytea FROM "dacapo_main".events e WHERE e.key = _key AND e.position + 0 <= _end AND true ORDER BY e.version DESC LIMIT 1; END IF;
IF true THEN RETURN QUERY SELECT 2, ARRAY[e.position, e.version, e.time, e.checksum, 0],
         ARRAY[e.id, e.type, e.key, e.correlation, e.causation, e.source, e.data, e.attributes,
                CASE WHEN strpos(e.attributes, '$personal') > 0 THEN "dacapo_main".values_at(e.position) END], e.chain FROM (
                SELECT e.*, sum(e.size) OVER (
                    ORDER BY e.position ASC ROWS BETWEEN UNBOUNDED PRECEDING AND 2 PRECEDING) AS bytes
                FROM (SELECT * FROM "dacapo_main".events e WHERE e.key = _key AND e.version > _after AND e.position + 0 <= _end AND (cardinality(_types) = 0 OR e.type = ANY(_types))
             ORDER BY e.version ASC LIMIT _limit) e) e
             WHERE coalesce(e.bytes, 0) < 2097152 ORDER BY e.position ASC; END IF;
END $_$;
CREATE FUNCTION dacapo_main.read_keys(_shown boolean, _after text, _limit bigint) RETURNS SETOF dacapo_main.line
    LANGUAGE plpgsql STABLE
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET max_parallel_workers_per_gather TO '0'
    SET lock_timeout TO '1000'
    AS $$
-- revision 3
DECLARE _line "dacapo_main".line; _end int8; _commits int8; _index int4; _holds bool; _person text; _place int8;
BEGIN
SELECT 0, ARRAY[term, holder, writes, commits, position, shown_commits, shown_position, generation, copying::integer, pg_is_in_recovery()::integer], ARRAY[leader, lost], chain FROM "dacapo_main".lead WHERE one = 1 INTO STRICT _line; RETURN NEXT _line;
_commits := _line.numbers[CASE WHEN _shown THEN 6 ELSE 4 END];
_end := _line.numbers[CASE WHEN _shown THEN 7 ELSE 5 END];
IF true THEN RETURN QUERY SELECT 4, ARRAY[CASE WHEN h.position <= _end THEN h.version ELSE (SELECT e.version FROM "dacapo_main".events e WHERE e.key = h.key AND e.position + 0 <= _end AND true ORDER BY e.version DESC LIMIT 1) END]::bigint[], ARRAY[h.key]::text[], NULL::bytea FROM "dacapo_main".heads h WHERE h.key > _after AND CASE WHEN h.position <= _end THEN h.version ELSE (SELECT e.version FROM "dacapo_main".events e WHERE e.key = h.key AND e.position + 0 <= _end AND true ORDER BY e.version DESC LIMIT 1) END IS NOT NULL ORDER BY h.key LIMIT _limit; END IF;
END $$;
CREATE FUNCTION dacapo_main.read_lead(_shown boolean) RETURNS SETOF dacapo_main.line
    LANGUAGE plpgsql STABLE
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET max_parallel_workers_per_gather TO '0'
    SET lock_timeout TO '1000'
    AS $$
-- revision 3
DECLARE _line "dacapo_main".line; _end int8; _commits int8; _index int4; _holds bool; _person text; _place int8;
BEGIN
SELECT 0, ARRAY[term, holder, writes, commits, position, shown_commits, shown_position, generation, copying::integer, pg_is_in_recovery()::integer], ARRAY[leader, lost], chain FROM "dacapo_main".lead WHERE one = 1 INTO STRICT _line; RETURN NEXT _line;
_commits := _line.numbers[CASE WHEN _shown THEN 6 ELSE 4 END];
_end := _line.numbers[CASE WHEN _shown THEN 7 ELSE 5 END];
END $$;
CREATE FUNCTION dacapo_main.read_log(_shown boolean, _after bigint, _types text[], _limit bigint) RETURNS SETOF dacapo_main.line
    LANGUAGE plpgsql STABLE
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET max_parallel_workers_per_gather TO '0'
    SET lock_timeout TO '1000'
    AS $_$
-- revision 3
DECLARE _line "dacapo_main".line; _end int8; _commits int8; _index int4; _holds bool; _person text; _place int8;
BEGIN
SELECT 0, ARRAY[term, holder, writes, commits, position, shown_commits, shown_position, generation, copying::integer, pg_is_in_recovery()::integer], ARRAY[leader, lost], chain FROM "dacapo_main".lead WHERE one = 1 INTO STRICT _line; RETURN NEXT _line;
_commits := _line.numbers[CASE WHEN _shown THEN 6 ELSE 4 END];
_end := _line.numbers[CASE WHEN _shown THEN 7 ELSE 5 END];
IF cardinality(_types) = 0 THEN RETURN QUERY SELECT 2, ARRAY[e.position, e.version, e.time, e.checksum, 0],
         ARRAY[e.id, e.type, e.key, e.correlation, e.causation, e.source, e.data, e.attributes,
                CASE WHEN strpos(e.attributes, '$personal') > 0 THEN "dacapo_main".values_at(e.position) END], e.chain FROM (
                SELECT e.*, sum(e.size) OVER (
                    ORDER BY e.position ASC ROWS BETWEEN UNBOUNDED PRECEDING AND 2 PRECEDING) AS bytes
                FROM (SELECT * FROM "dacapo_main".events e WHERE e.position > _after AND e.position <= _end AND true
             ORDER BY e.position ASC LIMIT _limit) e) e
             WHERE coalesce(e.bytes, 0) < 2097152 ORDER BY e.position ASC; END IF;
IF cardinality(_types) > 0 THEN RETURN QUERY SELECT 2, ARRAY[e.position, e.version, e.time, e.checksum, 0],
         ARRAY[e.id, e.type, e.key, e.correlation, e.causation, e.source, e.data, e.attributes,
                CASE WHEN strpos(e.attributes, '$personal') > 0 THEN "dacapo_main".values_at(e.position) END], e.chain FROM (
                SELECT e.*, sum(e.size) OVER (
                    ORDER BY e.position ASC ROWS BETWEEN UNBOUNDED PRECEDING AND 2 PRECEDING) AS bytes
                FROM (SELECT e.* FROM (
                SELECT o.position FROM unnest(_types) WITH ORDINALITY t(name, place), LATERAL (SELECT * FROM "dacapo_main".events e
             WHERE (e.type, e.position) > (t.name, _after) AND e.type <= t.name
                AND e.position + 0 <= _end AND true
             ORDER BY e.type ASC, e.position ASC LIMIT _limit) o
                ORDER BY o.position ASC LIMIT _limit) chosen, LATERAL (SELECT * FROM "dacapo_main".events e WHERE e.position = chosen.position LIMIT 1) e) e) e
             WHERE coalesce(e.bytes, 0) < 2097152 ORDER BY e.position ASC; END IF;
END $_$;
CREATE FUNCTION dacapo_main.read_standing(_shown boolean, _totals boolean) RETURNS SETOF dacapo_main.line
    LANGUAGE plpgsql STABLE
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET max_parallel_workers_per_gather TO '0'
    SET lock_timeout TO '1000'
    AS $_$
-- revision 3
DECLARE _line "dacapo_main".line; _end int8; _commits int8; _index int4; _holds bool; _person text; _place int8;
BEGIN
SELECT 0, ARRAY[term, holder, writes, commits, position, shown_commits, shown_position, generation, copying::integer, pg_is_in_recovery()::integer], ARRAY[leader, lost], chain FROM "dacapo_main".lead WHERE one = 1 INTO STRICT _line; RETURN NEXT _line;
_commits := _line.numbers[CASE WHEN _shown THEN 6 ELSE 4 END];
_end := _line.numbers[CASE WHEN _shown THEN 7 ELSE 5 END];
IF true THEN RETURN QUERY SELECT 7, ARRAY[CASE WHEN _shown THEN least(frontier, _end) ELSE frontier END]::bigint[], ARRAY[name, types]::text[], NULL::bytea FROM "dacapo_main".services WHERE name > '' ORDER BY name; END IF;
IF true THEN RETURN QUERY SELECT 8, ARRAY[next_version, failures]::bigint[], ARRAY[service, key, parked]::text[], NULL::bytea FROM "dacapo_main".lanes WHERE service > '' ORDER BY service, key; END IF;
IF NOT _totals THEN RETURN QUERY SELECT 3, ARRAY[h.version]::bigint[], ARRAY[h.key, h.id, h.by_type]::text[], NULL::bytea FROM "dacapo_main".heads h WHERE h.key = ANY(ARRAY(SELECT '$service/' || name FROM "dacapo_main".services WHERE name > '') || '$personal'::text) AND h.position <= _end ORDER BY h.key; END IF;
IF _totals THEN RETURN QUERY SELECT 9, ARRAY[l.keys - hidden.keys, l.correlations - hidden.correlations]::bigint[], ARRAY[]::text[], NULL::bytea FROM "dacapo_main".lead l, (
            SELECT count(*) FILTER (WHERE e.version = 1), count(*) FILTER (WHERE e.position = (SELECT f.position FROM "dacapo_main".events f WHERE f.correlation BETWEEN e.correlation AND e.correlation
          ORDER BY f.correlation, f.position LIMIT 1))
            FROM "dacapo_main".events e WHERE e.position > _end) hidden(keys, correlations)
         WHERE one = 1; END IF;
IF _totals THEN RETURN QUERY WITH RECURSIVE firsts AS ((SELECT e.type, e.position FROM "dacapo_main".events e WHERE e.type > '' ORDER BY e.type, e.position LIMIT 1) UNION ALL SELECT n.* FROM firsts, LATERAL (SELECT e.type, e.position FROM "dacapo_main".events e WHERE e.type > firsts.type ORDER BY e.type, e.position LIMIT 1) n)
         SELECT 10, ARRAY[]::bigint[], ARRAY[type]::text[], NULL::bytea FROM firsts WHERE position <= _end ORDER BY type; END IF;
END $_$;
CREATE FUNCTION dacapo_main.read_term(_shown boolean, _term bigint) RETURNS SETOF dacapo_main.line
    LANGUAGE plpgsql STABLE
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET max_parallel_workers_per_gather TO '0'
    SET lock_timeout TO '1000'
    AS $$
-- revision 3
DECLARE _line "dacapo_main".line; _end int8; _commits int8; _index int4; _holds bool; _person text; _place int8;
BEGIN
SELECT 0, ARRAY[term, holder, writes, commits, position, shown_commits, shown_position, generation, copying::integer, pg_is_in_recovery()::integer], ARRAY[leader, lost], chain FROM "dacapo_main".lead WHERE one = 1 INTO STRICT _line; RETURN NEXT _line;
_commits := _line.numbers[CASE WHEN _shown THEN 6 ELSE 4 END];
_end := _line.numbers[CASE WHEN _shown THEN 7 ELSE 5 END];
IF true THEN RETURN QUERY SELECT 1, numbers, texts, NULL::bytea FROM "dacapo_main".terms WHERE term = _term; END IF;
END $$;
CREATE FUNCTION dacapo_main.read_undone(_shown boolean, _service text, _key text, _after bigint, _through bigint, _types text[], _since bigint[], _every bigint, _limit bigint) RETURNS SETOF dacapo_main.line
    LANGUAGE plpgsql STABLE
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET max_parallel_workers_per_gather TO '0'
    SET lock_timeout TO '1000'
    AS $_$
-- revision 3
DECLARE _line "dacapo_main".line; _end int8; _commits int8; _index int4; _holds bool; _person text; _place int8;
BEGIN
SELECT 0, ARRAY[term, holder, writes, commits, position, shown_commits, shown_position, generation, copying::integer, pg_is_in_recovery()::integer], ARRAY[leader, lost], chain FROM "dacapo_main".lead WHERE one = 1 INTO STRICT _line; RETURN NEXT _line;
_commits := _line.numbers[CASE WHEN _shown THEN 6 ELSE 4 END];
_end := _line.numbers[CASE WHEN _shown THEN 7 ELSE 5 END];
IF _key IS NOT NULL THEN RETURN QUERY SELECT 2, ARRAY[e.position, e.version, e.time, e.checksum, coalesce((SELECT p.version FROM "dacapo_main".events p WHERE p.key = e.key AND p.version < e.version AND coalesce(_since[array_position(_types, p.type)], CASE WHEN p.type NOT LIKE '$%' THEN _every END) IS NOT NULL
            ORDER BY p.version DESC LIMIT 1), 0)],
         ARRAY[e.id, e.type, e.key, e.correlation, e.causation, e.source, e.data, e.attributes,
                CASE WHEN strpos(e.attributes, '$personal') > 0 THEN "dacapo_main".values_at(e.position) END], e.chain FROM (
                SELECT e.*, sum(e.size) OVER (
                    ORDER BY e.position ASC ROWS BETWEEN UNBOUNDED PRECEDING AND 2 PRECEDING) AS bytes
                FROM (SELECT * FROM "dacapo_main".events e WHERE e.key = _key AND e.version > _after AND e.position + 0 <= _end AND e.position + 0 > coalesce(_since[array_position(_types, e.type)], CASE WHEN e.type NOT LIKE '$%' THEN _every END) AND e.position + 0 <= _through AND (SELECT true FROM "dacapo_main".completions c
        WHERE c.position = e.position AND c.service = _service AND c.commit_number <= _commits) IS NULL
             ORDER BY e.version ASC LIMIT _limit) e) e
             WHERE coalesce(e.bytes, 0) < 2097152 ORDER BY e.position ASC; END IF;
IF _key IS NULL AND _every IS NULL THEN RETURN QUERY SELECT 2, ARRAY[e.position, e.version, e.time, e.checksum, coalesce((SELECT p.version FROM "dacapo_main".events p WHERE p.key = e.key AND p.version < e.version AND coalesce(_since[array_position(_types, p.type)], CASE WHEN p.type NOT LIKE '$%' THEN _every END) IS NOT NULL
            ORDER BY p.version DESC LIMIT 1), 0)],
         ARRAY[e.id, e.type, e.key, e.correlation, e.causation, e.source, e.data, e.attributes,
                CASE WHEN strpos(e.attributes, '$personal') > 0 THEN "dacapo_main".values_at(e.position) END], e.chain FROM (
                SELECT e.*, sum(e.size) OVER (
                    ORDER BY e.position ASC ROWS BETWEEN UNBOUNDED PRECEDING AND 2 PRECEDING) AS bytes
                FROM (SELECT e.* FROM (
                SELECT o.position FROM unnest(_types) WITH ORDINALITY t(name, place), LATERAL (SELECT * FROM "dacapo_main".events e
             WHERE (e.type, e.position) > (t.name, greatest(_after, _since[t.place])) AND e.type <= t.name
                AND e.position + 0 <= _end AND (SELECT true FROM "dacapo_main".completions c
        WHERE c.position = e.position AND c.service = _service AND c.commit_number <= _commits) IS NULL
             ORDER BY e.type ASC, e.position ASC LIMIT _limit) o
                ORDER BY o.position ASC LIMIT _limit) chosen, LATERAL (SELECT * FROM "dacapo_main".events e WHERE e.position = chosen.position LIMIT 1) e) e) e
             WHERE coalesce(e.bytes, 0) < 2097152 ORDER BY e.position ASC; END IF;
IF _key IS NULL AND _every IS NOT NULL THEN RETURN QUERY SELECT 2, ARRAY[e.position, e.version, e.time, e.checksum, coalesce((SELECT p.version FROM "dacapo_main".events p WHERE p.key = e.key AND p.version < e.version AND coalesce(_since[array_position(_types, p.type)], CASE WHEN p.type NOT LIKE '$%' THEN _every END) IS NOT NULL
            ORDER BY p.version DESC LIMIT 1), 0)],
         ARRAY[e.id, e.type, e.key, e.correlation, e.causation, e.source, e.data, e.attributes,
                CASE WHEN strpos(e.attributes, '$personal') > 0 THEN "dacapo_main".values_at(e.position) END], e.chain FROM (
                SELECT e.*, sum(e.size) OVER (
                    ORDER BY e.position ASC ROWS BETWEEN UNBOUNDED PRECEDING AND 2 PRECEDING) AS bytes
                FROM (SELECT * FROM "dacapo_main".events e WHERE e.position > _after AND e.position <= _end AND e.position + 0 > coalesce(_since[array_position(_types, e.type)], CASE WHEN e.type NOT LIKE '$%' THEN _every END) AND e.position + 0 <= _through AND (SELECT true FROM "dacapo_main".completions c
        WHERE c.position = e.position AND c.service = _service AND c.commit_number <= _commits) IS NULL
             ORDER BY e.position ASC LIMIT _limit) e) e
             WHERE coalesce(e.bytes, 0) < 2097152 ORDER BY e.position ASC; END IF;
END $_$;
CREATE FUNCTION dacapo_main.values_at(_position bigint) RETURNS text
    LANGUAGE plpgsql STABLE
    AS $$ BEGIN
        RETURN (SELECT json_object_agg(v.part, v.salted)::text FROM "dacapo_main".personal_values v WHERE v.position = _position);
    END $$;
CREATE FUNCTION dacapo_main.write(_seen bigint[], _seen_texts text[], _next bigint[], _next_texts text[], _new_keys bigint, _correlations text[], _e_position bigint[], _e_version bigint[], _e_time bigint[], _e_checksum bigint[], _e_size bigint[], _e_id text[], _e_type text[], _e_key text[], _e_correlation text[], _e_causation text[], _e_source text[], _e_data text[], _e_attributes text[], _e_chain bytea[], _h_added bigint[], _h_version bigint[], _h_position bigint[], _h_key text[], _h_id text[], _h_by_type text[], _c_position bigint[], _c_version bigint[], _c_epoch bigint[], _c_attempt bigint[], _c_time bigint[], _c_skipped boolean[], _c_key text[], _c_service text[], _c_instance text[], _c_produced text[], _s_name text[], _s_types text[], _f_name text[], _s_frontier bigint[], _f_frontier bigint[], _l_service text[], _l_key text[], _l_parked text[], _l_next bigint[], _l_failures bigint[], _personal text) RETURNS SETOF dacapo_main.line
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET max_parallel_workers_per_gather TO '0'
    SET lock_timeout TO '1000'
    AS $_$
-- revision 3
DECLARE _line "dacapo_main".line; _end int8; _commits int8; _index int4; _holds bool; _person text; _place int8;
BEGIN
_holds := set_config('client_min_messages', 'warning', true) IS NOT NULL;
    IF current_setting('synchronous_commit') NOT IN ('on', 'remote_apply') THEN SET LOCAL synchronous_commit = on; END IF;
IF _personal IS NOT NULL THEN LOCK TABLE "dacapo_main".personal_values, "dacapo_main".personal_about IN ROW EXCLUSIVE MODE NOWAIT; END IF;
UPDATE "dacapo_main".lead SET (term, holder, writes, commits, position, shown_commits, shown_position, generation) = (_next[1], _next[2], _next[3], _next[4], _next[5], _next[6], _next[7], _next[8]),
            (leader, lost) = (_next_texts[1], _next_texts[2]),
            chain = coalesce(_e_chain[cardinality(_e_chain)], chain),
            keys = keys + _new_keys,
            correlations = correlations + (SELECT count(*) FROM unnest(_correlations) c(name) WHERE (SELECT f.position FROM "dacapo_main".events f WHERE f.correlation BETWEEN c.name AND c.name
          ORDER BY f.correlation, f.position LIMIT 1) IS NULL)
         WHERE one = 1 AND ARRAY[term, holder, writes, commits, position, shown_commits, shown_position, generation] = _seen[1:2] || writes || _seen[4:8] AND ARRAY[leader, lost] = _seen_texts
            AND (writes = _seen[3] OR (_seen[1:2] = _next[1:2] AND writes > _seen[3] AND writes < _next[3]))
         RETURNING 0, ARRAY[term, holder, writes, commits, position, shown_commits, shown_position, generation, copying::integer, pg_is_in_recovery()::integer], ARRAY[leader, lost], chain INTO _line; IF NOT FOUND THEN RETURN; END IF; RETURN NEXT _line;
IF _seen[1:2] <> _next[1:2] THEN INSERT INTO "dacapo_main".terms VALUES (_seen[1], _seen, _seen_texts)
             ON CONFLICT (term) DO UPDATE SET numbers = excluded.numbers, texts = excluded.texts; END IF;
IF cardinality(_e_id) > 0 THEN INSERT INTO "dacapo_main".events SELECT unnest(_e_position), unnest(_e_version), unnest(_e_time),
                    unnest(_e_checksum), unnest(_e_size), unnest(_e_id), unnest(_e_type), unnest(_e_key),
                    unnest(_e_correlation), unnest(_e_causation), unnest(_e_source), unnest(_e_data),
                    unnest(_e_attributes), unnest(_e_chain); END IF;
IF cardinality(_h_key) > 0 THEN WITH advanced AS (
                    INSERT INTO "dacapo_main".heads AS h SELECT unnest(_h_added), unnest(_h_position), unnest(_h_key),
                        unnest(_h_id), unnest(_h_by_type::jsonb[])
                    ON CONFLICT (key) DO UPDATE SET version = h.version + excluded.version,
                        position = excluded.position, id = excluded.id, by_type = h.by_type || excluded.by_type
                    RETURNING key, version)
                 SELECT array_agg(version ORDER BY key) = _h_version FROM advanced INTO _holds;
            IF _holds IS NOT TRUE THEN RAISE 'an event does not have the next version of its key' USING ERRCODE = '23000'; END IF;
         END IF;
IF cardinality(_c_key) > 0 THEN WITH ended AS (
                    INSERT INTO "dacapo_main".completions SELECT unnest(_c_position), _next[4], unnest(_c_epoch),
                        unnest(_c_attempt), unnest(_c_time), unnest(_c_skipped), unnest(_c_service),
                        unnest(_c_instance), unnest(_c_produced)::bigint[])
                 SELECT bool_and(
                    (SELECT e.key = c.key AND e.version = c.version FROM "dacapo_main".events e WHERE e.position = c.position) IS TRUE)
                 FROM (SELECT unnest(_c_position), unnest(_c_key), unnest(_c_version)) c(position, key, version) INTO _holds;
            IF _holds IS NOT TRUE THEN RAISE 'a completion names an event that does not stand at its position' USING ERRCODE = '23000'; END IF;
         END IF;
FOR _index IN 1..cardinality(_s_name) LOOP INSERT INTO "dacapo_main".services VALUES (_s_name[_index], _s_types[_index], _s_frontier[_index])
                 ON CONFLICT (name) DO UPDATE SET types = excluded.types, frontier = excluded.frontier; END LOOP;
FOR _index IN 1..cardinality(_f_name) LOOP UPDATE "dacapo_main".services SET frontier = _f_frontier[_index]
                 WHERE name = _f_name[_index] AND frontier <= _f_frontier[_index];
                    IF NOT FOUND THEN
                        RAISE 'the frontier of % cannot move to %: it is further, or not registered',
                            _f_name[_index], _f_frontier[_index] USING ERRCODE = '23000';
                    END IF;
                 END LOOP;
FOR _index IN 1..cardinality(_l_key) LOOP IF _l_next[_index] IS NULL THEN DELETE FROM "dacapo_main".lanes WHERE service = _l_service[_index] AND key = _l_key[_index];
ELSE INSERT INTO "dacapo_main".lanes
                 VALUES (_l_service[_index], _l_key[_index], _l_next[_index], _l_failures[_index], _l_parked[_index])
                 ON CONFLICT (service, key) DO UPDATE
                 SET next_version = excluded.next_version, failures = excluded.failures, parked = excluded.parked; END IF; END LOOP;
IF _personal IS NOT NULL THEN WITH given AS (
                    SELECT * FROM json_to_recordset(_personal::json -> 'values')
                        v(place bigint, part integer, salted text, about text[])),
                kept AS (INSERT INTO "dacapo_main".personal_values SELECT place, part, salted FROM given)
                INSERT INTO "dacapo_main".personal_about SELECT place, part, unnest(about) FROM given;
FOR _person, _end IN SELECT f ->> 0, (f ->> 1)::bigint
                    FROM json_array_elements(_personal::json -> 'forgotten') f LOOP
FOR _place, _index IN DELETE FROM "dacapo_main".personal_about WHERE person = _person AND position < _end RETURNING position, part LOOP
IF _index >= 65534 AND NOT starts_with(_person, '$annex/') THEN UPDATE "dacapo_main".personal_values SET salted = '' WHERE position = _place AND part = _index; CONTINUE; END IF;
WITH gone AS (
                    DELETE FROM "dacapo_main".personal_values WHERE position = _place AND part = _index RETURNING salted)
                UPDATE "dacapo_main".events SET size = greatest(size - coalesce((SELECT octet_length(salted) FROM gone), 0), 0)
                WHERE position = _place; END LOOP; END LOOP; END IF;
END $_$;
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE dacapo_main.completions (
    "position" bigint NOT NULL,
    commit_number bigint NOT NULL,
    epoch bigint NOT NULL,
    attempt bigint NOT NULL,
    "time" bigint NOT NULL,
    skipped boolean NOT NULL,
    service text NOT NULL COLLATE pg_catalog."C",
    instance text COLLATE pg_catalog."C",
    produced bigint[] NOT NULL
);
CREATE TABLE dacapo_main.events (
    "position" bigint NOT NULL,
    version bigint NOT NULL,
    "time" bigint NOT NULL,
    checksum bigint NOT NULL,
    size integer NOT NULL,
    id text NOT NULL COLLATE pg_catalog."C",
    type text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    correlation text NOT NULL COLLATE pg_catalog."C",
    causation text COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    data text NOT NULL,
    attributes text,
    chain bytea NOT NULL
);
CREATE TABLE dacapo_main.heads (
    version bigint NOT NULL,
    "position" bigint NOT NULL,
    key text NOT NULL COLLATE pg_catalog."C",
    id text NOT NULL COLLATE pg_catalog."C",
    by_type jsonb NOT NULL
)
WITH (fillfactor='70');
CREATE TABLE dacapo_main.lanes (
    service text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    next_version bigint NOT NULL,
    failures bigint NOT NULL,
    parked text
)
WITH (vacuum_truncate='false');
CREATE TABLE dacapo_main.lead (
    one integer NOT NULL,
    term bigint DEFAULT 0 NOT NULL,
    holder bigint DEFAULT 0 NOT NULL,
    writes bigint DEFAULT 0 NOT NULL,
    commits bigint DEFAULT 0 NOT NULL,
    "position" bigint DEFAULT 0 NOT NULL,
    shown_commits bigint DEFAULT 0 NOT NULL,
    shown_position bigint DEFAULT 0 NOT NULL,
    generation bigint DEFAULT 0 NOT NULL,
    leader text,
    lost text,
    keys bigint DEFAULT 0 NOT NULL,
    correlations bigint DEFAULT 0 NOT NULL,
    chain bytea DEFAULT decode(repeat('00'::text, 32), 'hex'::text) NOT NULL,
    copying boolean DEFAULT false NOT NULL,
    CONSTRAINT lead_one_check CHECK ((one = 1))
)
WITH (fillfactor='10', vacuum_truncate='false');
CREATE TABLE dacapo_main.personal_about (
    "position" bigint NOT NULL,
    part integer NOT NULL,
    person text NOT NULL COLLATE pg_catalog."C"
);
CREATE TABLE dacapo_main.personal_values (
    "position" bigint NOT NULL,
    part integer NOT NULL,
    salted text NOT NULL
);
ALTER TABLE ONLY dacapo_main.personal_values ALTER COLUMN salted SET STATISTICS 0;
CREATE TABLE dacapo_main.services (
    name text NOT NULL COLLATE pg_catalog."C",
    types text NOT NULL,
    frontier bigint NOT NULL
)
WITH (fillfactor='50', vacuum_truncate='false');
CREATE TABLE dacapo_main.terms (
    term bigint NOT NULL,
    numbers bigint[] NOT NULL,
    texts text[] NOT NULL
);
CREATE TABLE dacapo_main.versions (
    version integer NOT NULL
);
INSERT INTO dacapo_main.completions VALUES (2, 3, 1, 1, 1799499440572403, false, 'wallets', 'wallets-1', '{}');
INSERT INTO dacapo_main.completions VALUES (8, 8, 1, 1, 1799499443869922, false, 'wallets', 'wallets-1', '{}');
INSERT INTO dacapo_main.completions VALUES (10, 10, 2, 1, 1799499443906320, false, 'wallets', 'wallets-1', '{}');
INSERT INTO dacapo_main.completions VALUES (12, 12, 3, 1, 1799499443951687, false, 'wallets', 'wallets-1', '{}');
INSERT INTO dacapo_main.completions VALUES (14, 14, 4, 1, 1799499443986516, false, 'wallets', 'wallets-1', '{}');
INSERT INTO dacapo_main.events VALUES (1, 1, 1799499440423626, 2259369504327907975, 144, '$bus/1/1', '$ServiceRegistered', '$service/wallets', '$bus/1/1', NULL, '$bus', '{"folds":{"":["Credited"]},"holds_old_calls":true,"service":"wallets","start":"beginning"}', NULL, '\x175d13e0485dad0776e01008809f003ee9996bcfaead2db2acb2b0792591694e');
INSERT INTO dacapo_main.events VALUES (2, 1, 1799499440558477, -6417513812225394552, 158, 'wallets-a78a40a2d5957d1f6009591a2015a757', 'Credited', 'expired', 'wallets-aa54d3e2c09177f537393eb048620ac5', NULL, 'wallets', '{}', '{"dacapolineage":"2f4ae2b2b2591f6ca18fb3b1d3393358@2015a757"}', '\x87ff65af39c2b2ef0508e7c203c86a7c34bfeaac62bc5cd776eff9c3e9fbf738');
INSERT INTO dacapo_main.events VALUES (4, 1, 1799499441725540, -1743352749087493888, 87, '$bus/1/2', '$Expired', '$requests', '$bus/1/2', NULL, '$bus', '{"requests":3,"time":1799499440558477,"secrets":3}', NULL, '\x2f936dcbcd9b909199f2d039b313923805f01148bfc610b4142ce788e2e36d39');
INSERT INTO dacapo_main.events VALUES (3, 1, 1799499440558477, 3026819798246237955, 264, 'wallets-7c27ffe23d0a4f52e5deee15b7d22ed9', 'RequestAnswered', 'request-wallets-aa54d3e2c09177f537393eb048620ac5', 'wallets-aa54d3e2c09177f537393eb048620ac5', NULL, 'wallets', '{"hash":"(forgotten)","status":201,"body":"(forgotten)","request":{"method":"POST","route":"/wallets/{id}","parameters":{},"body":{},"key":"(forgotten)","read":{"expired":0},"viewed":1,"emitted":1,"time":1799499440548410}}', '{"$personal.annex":"{\"hash\":\"58eed3d2eaea94ce9210d935643d5981\"}"}', '\x44e7564774c235cb70584410ea0d35fb298248be9dda94959afe4da9bdee08f5');
INSERT INTO dacapo_main.events VALUES (5, 2, 1799499441759830, 2968425327232710589, 140, '$bus/1/3', '$OwnerLeft', '$service/wallets', '$bus/1/3', NULL, '$bus', '{"incarnation":15959998146499219771,"instance":"wallets-1","lanes":0,"reason":"it sent `bye`"}', NULL, '\x7fc94f51dae230c058bbb061106aa5473b2d77c49170e8a6ac6d83addcc9ec56');
INSERT INTO dacapo_main.events VALUES (6, 3, 1799499443699662, 202075850461385445, 182, '$bus/2/1', '$TypesChanged', '$service/wallets', '$bus/2/1', NULL, '$bus', '{"added":["Debited"],"given_up":[],"instance":"wallets-1","service":"wallets","start":"now","types":["Audited","Credited","Debited"]}', NULL, '\x86e3ef6915ae2d635466037d0a4cc9116422647a97ab53afc6960559a630490e');
INSERT INTO dacapo_main.events VALUES (7, 4, 1799499443699662, -9175910161699636109, 104, '$bus/2/2', '$FoldsAdded', '$service/wallets', '$bus/2/2', NULL, '$bus', '{"folds":{"":["Credited","Debited"]},"service":"wallets"}', NULL, '\x5c7c9cb1659ce4c43c5c373733685457601b24a67d11dbdc694027d7a0d9784a');
INSERT INTO dacapo_main.events VALUES (8, 1, 1799499443857087, 6134856116723333207, 155, 'wallets-55b310323bf291d2372d538f43eec614', 'Credited', 'kept', 'wallets-b00435176b9249097135276540ceaa61', NULL, 'wallets', '{}', '{"dacapolineage":"f34d876b154127c89af01ae6eebb56f1@43eec614"}', '\x7d8e9926b0b9dca52a194d7df930b3137881c9be46f59b4683b5e5403a54a6d1');
INSERT INTO dacapo_main.events VALUES (9, 1, 1799499443857087, -5159785045833102623, 436, 'wallets-e7c14218ede5a7e176bae02893e5624d', 'RequestAnswered', 'request-wallets-b00435176b9249097135276540ceaa61', 'wallets-b00435176b9249097135276540ceaa61', NULL, 'wallets', '{"hash":"(forgotten)","status":201,"body":"(forgotten)","request":{"method":"POST","route":"/wallets/{id}","parameters":{},"body":{},"key":"(forgotten)","read":{"kept":0},"viewed":7,"emitted":1,"time":1799499443854012}}', '{"$personal.annex":"{\"hash\":\"04177948c9359876bfb20448c047acea\"}"}', '\x16c5d2c5b25373e2bb0cb098bb01d3808397d187c703308225fb3203dda528b9');
INSERT INTO dacapo_main.events VALUES (10, 1, 1799499443900243, 1132378546318808052, 157, 'wallets-d98f62ab41f99ee87a9d78f0e4dcb25e', 'Credited', 'secret', 'wallets-efc5bf71e0f1d60eeeb1d996dc3648e1', NULL, 'wallets', '{}', '{"dacapolineage":"31bfc1d26b07ff4f1e1fd52794ac8ab6@e4dcb25e"}', '\x0d48e07b52f9bb31fc1fd45759e4f1670cba01cdb9ca4c89dfce63e41dbda13b');
INSERT INTO dacapo_main.events VALUES (11, 1, 1799499443900243, -5861139604658763797, 541, 'wallets-d959f28f43e4c7d6dfe5091bc5316a0f', 'RequestAnswered', 'request-wallets-efc5bf71e0f1d60eeeb1d996dc3648e1', 'wallets-efc5bf71e0f1d60eeeb1d996dc3648e1', NULL, 'wallets', '{"hash":"(forgotten)","secret_hash":"(forgotten)","status":201,"body":"(forgotten)","request":{"method":"POST","route":"/wallets/{id}","parameters":{},"body":{},"key":"(forgotten)","left_out":["password"],"read":{"secret":0},"viewed":9,"emitted":1,"time":1799499443897292}}', '{"$personal.annex":"{\"hash\":\"f1a148a39fc0e1ca1196aae4f6aefd3d\",\"secret\":true}"}', '\x1430e259718340554a8bde08453eb56ca6576b374ba767b9702b8000a2068f85');
INSERT INTO dacapo_main.events VALUES (12, 1, 1799499443938977, -3001377901809641775, 160, 'wallets-5c2eb9c5a0f3d3334e529e6aa0e8dd37', 'Credited', 'forgotten', 'wallets-22a744072bd8ff0ebc8bb08285bf2d88', NULL, 'wallets', '{}', '{"dacapolineage":"3780109353ff3064f8016ee54fc5fbf5@a0e8dd37"}', '\xfdfd7bed86dfc22eb39d4a20e905d2999d02e1f1edcc7f689c2ea4d165f15de1');
INSERT INTO dacapo_main.events VALUES (13, 1, 1799499443938977, -7002360226090548022, 462, 'wallets-d55572bbd6abdc801cb5c248e8fe9edd', 'RequestAnswered', 'request-wallets-22a744072bd8ff0ebc8bb08285bf2d88', 'wallets-22a744072bd8ff0ebc8bb08285bf2d88', NULL, 'wallets', '{"hash":"(forgotten)","status":201,"body":"(forgotten)","request":{"method":"POST","route":"/wallets/{id}","parameters":{},"body":{},"key":"(forgotten)","read":{"forgotten":0},"viewed":11,"emitted":1,"time":1799499443938170}}', '{"$personal.annex":"{\"hash\":\"3386bf476d32fbf622a1ae68667d460f\"}"}', '\x034e65f8150726330f50e1bdaa40c8d258b94b40b7be097687738781e814b9a8');
INSERT INTO dacapo_main.events VALUES (14, 1, 1799499443979878, 2144033963043901216, 52, 'Debited-debited', 'Debited', 'debited', 'Debited-debited', NULL, 'desk', 'null', NULL, '\x30cc54e17dfa1f2bbf853246161440acfd2cf799bf90ad1e920ebc443412dc63');
INSERT INTO dacapo_main.events VALUES (15, 1, 1799499444008159, 5992237328724536768, 49, 'Audited-parked', 'Audited', 'parked', 'Audited-parked', NULL, 'desk', 'null', NULL, '\x1bc784e806bba551c18aa90b2adc8e5c9802e0bcbd2194496e1ce66fd2130b37');
INSERT INTO dacapo_main.events VALUES (16, 5, 1799499444135653, 7723600070190927182, 69, '$bus/2/3', '$ProbesBegun', '$service/wallets', '$bus/2/3', NULL, '$bus', '{"service":"wallets"}', NULL, '\x7409f37152187e6ab879b00c8ecf7f0233e1a7b1fec71d4c96029b450576f94f');
INSERT INTO dacapo_main.events VALUES (17, 6, 1799499444135653, -4688410796211257805, 187, '$bus/2/4', '$Parked', '$service/wallets', 'Audited-parked', 'Audited-parked', '$bus', '{"failures":8,"key":"parked","position":15,"probed":true,"reason":"wallets.lua:14: the auditor is away","service":"wallets"}', NULL, '\xd121e480e0ed9edc072d1dfa39c9e3b78bb3a152fb7e2dc582fb1fbaf4d5f5e5');
INSERT INTO dacapo_main.events VALUES (18, 1, 1799499444259656, -6877887109223615484, 95, '$bus/2/5', '$PersonalDeclared', '$personal', '$bus/2/5', NULL, '$bus', '{"declared":{"fields":["email"],"type":"Joined"}}', NULL, '\x550df0b433d1484b88c43a0421b51239a531a0122eda06c527aa3820fd96b64c');
INSERT INTO dacapo_main.events VALUES (20, 2, 1799499444347589, -3920871252500727894, 173, '$bus/2/6', '$Forgotten', '$personal', '$bus/2/6', NULL, '$bus', '{"forgotten":["$copy/request-wallets-22a744072bd8ff0ebc8bb08285bf2d88"]}', '{"dacapokeys":"[\"request-wallets-22a744072bd8ff0ebc8bb08285bf2d88\"]"}', '\xb068a0640dd06883597fd693643a62ca35a2c6ed7a278579f7b60a44f1abe70a');
INSERT INTO dacapo_main.events VALUES (21, 3, 1799499444364057, 6266143746177889299, 89, '$bus/2/7', '$Forgotten', '$personal', '$bus/2/7', NULL, '$bus', '{"forgotten":["forgotten"]}', '{"dacapokeys":"[\"forgotten\"]"}', '\xb7cc2b2cfd3353cad32b5429b463943f57c95577f092efa7bed0814e70120d4b');
INSERT INTO dacapo_main.events VALUES (19, 2, 1799499444292816, 7275376422114514861, 29, 'Joined-forgotten', 'Joined', 'forgotten', 'Joined-forgotten', NULL, 'desk', '{"email":"personal:00424701197006775cbb7642c55b0f9cb195d9e1394cd8aee920743fa8c9fd41"}', '{"$personal":"[{\"field\":\"email\",\"about\":[\"forgotten\"],\"at\":9,\"kind\":\"string\"}]"}', '\x130a4e40026df5befae79bde9cb39b8fcaa18893c8cb34e43773e7c333bec725');
INSERT INTO dacapo_main.events VALUES (22, 7, 1799499444373656, -3825524947648259335, 140, '$bus/2/8', '$OwnerLeft', '$service/wallets', '$bus/2/8', NULL, '$bus', '{"incarnation":14661227184508198753,"instance":"wallets-1","lanes":1,"reason":"it sent `bye`"}', NULL, '\x9ae8468eb4304ce3c5b43cb447c72ac50d1495ad8824a726960dc07d58568973');
INSERT INTO dacapo_main.heads VALUES (1, 2, 'expired', 'wallets-a78a40a2d5957d1f6009591a2015a757', '{"Credited": 1}');
INSERT INTO dacapo_main.heads VALUES (1, 3, 'request-wallets-aa54d3e2c09177f537393eb048620ac5', 'wallets-7c27ffe23d0a4f52e5deee15b7d22ed9', '{"RequestAnswered": 1}');
INSERT INTO dacapo_main.heads VALUES (1, 4, '$requests', '$bus/1/2', '{"$Expired": 1}');
INSERT INTO dacapo_main.heads VALUES (1, 8, 'kept', 'wallets-55b310323bf291d2372d538f43eec614', '{"Credited": 1}');
INSERT INTO dacapo_main.heads VALUES (1, 9, 'request-wallets-b00435176b9249097135276540ceaa61', 'wallets-e7c14218ede5a7e176bae02893e5624d', '{"RequestAnswered": 1}');
INSERT INTO dacapo_main.heads VALUES (1, 11, 'request-wallets-efc5bf71e0f1d60eeeb1d996dc3648e1', 'wallets-d959f28f43e4c7d6dfe5091bc5316a0f', '{"RequestAnswered": 1}');
INSERT INTO dacapo_main.heads VALUES (1, 10, 'secret', 'wallets-d98f62ab41f99ee87a9d78f0e4dcb25e', '{"Credited": 1}');
INSERT INTO dacapo_main.heads VALUES (1, 13, 'request-wallets-22a744072bd8ff0ebc8bb08285bf2d88', 'wallets-d55572bbd6abdc801cb5c248e8fe9edd', '{"RequestAnswered": 1}');
INSERT INTO dacapo_main.heads VALUES (1, 14, 'debited', 'Debited-debited', '{"Debited": 1}');
INSERT INTO dacapo_main.heads VALUES (1, 15, 'parked', 'Audited-parked', '{"Audited": 1}');
INSERT INTO dacapo_main.heads VALUES (2, 19, 'forgotten', 'Joined-forgotten', '{"Joined": 2, "Credited": 1}');
INSERT INTO dacapo_main.heads VALUES (3, 21, '$personal', '$bus/2/7', '{"$Forgotten": 3, "$PersonalDeclared": 1}');
INSERT INTO dacapo_main.heads VALUES (7, 22, '$service/wallets', '$bus/2/8', '{"$Parked": 6, "$OwnerLeft": 7, "$FoldsAdded": 4, "$ProbesBegun": 5, "$TypesChanged": 3, "$ServiceRegistered": 1}');
INSERT INTO dacapo_main.lanes VALUES ('wallets', 'parked', 1, 8, '"wallets.lua:14: the auditor is away"');
INSERT INTO dacapo_main.lead VALUES (1, 2, 2548102146674849841, 29, 28, 22, 28, 22, 0, NULL, NULL, 13, 17, '\x9ae8468eb4304ce3c5b43cb447c72ac50d1495ad8824a726960dc07d58568973', false);
INSERT INTO dacapo_main.personal_about VALUES (3, 65535, '$copy/request-wallets-aa54d3e2c09177f537393eb048620ac5');
INSERT INTO dacapo_main.personal_about VALUES (9, 65535, '$copy/request-wallets-b00435176b9249097135276540ceaa61');
INSERT INTO dacapo_main.personal_about VALUES (9, 65535, '$annex/65535');
INSERT INTO dacapo_main.personal_about VALUES (11, 65534, '$copy/request-wallets-efc5bf71e0f1d60eeeb1d996dc3648e1');
INSERT INTO dacapo_main.personal_about VALUES (11, 65534, '$annex/65534');
INSERT INTO dacapo_main.personal_about VALUES (13, 65535, '$annex/65535');
INSERT INTO dacapo_main.personal_values VALUES (9, 65535, '524ace59f52a40ec66aa9636aedf66c9[[8,"08945fb36238b45d9a5918c29a6fc225"],[42,"{\"note\":\"for kept\",\"number\":1}"],[120,{"id":"kept"}],[130,{"note":"for kept"}],[139,"kept"]]');
INSERT INTO dacapo_main.personal_values VALUES (11, 65534, 'eab27a1eb4f6418fa7ad122e4e56cdcc[[8,"44a84f1c204100db323d721fc70977b2"],[36,"7499070b1a30d379846e4d0dfc51750a"],[70,"{\"note\":\"for secret\",\"number\":1}"],[148,{"id":"secret"}],[158,{"note":"for secret","password":"(secret)"}],[167,"secret"]]');
INSERT INTO dacapo_main.personal_values VALUES (13, 65535, '');
INSERT INTO dacapo_main.services VALUES ('wallets', '[{"event_type":"Audited","since":0},{"event_type":"Credited","since":0},{"event_type":"Debited","since":5}]', 14);
INSERT INTO dacapo_main.terms VALUES (-1, '{992,16949}', '{}');
INSERT INTO dacapo_main.terms VALUES (0, '{0,0,0,0,0,0,0,0}', '{NULL,NULL}');
INSERT INTO dacapo_main.terms VALUES (1, '{1,-810897071774497633,16,5,5,5,5,0}', '{NULL,NULL}');
INSERT INTO dacapo_main.versions VALUES (1);
INSERT INTO dacapo_main.versions VALUES (3);
ALTER TABLE ONLY dacapo_main.completions
    ADD CONSTRAINT completions_pkey PRIMARY KEY ("position", service);
ALTER TABLE ONLY dacapo_main.events
    ADD CONSTRAINT events_pkey PRIMARY KEY ("position");
ALTER TABLE ONLY dacapo_main.heads
    ADD CONSTRAINT heads_pkey PRIMARY KEY (key);
ALTER TABLE ONLY dacapo_main.lanes
    ADD CONSTRAINT lanes_pkey PRIMARY KEY (service, key);
ALTER TABLE ONLY dacapo_main.lead
    ADD CONSTRAINT lead_pkey PRIMARY KEY (one);
ALTER TABLE ONLY dacapo_main.personal_about
    ADD CONSTRAINT personal_about_pkey PRIMARY KEY (person, "position", part);
ALTER TABLE ONLY dacapo_main.personal_values
    ADD CONSTRAINT personal_values_pkey PRIMARY KEY ("position", part);
ALTER TABLE ONLY dacapo_main.services
    ADD CONSTRAINT services_pkey PRIMARY KEY (name);
ALTER TABLE ONLY dacapo_main.terms
    ADD CONSTRAINT terms_pkey PRIMARY KEY (term);
ALTER TABLE ONLY dacapo_main.versions
    ADD CONSTRAINT versions_pkey PRIMARY KEY (version);
CREATE INDEX events_correlation ON dacapo_main.events USING btree (correlation, "position") WHERE (correlation IS NOT NULL);
CREATE UNIQUE INDEX events_id ON dacapo_main.events USING btree (id);
CREATE UNIQUE INDEX events_key ON dacapo_main.events USING btree (key, version);
CREATE INDEX events_type ON dacapo_main.events USING btree (type, "position") WHERE (type IS NOT NULL);
