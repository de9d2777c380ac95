-- The shared state. These functions only load and store rows: the client applies the commands.

-- The revision and the named rows, from one snapshot. Also the keys of `owning_sessions`, without their values.
CREATE OR REPLACE FUNCTION quorate_load(
    keys bytea[], needs_value boolean[], sessions bigint[], owning_sessions bigint[], lock_names text[], lock_tokens bigint[]
) RETURNS TABLE (
    kind text, key bytea, value bytea, create_revision bigint, mod_revision bigint, version bigint, session bigint
) LANGUAGE plpgsql STABLE SET search_path FROM CURRENT SET plan_cache_mode = force_generic_plan SET jit = off
SET enable_seqscan = off SET enable_hashjoin = off SET enable_mergejoin = off AS $$
BEGIN
    RETURN QUERY
    SELECT 'revision', NULL::bytea, NULL::bytea, NULL::bigint, max(revision), NULL::bigint, NULL::bigint FROM quorate_commits
    UNION ALL
    SELECT 'key', k.key, CASE WHEN n.is_needed THEN k.value END, k.create_revision, k.mod_revision, k.version, k.session
    FROM unnest(keys, needs_value) AS n (key, is_needed) JOIN quorate_keys k ON k.key = n.key;
    IF cardinality(sessions) + cardinality(lock_names) = 0 THEN RETURN; END IF;
    RETURN QUERY
    SELECT 'key', k.key, NULL::bytea, k.create_revision, k.mod_revision, k.version, k.session
    FROM quorate_keys k WHERE k.session = ANY (owning_sessions) AND k.key <> ALL (keys)
    UNION ALL
    SELECT 'session', NULL, s.data, NULL, s.base, s.version, s.id FROM quorate_sessions s WHERE s.id = ANY (sessions)
    UNION ALL
    SELECT 'lock', NULL, NULL, NULL, NULL, n.place, NULL
    FROM unnest(lock_names, lock_tokens) WITH ORDINALITY AS n (name, token, place)
    JOIN quorate_locks l USING (name, token) WHERE l.owner IS NOT NULL;
END $$;

-- Writes a batch, unless a row that it has read has changed. Returns the revision before the batch, or else null and the
-- keys that have changed. Revisions from 2^62 on are provisional, and count from the returned one.
CREATE OR REPLACE PROCEDURE quorate_commit(
    read_keys bytea[], read_revisions bigint[], lock_names text[], lock_tokens bigint[],
    session_ids bigint[], session_versions bigint[], session_ttls bigint[], session_data bytea[],
    revisions bigint[], parts int[], keys bytea[], new_values bytea[], creations bigint[], versions bigint[], owners bigint[],
    writer_id bigint, waited_ms bigint, INOUT base_revision bigint DEFAULT NULL, INOUT stale_keys bytea[] DEFAULT NULL
) LANGUAGE plpgsql AS $$
DECLARE
    provisional CONSTANT bigint := 4611686018427387904;
    shift bigint;
    since timestamptz := clock_timestamp() - waited_ms * interval '1 ms';
BEGIN
    CALL quorate_begin();
    IF cardinality(lock_names) > 0 THEN
        -- No lock changes hands until this commit.
        PERFORM pg_advisory_xact_lock_shared('quorate_locks'::regclass::oid::int, -2);
    END IF;
    -- Commits are serial, so revisions become visible in order and a watch misses none.
    PERFORM pg_advisory_xact_lock('quorate_commits'::regclass::oid::int, -2);
    SELECT array_agg(key) INTO stale_keys FROM (
        SELECT key FROM unnest(read_keys, read_revisions) AS r (key, revision)
        LEFT JOIN quorate_keys k USING (key) WHERE coalesce(k.mod_revision, 0) <> r.revision
        UNION
        SELECT key FROM quorate_turns WHERE key = ANY (keys)
            AND writer <> writer_id AND (waiting_since < since OR waited_ms = 0) AND until > clock_timestamp()
    ) AS stale;
    -- The writer that has waited longest goes next, however slow its connection is.
    IF waited_ms > 0 THEN
        DELETE FROM quorate_turns WHERE key = ANY (read_keys) AND writer = writer_id AND stale_keys IS NULL;
        INSERT INTO quorate_turns AS turn SELECT unnest(stale_keys), writer_id, since, clock_timestamp() + interval '200 ms'
        ON CONFLICT (key) DO UPDATE SET writer = writer_id, waiting_since = since, until = EXCLUDED.until
            WHERE turn.writer = writer_id OR turn.waiting_since > since OR turn.until < clock_timestamp();
    END IF;
    IF stale_keys IS NOT NULL OR EXISTS (
        SELECT FROM unnest(session_ids, session_versions) AS r (id, version)
        LEFT JOIN quorate_sessions s USING (id) WHERE coalesce(s.version, 0) <> r.version
        UNION ALL
        SELECT FROM unnest(lock_names, lock_tokens) AS r (name, token)
        LEFT JOIN quorate_locks l USING (name, token) WHERE l.owner IS NULL
    ) THEN
        COMMIT;
        RETURN;
    END IF;

    SELECT max(revision) INTO base_revision FROM quorate_commits;
    shift := base_revision - provisional;
    IF cardinality(keys) > 0 THEN
        WITH change AS (
            SELECT * FROM unnest(revisions, parts, keys, new_values, creations, versions, owners)
                AS c (revision, part, key, value, creation, version, session)
        ), latest AS (
            SELECT DISTINCT ON (key) * FROM change ORDER BY key, revision DESC
        ), head AS (
            INSERT INTO quorate_commits VALUES (revisions[cardinality(revisions)] + shift, clock_timestamp())
        ), logged AS (
            INSERT INTO quorate_changes SELECT revision + shift, part, key, value FROM change
        ), deleted AS (
            DELETE FROM quorate_keys WHERE key = ANY (ARRAY(SELECT key FROM latest WHERE value IS NULL))
        )
        INSERT INTO quorate_keys
        SELECT key, value, creation + CASE WHEN creation >= provisional THEN shift ELSE 0 END, revision + shift, version, session
        FROM latest WHERE value IS NOT NULL
        ON CONFLICT (key) DO UPDATE SET value = EXCLUDED.value, create_revision = EXCLUDED.create_revision,
            mod_revision = EXCLUDED.mod_revision, version = EXCLUDED.version, session = EXCLUDED.session;
    END IF;
    IF cardinality(session_ids) > 0 THEN
        WITH used AS (
            SELECT * FROM unnest(session_ids, session_versions, session_ttls, session_data) AS s (id, version, ttl_ms, data)
        ), closed AS (
            DELETE FROM quorate_sessions WHERE id = ANY (ARRAY(SELECT id FROM used WHERE data IS NULL))
        )
        INSERT INTO quorate_sessions
        SELECT id, version + 1, ttl_ms, clock_timestamp(), base_revision, data FROM used WHERE data IS NOT NULL
        ON CONFLICT (id) DO UPDATE
            SET version = EXCLUDED.version, used_at = EXCLUDED.used_at, base = EXCLUDED.base, data = EXCLUDED.data;
    END IF;
    COMMIT;
END $$;

-- Deletes changes, free locks and turns that are older than 5 minutes. It commits in small steps, for at most a second.
CREATE OR REPLACE PROCEDURE quorate_sweep() LANGUAGE plpgsql AS $$
DECLARE
    began timestamptz := clock_timestamp();
    old timestamptz := began - interval '5 min';
    oldest bigint;
    cut bigint;
BEGIN
    LOOP
        CALL quorate_begin();
        PERFORM set_config('synchronous_commit', 'off', true);
        EXIT WHEN NOT pg_try_advisory_xact_lock('quorate_changes'::regclass::oid::int, -2);
        SELECT min(revision) INTO oldest FROM quorate_commits;
        -- A commit has at most 256 revisions.
        SELECT max(revision) INTO cut FROM quorate_commits WHERE revision > oldest AND revision <= oldest + 256 AND at < old;
        DELETE FROM quorate_changes WHERE revision > oldest AND revision <= cut;
        DELETE FROM quorate_commits WHERE revision >= oldest AND revision < cut;
        CONTINUE WHEN cut IS NOT NULL AND clock_timestamp() < began + interval '1 s';
        DELETE FROM quorate_locks WHERE name = ANY (ARRAY(
            SELECT name FROM quorate_locks WHERE owner IS NULL AND beat = -1 AND beat_at < old LIMIT 10000 FOR UPDATE SKIP LOCKED
        ));
        DELETE FROM quorate_turns WHERE until < old;
        EXIT;
    END LOOP;
    COMMIT;
END $$;

SELECT set_config('search_path', coalesce(nullif(current_setting('quorate.search_path', true), ''), current_setting('search_path')), true);
