
-- Returns the sessions that have expired. The caller closes those that still have these versions.
--
-- A session expires once it has been idle for its TTL by the server's clock, and its process has had half of that time to
-- renew it. An outage, a stall of the commits and a jump of the clock all show as a gap between two sweeps, so that half
-- is either the time since the last gap, or the time between the gaps since the session was found overdue. After 5 more
-- minutes, so that short-lived programs clean up too, a session with keys gets only the time to reconnect and retry, and one
-- without keys gets none.
CREATE OR REPLACE PROCEDURE quorate_sweep_sessions(
    sessions_max bigint, INOUT ids bigint[] DEFAULT '{}', INOUT versions bigint[] DEFAULT '{}'
) LANGUAGE plpgsql AS $$
DECLARE
    began timestamptz := clock_timestamp();
    gap_min CONSTANT interval := '2 s';
    sweep record;
    doubted interval;
    due record;
    ends_at timestamptz;
    up_since timestamptz;
    retried_at timestamptz;
BEGIN
    CALL quorate_begin();
    -- One sweep serves all processes, and an idle database gets no writes.
    IF (SELECT check_at FROM quorate_sessions ORDER BY check_at DESC LIMIT 1) IS NULL
        OR NOT pg_try_advisory_xact_lock('quorate_sweeps'::regclass::oid::int, -2)
    THEN
        CALL quorate_end();
        RETURN;
    END IF;
    PERFORM FROM quorate_sweeps WHERE only_row AND began - swept_at BETWEEN -gap_min AND '400 ms';
    IF FOUND THEN
        CALL quorate_end();
        RETURN;
    END IF;
    INSERT INTO quorate_sweeps AS last VALUES (true, began, began, '0 s')
    ON CONFLICT (only_row) DO UPDATE SET swept_at = began,
        steady_since = CASE WHEN began - last.swept_at BETWEEN '0 s' AND gap_min THEN last.steady_since ELSE began END,
        uptime = last.uptime + greatest('0 s', least(began - last.swept_at, gap_min))
    RETURNING * INTO sweep;

    -- That commit waits as a renewal does. The next one must not, because it locks the rows of live sessions.
    CALL quorate_begin();
    PERFORM set_config('synchronous_commit', 'off', true);
    -- The newest come first, so that a backlog of abandoned sessions cannot delay the end of a registration.
    FOR due IN
        SELECT id, version, used_at, doubted_version, doubted_at, ttl_ms * interval '1 ms' AS ttl FROM quorate_sessions
        WHERE check_at <= began ORDER BY check_at DESC LIMIT sessions_max FOR NO KEY UPDATE SKIP LOCKED
    LOOP
        ends_at := due.used_at + due.ttl;
        doubted := NULL;
        IF ends_at <= began THEN
            doubted := coalesce(CASE WHEN due.doubted_version = due.version THEN due.doubted_at END, sweep.uptime);
            up_since := least(sweep.steady_since, began - (sweep.uptime - doubted));
            retried_at := (SELECT up_since + interval '10 s' + due.ttl / 20 FROM quorate_keys WHERE session = due.id LIMIT 1);
            ends_at := least(up_since + due.ttl / 2, greatest(ends_at + interval '5 min', retried_at));
        END IF;
        IF ends_at <= began THEN
            ids := ids || due.id;
            versions := versions || due.version;
        ELSE
            UPDATE quorate_sessions SET check_at = ends_at, doubted_version = version, doubted_at = doubted WHERE id = due.id;
        END IF;
    END LOOP;
    CALL quorate_end();
END $$;

