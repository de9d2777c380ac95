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

-- The next three functions return whether they have written. They never wait for a row that another transaction has
-- locked, because a whole batch would wait with them, and return null instead.

-- Takes a lock if it is free, or if its holder has been silent for a TTL: either the caller has timed `silent_beat`, or
-- an earlier caller has recorded its doubt.
CREATE OR REPLACE FUNCTION quorate_try_acquire(
    lock_name text, new_owner text, new_ttl_ms bigint, silent_token bigint, silent_beat bigint
) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
    -- With the table's type, a new connection would wait for the table before it has a lock timeout.
    seen record;
    has_row boolean;
    is_doubted boolean;
    new_token bigint;
BEGIN
    SELECT * INTO seen FROM quorate_locks WHERE name = lock_name;
    has_row := FOUND;
    is_doubted := (seen.token, seen.beat) IS NOT DISTINCT FROM (seen.doubted_token, seen.doubted_beat);
    IF seen.owner IS NULL OR (seen.token, seen.beat) = (silent_token, silent_beat)
        OR is_doubted AND quorate_overdue(seen.doubted_at, seen.ttl_ms) > 0
    THEN
        IF has_row THEN
            PERFORM FROM quorate_locks WHERE name = lock_name FOR NO KEY UPDATE SKIP LOCKED;
            IF NOT FOUND THEN RETURN NULL; END IF;
        END IF;
        -- Orders the tokens, and orders a takeover with the fenced writes of quorate_commit_keys.
        PERFORM pg_advisory_xact_lock('quorate_locks'::regclass::oid::int, -2);
        new_token := quorate_next_token();
        INSERT INTO quorate_locks AS held (name, owner, ttl_ms, token, timed_token, beat, beat_at)
            SELECT lock_name, new_owner, new_ttl_ms, new_token, new_token, 0, clock_timestamp()
            -- Waiting for a row that has appeared meanwhile could deadlock, so the caller tries again instead.
            WHERE has_row OR NOT EXISTS (SELECT FROM quorate_locks WHERE name = lock_name)
        ON CONFLICT (name) DO UPDATE
            SET token = new_token, timed_token = new_token,
                owner = new_owner, ttl_ms = new_ttl_ms, beat = 0, beat_at = clock_timestamp()
            WHERE held.owner IS NULL OR (held.token, held.beat) = (seen.token, seen.beat);
        RETURN FOUND;
    ELSIF NOT is_doubted AND quorate_overdue(seen.beat_at, seen.ttl_ms) > 0 THEN
        UPDATE quorate_locks SET doubted_token = seen.token, doubted_beat = seen.beat, doubted_at = clock_timestamp()
            WHERE name = (SELECT name FROM quorate_locks WHERE name = lock_name FOR NO KEY UPDATE SKIP LOCKED);
    END IF;
    RETURN false;
END $$;

-- Either the token or the owner may be null, and then matches any.
--
-- The beat -1 lets quorate_sweep_locks delete the row later.
CREATE OR REPLACE FUNCTION quorate_try_release(lock_name text, lock_token bigint, lock_owner text)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
    UPDATE quorate_locks SET owner = NULL, beat = -1, beat_at = clock_timestamp() WHERE name = (
        SELECT name FROM quorate_locks
        WHERE name = lock_name AND token = coalesce(lock_token, token) AND owner = coalesce(lock_owner, owner)
        FOR NO KEY UPDATE SKIP LOCKED
    );
    IF FOUND THEN RETURN true; END IF;
    PERFORM FROM quorate_locks
        WHERE name = lock_name AND token = coalesce(lock_token, token) AND owner = coalesce(lock_owner, owner);
    RETURN CASE WHEN NOT FOUND THEN false END;
END $$;

-- Without a new value, it deletes the record.
--
-- A record must not repeat the versions of a deleted one. Each write of that one has used up a transaction ID, so a new
-- record starts at its own. The shift covers the writes that have committed since this transaction got its ID.
CREATE OR REPLACE FUNCTION quorate_try_swap(record_name text, old_version bigint, new_value bytea)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
    IF new_value IS NULL THEN
        DELETE FROM quorate_records WHERE name = (
            SELECT name FROM quorate_records WHERE name = record_name AND version = old_version FOR UPDATE SKIP LOCKED
        );
    ELSIF old_version = 0 THEN
        INSERT INTO quorate_records SELECT record_name, new_value, txid_current() << 20
            WHERE NOT EXISTS (SELECT FROM quorate_records WHERE name = record_name) ON CONFLICT DO NOTHING;
        RETURN FOUND;
    ELSE
        UPDATE quorate_records SET value = new_value, version = version + 1 WHERE name = (
            SELECT name FROM quorate_records WHERE name = record_name AND version = old_version FOR NO KEY UPDATE SKIP LOCKED
        );
    END IF;
    IF FOUND THEN RETURN true; END IF;
    PERFORM FROM quorate_records WHERE name = record_name AND version = old_version;
    RETURN CASE WHEN NOT FOUND THEN false END;
END $$;

-- Identifies a lock in quorate_turns. Its own row can't name the next holder, or waiters would hold up its heartbeats.
CREATE OR REPLACE FUNCTION quorate_turn_key(lock_name text) RETURNS bytea LANGUAGE sql STABLE AS $$
    SELECT decode('00', 'hex') || convert_to('quorate/lock/' || lock_name, 'UTF8')
$$;

-- A turn that ends far ahead is from before a jump of the clock.
CREATE OR REPLACE FUNCTION quorate_turn_lasts(until timestamptz) RETURNS boolean LANGUAGE sql AS $$
    SELECT until BETWEEN clock_timestamp() AND clock_timestamp() + interval '1 min'
$$;

-- `what` has become free: the `lock`, or its `turn`.
CREATE OR REPLACE FUNCTION quorate_notify_waiters(what text, lock_name text) RETURNS void LANGUAGE sql AS $$
    SELECT quorate_notify('quorate_locks', what || ' ' || encode(sha256(convert_to(lock_name, 'UTF8')), 'hex'))
$$;

-- Commits the releases, acquisitions and record swaps of a process together. Each array has an element for each of them.
-- `numbers` has the token to release, the token of a silent holder, or the version of a record.
--
-- An acquisition also returns the holder, and in `turns` whether the next turn is its own; null if it is nobody's.
--
-- A batch waits only for the advisory lock, then for new records, and then for turns, each in the order of their names. So
-- two batches can't deadlock.
CREATE OR REPLACE PROCEDURE quorate_write_locks(
    kinds text[], names text[], owners text[], numbers bigint[], silent_beats bigint[], ttls bigint[],
    waited_ms bigint[], turn_ms bigint[], new_values bytea[],
    INOUT written boolean[] DEFAULT NULL, INOUT turns boolean[] DEFAULT NULL, INOUT holders text[] DEFAULT NULL,
    INOUT held_tokens bigint[] DEFAULT NULL, INOUT held_beats bigint[] DEFAULT NULL, INOUT held_ttls bigint[] DEFAULT NULL
) LANGUAGE plpgsql AS $$
DECLARE
    n int;
    held record;
    since timestamptz;
    free_locks text[];
    free_turns text[];
    has_command boolean := false;
BEGIN
    CALL quorate_begin();
    written := array_fill(NULL::boolean, ARRAY[cardinality(names)]);
    turns := written;
    holders := written::text[];
    held_tokens := holders::bigint[];
    held_beats := held_tokens;
    held_ttls := held_tokens;
    FOR n IN
        SELECT place FROM generate_subscripts(names, 1) AS place
        ORDER BY array_position('{release, acquire, swap}', kinds[place]), names[place] COLLATE "C", place
    LOOP
        IF kinds[n] = 'release' THEN
            written[n] := quorate_try_release(names[n], numbers[n], owners[n]);
            IF written[n] AND EXISTS (
                SELECT FROM quorate_turns WHERE key = quorate_turn_key(names[n]) AND quorate_turn_lasts(until)
            ) THEN
                free_locks := free_locks || names[n];
            END IF;
        ELSIF kinds[n] = 'swap' THEN
            written[n] := quorate_try_swap(names[n], numbers[n], new_values[n]);
            has_command := has_command OR written[n] AND right(names[n], 10) = E'\\0commands';
        ELSE
            turns[n] := (
                SELECT writer = hashtextextended(owners[n], 0) FROM quorate_turns
                WHERE key = quorate_turn_key(names[n]) AND quorate_turn_lasts(until)
            );
            written[n] := CASE WHEN NOT turns[n] THEN false
                ELSE quorate_try_acquire(names[n], owners[n], ttls[n], numbers[n], silent_beats[n]) END;
            SELECT * INTO held FROM quorate_locks WHERE name = names[n];
            holders[n] := held.owner;
            held_tokens[n] := held.token;
            held_beats[n] := held.beat;
            held_ttls[n] := held.ttl_ms;
        END IF;
    END LOOP;
    FOR n IN SELECT place FROM generate_subscripts(names, 1) AS place ORDER BY names[place] COLLATE "C", place LOOP
        IF turn_ms[n] > 0 AND holders[n] IS DISTINCT FROM owners[n] THEN
            -- The caller that has waited longest goes next. The others must not lock its row, which would hold it up.
            since := now() - waited_ms[n] * interval '1 ms';
            CONTINUE WHEN turns[n] IS false AND EXISTS (
                SELECT FROM quorate_turns WHERE key = quorate_turn_key(names[n]) AND waiting_since <= since
            );
            INSERT INTO quorate_turns AS turn VALUES (
                quorate_turn_key(names[n]), hashtextextended(owners[n], 0), since, clock_timestamp() + turn_ms[n] * interval '1 ms'
            )
            ON CONFLICT (key) DO UPDATE
                SET writer = EXCLUDED.writer, waiting_since = EXCLUDED.waiting_since, until = EXCLUDED.until
                WHERE turn.writer = EXCLUDED.writer OR turn.waiting_since > EXCLUDED.waiting_since
                    OR NOT quorate_turn_lasts(turn.until);
            turns[n] := FOUND;
        ELSIF turns[n] OR kinds[n] = 'release' AND numbers[n] IS NULL THEN
            -- The caller has the lock, or has stopped waiting.
            DELETE FROM quorate_turns WHERE key = quorate_turn_key(names[n]) AND writer = hashtextextended(owners[n], 0);
            IF FOUND THEN
                free_turns := free_turns || names[n];
            END IF;
        END IF;
    END LOOP;
    CALL quorate_end();
    IF free_locks IS NOT NULL OR free_turns IS NOT NULL THEN
        PERFORM quorate_notify_waiters('lock', name) FROM unnest(free_locks) AS name;
        PERFORM quorate_notify_waiters('turn', name) FROM unnest(free_turns) AS name;
    END IF;
    IF has_command THEN
        PERFORM quorate_notify('quorate_commands', '');
    END IF;
END $$;

-- Returns whether each lock was extended; null if another transaction has locked its row.
CREATE OR REPLACE FUNCTION quorate_try_extend(
    lock_names text[], lock_tokens bigint[], lock_owners text[], OUT extended boolean[]
) LANGUAGE plpgsql AS $$
BEGIN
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
END $$;

-- Extends all due locks of a process.
--
-- A commit keeps its rows locked while it waits for a disk or a standby. So that the next heartbeat `may_overlap` with this
-- one, the beats are committed without that wait: seeing them early can only delay a takeover. A second transaction then
-- logs a row lock that blocks no heartbeat, and its commit makes all earlier ones durable. This is only for primaries,
-- because while a standby is missing, each such heartbeat leaves a server process waiting.
CREATE OR REPLACE PROCEDURE quorate_heartbeat(
    lock_names text[], lock_tokens bigint[], lock_owners text[], may_overlap boolean, INOUT extended boolean[] DEFAULT NULL
) LANGUAGE plpgsql AS $$
BEGIN
    CALL quorate_begin();
    extended := quorate_try_extend(lock_names, lock_tokens, lock_owners);
    IF may_overlap AND true = ANY (extended) THEN
        PERFORM set_config('synchronous_commit', 'off', true);
        CALL quorate_begin();
        PERFORM FROM quorate_locks WHERE name = lock_names[array_position(extended, true)] FOR KEY SHARE;
        IF NOT FOUND THEN
            RAISE serialization_failure USING MESSAGE = 'a lock was deleted during its heartbeat';
        END IF;
    END IF;
    CALL quorate_end();
END $$;

