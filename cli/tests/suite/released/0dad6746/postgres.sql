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
-- revision 2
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
-- revision 2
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
-- revision 2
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
-- revision 2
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
-- revision 2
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
-- revision 2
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
-- revision 2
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
-- revision 2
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
-- revision 2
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
-- revision 2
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
-- revision 2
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
    AS $$
-- revision 2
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
WITH gone AS (
                    DELETE FROM "dacapo_main".personal_values WHERE position = _place AND part = _index RETURNING salted)
                UPDATE "dacapo_main".events SET size = greatest(size - coalesce((SELECT octet_length(salted) FROM gone), 0), 0)
                WHERE position = _place; END LOOP; END LOOP; END IF;
END $$;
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
INSERT INTO dacapo_main.events VALUES (1, 1, 1799069013901292, -4617282111340995802, 62, 'member-1', 'Joined', 'member-1', 'member-1', NULL, 'desk', '{"email": "ada@example.org"}', NULL, '\xbcdf0f2f1d2f3f5f10a3fc8a68bed2c0be3a012cb894ac69227aefb7eab03e25');
INSERT INTO dacapo_main.heads VALUES (1, 1, 'member-1', 'member-1', '{"Joined": 1}');
INSERT INTO dacapo_main.lead VALUES (1, 1, 1174138912526778800, 3, 1, 1, 1, 1, 0, NULL, NULL, 1, 1, '\xbcdf0f2f1d2f3f5f10a3fc8a68bed2c0be3a012cb894ac69227aefb7eab03e25', false);
INSERT INTO dacapo_main.terms VALUES (-1, '{725,16410}', '{}');
INSERT INTO dacapo_main.terms VALUES (0, '{0,0,0,0,0,0,0,0}', '{NULL,NULL}');
INSERT INTO dacapo_main.versions VALUES (1);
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
