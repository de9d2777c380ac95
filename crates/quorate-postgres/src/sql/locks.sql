-- Tokens are at least the server time in milliseconds, so a standby that has missed some does not issue them again.
CREATE OR REPLACE FUNCTION quorate_next_token() RETURNS bigint LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
DECLARE
    lowest bigint := extract(epoch FROM clock_timestamp()) * 1000;
    token bigint := nextval('quorate_tokens');
BEGIN
    -- Tokens that are a year ahead were taken over from a cluster. Only the time in microseconds keeps up with those.
    IF token > lowest + 365 * 86400000::bigint THEN
        lowest := extract(epoch FROM clock_timestamp()) * 1000000;
    END IF;
    -- The margin covers the tokens that an older release draws meanwhile, without the advisory lock.
    RETURN CASE WHEN token >= lowest THEN token ELSE setval('quorate_tokens', lowest + 100) END;
END $$;

-- How many seconds ago a TTL ended that began at `since`, by the server's clock.
CREATE OR REPLACE FUNCTION quorate_overdue(since timestamptz, ttl_ms bigint) RETURNS float8 LANGUAGE sql AS $$
    SELECT coalesce(date_part('epoch', clock_timestamp() - since) - ttl_ms / 1000::float8, 'infinity')
$$;

-- Takes a lock if it is free, or if its holder has been silent for a TTL: either the caller has timed `silent_beat`, or
-- an earlier caller has recorded its doubt. Returns the holder.
CREATE OR REPLACE PROCEDURE quorate_acquire(
    lock_name text, new_owner text, new_ttl_ms bigint, silent_token bigint, silent_beat bigint,
    INOUT owner text DEFAULT NULL, INOUT token bigint DEFAULT NULL, INOUT beat bigint DEFAULT NULL,
    INOUT ttl_ms bigint DEFAULT NULL, INOUT is_new boolean DEFAULT false
) LANGUAGE plpgsql AS $$
#variable_conflict use_column
DECLARE
    -- With the table's type, a new connection would wait for the table before it has a lock timeout.
    seen record;
    is_doubted boolean;
    is_row_locked boolean;
    new_token bigint;
BEGIN
    CALL quorate_begin();
    SELECT * INTO seen FROM quorate_locks WHERE name = lock_name;
    is_doubted := (seen.token, seen.beat) IS NOT DISTINCT FROM (seen.doubted_token, seen.doubted_beat);
    -- This process's other locks may be waiting behind this call.
    PERFORM set_config('lock_timeout', '500ms', true);
    IF seen.owner IS NULL OR (seen.token, seen.beat) = (silent_token, silent_beat)
        OR is_doubted AND quorate_overdue(seen.doubted_at, seen.ttl_ms) > 0
    THEN
        -- First, so that a locked row delays no other lock.
        PERFORM FROM quorate_locks WHERE name = lock_name FOR NO KEY UPDATE;
        is_row_locked := FOUND;
        PERFORM set_config('lock_timeout', '2s', true);
        -- Orders the tokens, and orders a takeover with the fenced writes of quorate_commit.
        PERFORM pg_advisory_xact_lock('quorate_locks'::regclass::oid::int, -2);
        new_token := quorate_next_token();
        INSERT INTO quorate_locks AS held (name, owner, ttl_ms, token, timed_token, beat, beat_at)
            SELECT lock_name, new_owner, new_ttl_ms, new_token, new_token, 0, clock_timestamp()
            -- Waiting for a row that has appeared meanwhile could deadlock, so the caller tries again instead.
            WHERE is_row_locked OR NOT EXISTS (SELECT FROM quorate_locks WHERE name = lock_name)
        ON CONFLICT (name) DO UPDATE
            -- Schema version 1 draws its tokens without the advisory lock, so draw again now that the row is locked.
            SET (token, timed_token) = (SELECT drawn, drawn FROM quorate_next_token() AS drawn),
                owner = new_owner, ttl_ms = new_ttl_ms, beat = 0, beat_at = clock_timestamp()
            WHERE held.owner IS NULL OR (held.token, held.beat) = (seen.token, seen.beat);
        is_new := FOUND;
        SELECT * INTO seen FROM quorate_locks WHERE name = lock_name;
    ELSIF NOT is_doubted AND quorate_overdue(seen.beat_at, seen.ttl_ms) > 0 THEN
        UPDATE quorate_locks SET doubted_token = seen.token, doubted_beat = seen.beat, doubted_at = clock_timestamp()
            WHERE name = lock_name;
    END IF;
    owner := seen.owner; token := seen.token; beat := seen.beat; ttl_ms := seen.ttl_ms;
    CALL quorate_end();
END $$;

-- The beat -1 lets quorate_sweep_locks delete the row later. An older release needs the row while it uses the lock.
CREATE OR REPLACE PROCEDURE quorate_release(
    lock_name text, lock_token bigint, lock_owner text, INOUT is_released boolean DEFAULT false
) LANGUAGE plpgsql AS $$
BEGIN
    CALL quorate_begin();
    UPDATE quorate_locks SET owner = NULL, beat = -1, beat_at = clock_timestamp()
        WHERE name = lock_name AND token = lock_token AND owner = coalesce(lock_owner, owner);
    is_released := FOUND;
    CALL quorate_end();
END $$;

-- Extends all due locks of a process, and reads the locks and records in the ranges that it waits for.
-- `extended` is null for a row that another transaction has locked. A free lock or a record has no beat.
CREATE OR REPLACE PROCEDURE quorate_poll(
    lock_names text[], lock_tokens bigint[], lock_owners text[], range_starts text[], range_ends text[],
    INOUT extended boolean[] DEFAULT NULL, INOUT ranges bigint[] DEFAULT NULL, INOUT names text[] DEFAULT NULL,
    INOUT versions bigint[] DEFAULT NULL, INOUT beats bigint[] DEFAULT NULL, INOUT ttls bigint[] DEFAULT NULL
) LANGUAGE plpgsql AS $$
BEGIN
    CALL quorate_begin();
    WITH asked AS (
        SELECT a.*, coalesce(
            (SELECT l.token = a.token AND l.owner = coalesce(a.owner, l.owner) FROM quorate_locks l WHERE l.name = a.name),
            false
        ) AS is_held
        FROM unnest(lock_names, lock_tokens, lock_owners) WITH ORDINALITY AS a (name, token, owner, place)
    ), locked AS (
        SELECT l.name FROM asked, LATERAL (
            -- The row may have changed since the snapshot.
            SELECT name FROM quorate_locks WHERE name = asked.name AND token = asked.token AND owner IS NOT NULL
            FOR NO KEY UPDATE SKIP LOCKED
        ) AS l WHERE is_held
    ), done AS (
        UPDATE quorate_locks SET beat = beat + 1, beat_at = clock_timestamp()
        WHERE name = ANY (ARRAY(SELECT name FROM locked)) RETURNING name
    )
    SELECT array_agg(CASE WHEN NOT is_held THEN false WHEN name IN (SELECT name FROM done) THEN true END ORDER BY place)
    INTO extended FROM asked;

    SELECT array_agg(place), array_agg(name), array_agg(version), array_agg(beat), array_agg(ttl_ms)
    INTO ranges, names, versions, beats, ttls
    FROM unnest(range_starts, range_ends) WITH ORDINALITY AS r (low, high, place), LATERAL (
        SELECT name, token AS version, CASE WHEN owner IS NOT NULL THEN beat END AS beat, ttl_ms FROM quorate_locks
        WHERE name COLLATE "C" >= low AND name COLLATE "C" < high
        UNION ALL
        SELECT name, version, NULL, NULL FROM quorate_records WHERE name COLLATE "C" >= low AND name COLLATE "C" < high
        OFFSET 0
    ) AS matching;
    CALL quorate_end();
END $$;

CREATE OR REPLACE PROCEDURE quorate_swap(
    record_name text, old_version bigint, new_value bytea, INOUT is_swapped boolean DEFAULT false
) LANGUAGE plpgsql AS $$
BEGIN
    CALL quorate_begin();
    IF old_version = 0 THEN
        INSERT INTO quorate_records VALUES (record_name, new_value, 1) ON CONFLICT DO NOTHING;
    ELSE
        UPDATE quorate_records SET value = new_value, version = version + 1
            WHERE name = record_name AND version = old_version;
    END IF;
    is_swapped := FOUND;
    CALL quorate_end();
END $$;

