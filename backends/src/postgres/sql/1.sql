-- Version 1 of a log. An at sign stands for its schema. Names collate as "C", which is the order of their bytes.

-- The row that decides who may write. Every write replaces it, so its page is kept nearly empty.
CREATE TABLE @.lead (
    one integer PRIMARY KEY CHECK (one = 1),
    term bigint NOT NULL DEFAULT 0,
    holder bigint NOT NULL DEFAULT 0,
    writes bigint NOT NULL DEFAULT 0,
    commits bigint NOT NULL DEFAULT 0,
    position bigint NOT NULL DEFAULT 0,
    shown_commits bigint NOT NULL DEFAULT 0,
    shown_position bigint NOT NULL DEFAULT 0,
    generation bigint NOT NULL DEFAULT 0,
    leader text,
    lost text,
    -- Of the log up to `position`.
    keys bigint NOT NULL DEFAULT 0,
    correlations bigint NOT NULL DEFAULT 0,
    chain bytea NOT NULL DEFAULT decode(repeat('00', 32), 'hex'),
    copying boolean NOT NULL DEFAULT false
) WITH (fillfactor = 10, vacuum_truncate = false);
INSERT INTO @.lead (one) VALUES (1);

-- The row with which each term ended: its eight numbers and two texts.
CREATE TABLE @.terms (
    term bigint PRIMARY KEY,
    numbers bigint[] NOT NULL,
    texts text[] NOT NULL
);

CREATE TABLE @.events (
    position bigint PRIMARY KEY,
    version bigint NOT NULL,
    time bigint NOT NULL,
    checksum bigint NOT NULL,
    -- What it takes of a page, so that a page is cut before any payload is fetched.
    size integer NOT NULL,
    id text COLLATE "C" NOT NULL,
    type text COLLATE "C" NOT NULL,
    key text COLLATE "C" NOT NULL,
    correlation text COLLATE "C" NOT NULL,
    causation text COLLATE "C",
    source text COLLATE "C" NOT NULL,
    -- Not jsonb, which would change the text that the hash covers.
    data text NOT NULL,
    attributes text,
    chain bytea NOT NULL
);
CREATE UNIQUE INDEX events_id ON @.events (id);
CREATE UNIQUE INDEX events_key ON @.events (key, version);
-- The conditions always hold. They keep the planner from searching all of these indexes for a position alone, which
-- looks as cheap as the primary key while the table is small.
CREATE INDEX events_type ON @.events (type, position) WHERE type IS NOT NULL;
CREATE INDEX events_correlation ON @.events (correlation, position) WHERE correlation IS NOT NULL;

-- Salts and personal values, whose hashes stand in the events; and whose they are.
CREATE TABLE @.personal_values (
    position bigint,
    part integer,
    salted text NOT NULL,
    PRIMARY KEY (position, part)
);
-- ANALYZE would keep samples of them.
ALTER TABLE @.personal_values ALTER salted SET STATISTICS 0;
CREATE TABLE @.personal_about (
    position bigint,
    part integer,
    person text COLLATE "C",
    PRIMARY KEY (person, position, part)
);

-- The last event of each key, and the last version of each type on it.
CREATE TABLE @.heads (
    version bigint NOT NULL,
    position bigint NOT NULL,
    key text COLLATE "C" PRIMARY KEY,
    id text COLLATE "C" NOT NULL,
    by_type jsonb NOT NULL
) WITH (fillfactor = 70);

CREATE TABLE @.completions (
    position bigint,
    -- Which commit brought it, so that it is shown no sooner than that.
    commit_number bigint NOT NULL,
    epoch bigint NOT NULL,
    attempt bigint NOT NULL,
    time bigint NOT NULL,
    skipped boolean NOT NULL,
    service text COLLATE "C",
    instance text COLLATE "C",
    produced bigint[] NOT NULL,
    PRIMARY KEY (position, service)
);

CREATE TABLE @.services (
    name text COLLATE "C" PRIMARY KEY,
    types text NOT NULL,
    frontier bigint NOT NULL
) WITH (fillfactor = 50, vacuum_truncate = false);

CREATE TABLE @.lanes (
    service text COLLATE "C",
    key text COLLATE "C",
    next_version bigint NOT NULL,
    failures bigint NOT NULL,
    -- As a JSON string: a reason may hold a zero byte, and a text may not.
    parked text,
    PRIMARY KEY (service, key)
) WITH (vacuum_truncate = false);

-- What the functions answer with.
CREATE TYPE @.line AS (kind integer, numbers bigint[], texts text[], hash bytea);
