-- Deletes what is no longer needed. Losing these commits does no harm, so they don't wait for a disk or a standby.

-- Deletes the rows of locks that were released or have expired more than 5 minutes ago.
--
-- A jump of the server's clock must not free a live lock. As in quorate_try_acquire, one sweep therefore records its doubt,
-- and a later one deletes the row if there was no heartbeat for another TTL. Only a day's silence needs no such proof.
CREATE OR REPLACE PROCEDURE quorate_sweep_locks() LANGUAGE plpgsql AS $$
BEGIN
    CALL quorate_begin();
    PERFORM set_config('synchronous_commit', 'off', true);
    WITH old AS (
        SELECT *, (token, beat) IS NOT DISTINCT FROM (doubted_token, doubted_beat) AS is_doubted FROM quorate_locks
        WHERE CASE WHEN owner IS NULL THEN beat = -1 AND quorate_overdue(beat_at, 0) > 300
            ELSE quorate_overdue(beat_at, ttl_ms) > 300 END
        LIMIT 10000 FOR UPDATE SKIP LOCKED
    ), gone AS (
        SELECT name FROM old WHERE owner IS NULL
            OR is_doubted AND quorate_overdue(doubted_at, ttl_ms) > 0
            OR timed_token = token AND quorate_overdue(beat_at, ttl_ms) > 86400
    ), deleted AS (
        DELETE FROM quorate_locks WHERE name = ANY (ARRAY(TABLE gone))
    )
    UPDATE quorate_locks SET doubted_token = token, doubted_beat = beat, doubted_at = clock_timestamp()
    WHERE name = ANY (ARRAY(SELECT name FROM old WHERE NOT is_doubted EXCEPT TABLE gone));
    CALL quorate_end();
END $$;

-- The revision of the oldest commit, by bisection.
CREATE OR REPLACE FUNCTION quorate_oldest() RETURNS bigint LANGUAGE plpgsql STABLE AS $$
DECLARE
    low bigint := 0;
    high bigint := (SELECT revision FROM quorate_head());
    middle bigint;
BEGIN
    WHILE low < high LOOP
        middle := (low + high) / 2;
        IF quorate_retains(middle) THEN high := middle; ELSE low := middle + 1; END IF;
    END LOOP;
    RETURN high;
END $$;

-- Deletes changes and turns that are older than 5 minutes. It commits in small steps, for at most a second.
--
-- Rows that are dated more than 5 minutes ahead go too, or a clock that was once wrong would stop all trimming.
CREATE OR REPLACE PROCEDURE quorate_trim() LANGUAGE plpgsql AS $$
DECLARE
    began timestamptz := clock_timestamp();
    old timestamptz := began - interval '5 min';
    ahead timestamptz := began + interval '5 min';
    oldest bigint;
    cut bigint;
BEGIN
    LOOP
        CALL quorate_begin();
        PERFORM set_config('synchronous_commit', 'off', true);
        EXIT WHEN NOT pg_try_advisory_xact_lock('quorate_changes'::regclass::oid::int, -2);
        oldest := coalesce(cut, quorate_oldest());
        SELECT max(revision) INTO cut FROM (
            SELECT revision FROM quorate_commits WHERE revision > oldest AND revision <= oldest + 256
                AND (at < old OR at > ahead) OFFSET 0
        ) AS next;
        DELETE FROM quorate_changes WHERE revision > oldest AND revision <= cut;
        DELETE FROM quorate_commits WHERE revision >= oldest AND revision < cut;
        CONTINUE WHEN cut IS NOT NULL AND clock_timestamp() < began + interval '1 s';
        DELETE FROM quorate_turns WHERE until < old OR until > ahead;
        EXIT;
    END LOOP;
    CALL quorate_end();
END $$;

