-- The commit of the shared state. It only stores rows: the client applies the commands.

-- Writes a batch, unless a row that it has read has changed. Returns the revision before the batch, or else null and the
-- keys that have changed. Revisions from 2^62 on are provisional, and count from the returned one.
--
-- In `ttls`, a positive number of milliseconds starts a TTL, zero makes the key permanent, and null keeps its deadline.
CREATE OR REPLACE PROCEDURE quorate_commit_keys(
    read_keys bytea[], read_revisions bigint[], lock_names text[], lock_tokens bigint[],
    session_ids bigint[], session_versions bigint[], session_ttls bigint[], session_data bytea[],
    revisions bigint[], parts int[], keys bytea[], new_values bytea[], creations bigint[], versions bigint[], owners bigint[],
    ttls bigint[], writer_id bigint, waited_ms bigint,
    INOUT base_revision bigint DEFAULT NULL, INOUT stale_keys bytea[] DEFAULT NULL
) LANGUAGE plpgsql AS $$
DECLARE
    provisional CONSTANT bigint := 4611686018427387904;
    commits CONSTANT oid := 'quorate_commits'::regclass;
    shift bigint;
    since timestamptz := clock_timestamp() - waited_ms * interval '1 ms';
BEGIN
    CALL quorate_begin();
    IF cardinality(lock_names) > 0 THEN
        -- No lock changes hands until this commit.
        PERFORM pg_advisory_xact_lock_shared('quorate_locks'::regclass::oid::int, -2);
    END IF;
    -- Commits are serial, so revisions become visible in order and a watch misses none.
    PERFORM pg_advisory_xact_lock(commits::int, -2);
    SELECT array_agg(key) INTO stale_keys FROM (
        SELECT key FROM unnest(read_keys, read_revisions) AS r (key, revision)
        WHERE r.revision <> coalesce(
            (SELECT mod_revision FROM quorate_keys k WHERE k.key = r.key AND (expires_at <= clock_timestamp()) IS NOT TRUE), 0
        )
        UNION
        SELECT key FROM quorate_turns WHERE key = ANY (keys)
            AND writer <> writer_id AND (waiting_since < since OR waited_ms = 0) AND until > clock_timestamp()
    ) AS stale;
    -- That may have waited for a restore, which replaces the tables and with them the keys of the advisory locks.
    IF commits <> 'quorate_commits'::regclass THEN
        RAISE serialization_failure USING MESSAGE = 'the tables were replaced during the commit';
    END IF;
    -- The writer that has waited longest goes next, however slow its connection is.
    IF waited_ms > 0 THEN
        DELETE FROM quorate_turns WHERE key = ANY (read_keys) AND writer = writer_id AND stale_keys IS NULL;
        INSERT INTO quorate_turns AS turn SELECT unnest(stale_keys), writer_id, since, clock_timestamp() + interval '200 ms'
        ON CONFLICT (key) DO UPDATE SET writer = writer_id, waiting_since = since, until = EXCLUDED.until
            WHERE turn.writer = writer_id OR turn.waiting_since > since OR turn.until < clock_timestamp();
    END IF;
    IF stale_keys IS NOT NULL OR EXISTS (
        SELECT FROM unnest(session_ids, session_versions) AS r (id, version)
        WHERE coalesce((SELECT s.version FROM quorate_sessions s WHERE s.id = r.id), 0) <> r.version
        UNION ALL
        SELECT FROM unnest(lock_names, lock_tokens) AS r (name, token)
        WHERE (SELECT l.owner FROM quorate_locks l WHERE l.name = r.name AND l.token = r.token) IS NULL
    ) THEN
        CALL quorate_end();
        RETURN;
    END IF;

    SELECT revision INTO base_revision FROM quorate_head();
    IF NOT FOUND THEN
        -- The tables are empty. This row says that all changes after revision 0 are retained.
        INSERT INTO quorate_commits VALUES (0, clock_timestamp()) RETURNING revision INTO base_revision;
    END IF;
    shift := base_revision - provisional;
    IF cardinality(keys) > 0 THEN
        WITH change AS (
            SELECT * FROM unnest(revisions, parts, keys, new_values, creations, versions, owners, ttls)
                AS c (revision, part, key, value, creation, version, session, ttl_ms)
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
        SELECT key, value, creation + CASE WHEN creation >= provisional THEN shift ELSE 0 END, revision + shift, version, session,
            CASE
                WHEN ttl_ms > 0 THEN clock_timestamp() + ttl_ms * interval '1 ms'
                WHEN ttl_ms IS NULL AND session IS NULL
                    THEN (SELECT expires_at FROM quorate_keys k WHERE k.key = latest.key AND k.create_revision = creation)
            END
        FROM latest WHERE value IS NOT NULL
        ON CONFLICT (key) DO UPDATE SET value = EXCLUDED.value, create_revision = EXCLUDED.create_revision,
            mod_revision = EXCLUDED.mod_revision, version = EXCLUDED.version, session = EXCLUDED.session,
            expires_at = EXCLUDED.expires_at;
    END IF;
    IF cardinality(session_ids) > 0 THEN
        WITH used AS (
            SELECT * FROM unnest(session_ids, session_versions, session_ttls, session_data) AS s (id, version, ttl_ms, data)
        ), closed AS (
            DELETE FROM quorate_sessions WHERE id = ANY (ARRAY(SELECT id FROM used WHERE data IS NULL))
        )
        INSERT INTO quorate_sessions
        SELECT id, version + 1, ttl_ms, clock_timestamp(), base_revision, data, clock_timestamp() + ttl_ms * interval '1 ms'
        FROM used WHERE data IS NOT NULL
        ON CONFLICT (id) DO UPDATE
            SET version = EXCLUDED.version, used_at = EXCLUDED.used_at, base = EXCLUDED.base, data = EXCLUDED.data;
    END IF;
    CALL quorate_end();
    IF cardinality(keys) > 0 THEN
        PERFORM quorate_notify('quorate_commits', '');
    END IF;
END $$;

-- Deletes one batch of overdue keys in one revision: those among `keys`, or the earliest ones if that is empty.
CREATE OR REPLACE PROCEDURE quorate_expire(keys bytea[], INOUT has_backlog boolean DEFAULT false) LANGUAGE plpgsql AS $$
DECLARE
    keys_max CONSTANT int := 1024;
    sample_bytes CONSTANT bigint := 4194304;
    commits CONSTANT oid := 'quorate_commits'::regclass;
    next_revision bigint;
    deleted bigint;
BEGIN
    CALL quorate_begin();
    -- Only one process sweeps at a time, so that a write waits for only one batch.
    IF cardinality(keys) = 0 AND pg_try_advisory_xact_lock('quorate_keys'::regclass::oid::int, -2) THEN
        IF (SELECT indisvalid FROM pg_index WHERE indexrelid = to_regclass('quorate_keys_due')) THEN
            keys := ARRAY(SELECT key FROM quorate_keys WHERE expires_at <= now() ORDER BY expires_at LIMIT keys_max);
        ELSE
            -- Until a migration has built the index, each sweep reads random pages instead of the whole table.
            keys := ARRAY(
                SELECT key FROM quorate_keys
                TABLESAMPLE SYSTEM (100.0 * sample_bytes / greatest(pg_relation_size('quorate_keys'), sample_bytes))
                WHERE expires_at <= now() LIMIT keys_max
            );
        END IF;
    END IF;
    IF cardinality(keys) = 0 THEN
        CALL quorate_end();
        RETURN;
    END IF;
    PERFORM pg_advisory_xact_lock(commits::int, -2);
    SELECT revision + 1 INTO next_revision FROM quorate_head();
    IF commits <> 'quorate_commits'::regclass THEN
        RAISE serialization_failure USING MESSAGE = 'the tables were replaced during the expiry';
    END IF;
    -- A key may have been refreshed meanwhile. Deleting large values takes long, so a batch ends after 4 MiB.
    WITH overdue AS (
        SELECT k.key, sum(k.bytes) OVER (ROWS UNBOUNDED PRECEDING) AS bytes FROM unnest(keys) AS n (key),
            LATERAL (SELECT key, length(key) + length(value) AS bytes, expires_at FROM quorate_keys WHERE key = n.key LIMIT 1) AS k
        WHERE k.expires_at <= now() LIMIT keys_max
    ), gone AS (
        DELETE FROM quorate_keys WHERE key = ANY (ARRAY(SELECT key FROM overdue WHERE bytes <= 4194304)) RETURNING key
    )
    INSERT INTO quorate_changes SELECT next_revision, row_number() OVER () - 1, key, NULL FROM gone;
    GET DIAGNOSTICS deleted = ROW_COUNT;
    INSERT INTO quorate_commits SELECT next_revision, clock_timestamp() WHERE deleted > 0;
    has_backlog := deleted = keys_max OR deleted < cardinality(keys);
    CALL quorate_end();
    PERFORM quorate_notify('quorate_commits', '') WHERE deleted > 0;
END $$;

