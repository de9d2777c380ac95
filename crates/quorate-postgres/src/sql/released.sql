-- The routines that only earlier releases call, during a rollout or after a rollback.

-- Returns the holder. Those releases know no turns.
CREATE OR REPLACE PROCEDURE quorate_acquire(
    lock_name text, new_owner text, new_ttl_ms bigint, silent_token bigint, silent_beat bigint,
    INOUT owner text DEFAULT NULL, INOUT token bigint DEFAULT NULL, INOUT beat bigint DEFAULT NULL,
    INOUT ttl_ms bigint DEFAULT NULL, INOUT is_new boolean DEFAULT false
) LANGUAGE plpgsql AS $$
BEGIN
    CALL quorate_begin();
    LOOP
        is_new := quorate_try_acquire(lock_name, new_owner, new_ttl_ms, silent_token, silent_beat);
        EXIT WHEN is_new IS NOT NULL;
        -- This process's other locks may be waiting behind this call.
        PERFORM set_config('lock_timeout', '500ms', true);
        PERFORM FROM quorate_locks WHERE name = lock_name FOR NO KEY UPDATE;
        PERFORM set_config('lock_timeout', '2s', true);
    END LOOP;
    SELECT l.owner, l.token, l.beat, l.ttl_ms INTO owner, token, beat, ttl_ms FROM quorate_locks l WHERE name = lock_name;
    CALL quorate_end();
END $$;

CREATE OR REPLACE PROCEDURE quorate_release(
    lock_name text, lock_token bigint, lock_owner text, INOUT is_released boolean DEFAULT false
) LANGUAGE plpgsql AS $$
BEGIN
    CALL quorate_begin();
    PERFORM FROM quorate_locks WHERE name = lock_name AND token = lock_token FOR NO KEY UPDATE;
    is_released := quorate_try_release(lock_name, lock_token, lock_owner) IS TRUE;
    CALL quorate_end();
END $$;

-- A heartbeat that also reads the ranges that the process waits for.
CREATE OR REPLACE PROCEDURE quorate_poll(
    lock_names text[], lock_tokens bigint[], lock_owners text[], range_starts text[], range_ends text[],
    INOUT extended boolean[] DEFAULT NULL, INOUT ranges bigint[] DEFAULT NULL, INOUT names text[] DEFAULT NULL,
    INOUT versions bigint[] DEFAULT NULL, INOUT beats bigint[] DEFAULT NULL, INOUT ttls bigint[] DEFAULT NULL
) LANGUAGE plpgsql AS $$
BEGIN
    CALL quorate_begin();
    extended := quorate_try_extend(lock_names, lock_tokens, lock_owners);
    IF cardinality(range_starts) > 0 THEN
        SELECT array_agg(place), array_agg(name), array_agg(version), array_agg(beat), array_agg(ttl_ms)
        INTO ranges, names, versions, beats, ttls FROM quorate_read_versions(range_starts, range_ends);
    END IF;
    CALL quorate_end();
END $$;

CREATE OR REPLACE PROCEDURE quorate_swap(
    record_name text, old_version bigint, new_value bytea, INOUT is_swapped boolean DEFAULT false
) LANGUAGE plpgsql AS $$
BEGIN
    CALL quorate_begin();
    PERFORM FROM quorate_records WHERE name = record_name AND version = old_version FOR NO KEY UPDATE;
    is_swapped := quorate_try_swap(record_name, old_version, new_value) IS TRUE;
    CALL quorate_end();
END $$;

-- The server's clock, with the sessions whose TTL has ended by it, or with NULL if there are none. Short TTLs come
-- first, so that abandoned sessions of retried writes cannot delay the end of a registration.
CREATE OR REPLACE FUNCTION quorate_overdue_sessions(only_with_keys boolean)
RETURNS TABLE (clock float8, id bigint, version bigint, ttl_ms bigint, overdue float8) LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY
    SELECT date_part('epoch', now()), due.* FROM (SELECT) AS always LEFT JOIN (
        SELECT s.id, s.version, s.ttl_ms, date_part('epoch', now() - used_at) - s.ttl_ms / 1000::float8 FROM (
            SELECT * FROM quorate_sessions WHERE NOT only_with_keys
            UNION ALL
            SELECT * FROM quorate_sessions s
            WHERE only_with_keys AND s.id = ANY (ARRAY(SELECT session FROM quorate_keys WHERE session IS NOT NULL))
        ) AS s
        WHERE used_at < now() - s.ttl_ms * interval '1 ms' ORDER BY s.ttl_ms, used_at LIMIT 4096
    ) AS due ON true;
    PERFORM quorate_end_read('quorate_sessions');
END $$;

-- Those releases can't expire a key, so they take an overdue one to be absent.
CREATE OR REPLACE FUNCTION quorate_load(
    keys bytea[], needs_value boolean[], sessions bigint[], owning_sessions bigint[], lock_names text[], lock_tokens bigint[]
) RETURNS TABLE (
    kind text, key bytea, value bytea, create_revision bigint, mod_revision bigint, version bigint, session bigint
) LANGUAGE plpgsql STABLE AS $$
#variable_conflict use_column
BEGIN
    RETURN QUERY
    SELECT kind, key, value, create_revision, mod_revision, version, session
    FROM quorate_load_keys(keys, needs_value, sessions, owning_sessions, lock_names, lock_tokens)
    WHERE (deadline <= clock) IS NOT TRUE;
END $$;

CREATE OR REPLACE FUNCTION quorate_range(first_key bytea, last_key bytea, keys_max bigint, bytes_max bigint)
RETURNS TABLE (
    kind text, key bytea, value bytea, create_revision bigint, mod_revision bigint, version bigint, session bigint
) LANGUAGE plpgsql STABLE AS $$
#variable_conflict use_column
BEGIN
    RETURN QUERY
    SELECT kind, key, value, create_revision, mod_revision, version, session
    FROM quorate_range_keys(first_key, last_key, keys_max, bytes_max, hides_overdue => true);
END $$;

-- Their writes keep a live deadline, because a `set` looks like an `update` here.
CREATE OR REPLACE PROCEDURE quorate_commit(
    read_keys bytea[], read_revisions bigint[], lock_names text[], lock_tokens bigint[],
    session_ids bigint[], session_versions bigint[], session_ttls bigint[], session_data bytea[],
    revisions bigint[], parts int[], keys bytea[], new_values bytea[], creations bigint[], versions bigint[], owners bigint[],
    writer_id bigint, waited_ms bigint, INOUT base_revision bigint DEFAULT NULL, INOUT stale_keys bytea[] DEFAULT NULL
) LANGUAGE plpgsql AS $$
BEGIN
    CALL quorate_commit_keys(
        read_keys, read_revisions, lock_names, lock_tokens, session_ids, session_versions, session_ttls, session_data,
        revisions, parts, keys, new_values, creations, versions, owners, '{}', writer_id, waited_ms, base_revision, stale_keys
    );
END $$;

-- For schema version 2.
CREATE OR REPLACE PROCEDURE quorate_sweep() LANGUAGE plpgsql AS $$
BEGIN
    CALL quorate_trim();
    CALL quorate_sweep_locks();
END $$;

-- For calls of schema version 1's fence that are in flight during the migration.
CREATE OR REPLACE FUNCTION quorate_begin_fence(lock_name text, lock_token bigint) RETURNS boolean
LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
BEGIN
    PERFORM quorate_fence(lock_name, lock_token);
    RETURN true;
END $$;

-- No release calls it.
DROP FUNCTION IF EXISTS quorate_record(text);

