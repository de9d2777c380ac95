
-- Returns the sessions that have expired. The caller closes those that still have these versions.
--
-- A session expires once it has been idle for its TTL by the server's clock, and the sweeps have had no gap for the last
-- half of that time. An outage, a stall of the commits and a jump of the clock all show as a gap, so none of them ends a
-- session whose process renews it. After 5 more minutes the clock is enough, so that short-lived programs clean up too.
CREATE OR REPLACE PROCEDURE quorate_sweep_sessions(
    sessions_max bigint, INOUT ids bigint[] DEFAULT '{}', INOUT versions bigint[] DEFAULT '{}'
) LANGUAGE plpgsql AS $$
DECLARE
    began timestamptz := clock_timestamp();
    steady timestamptz;
    due record;
    ends_at timestamptz;
BEGIN
    CALL quorate_begin();
    -- One sweep serves all processes, and an idle database gets no writes.
    IF (SELECT check_at FROM quorate_sessions ORDER BY check_at DESC LIMIT 1) IS NULL
        OR NOT pg_try_advisory_xact_lock('quorate_sweeps'::regclass::oid::int, -2)
    THEN
        CALL quorate_end();
        RETURN;
    END IF;
    PERFORM FROM quorate_sweeps WHERE only_row AND began - swept_at BETWEEN '-2 s' AND '400 ms';
    IF FOUND THEN
        CALL quorate_end();
        RETURN;
    END IF;
    INSERT INTO quorate_sweeps AS last VALUES (true, began, began)
    ON CONFLICT (only_row) DO UPDATE SET swept_at = began,
        steady_since = CASE WHEN began - last.swept_at BETWEEN '0 s' AND '2 s' THEN last.steady_since ELSE began END
    RETURNING steady_since INTO steady;

    -- The newest come first, so that a backlog of abandoned sessions cannot delay the end of a registration.
    FOR due IN
        SELECT id, version, used_at, ttl_ms * interval '1 ms' AS ttl FROM quorate_sessions
        WHERE check_at <= began ORDER BY check_at DESC LIMIT sessions_max FOR NO KEY UPDATE SKIP LOCKED
    LOOP
        ends_at := due.used_at + due.ttl;
        ends_at := least(greatest(ends_at, steady + due.ttl / 2), ends_at + interval '5 min');
        IF ends_at <= began THEN
            ids := ids || due.id;
            versions := versions || due.version;
        ELSE
            UPDATE quorate_sessions SET check_at = ends_at WHERE id = due.id;
        END IF;
    END LOOP;
    CALL quorate_end();
END $$;

