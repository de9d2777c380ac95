-- How every statement begins and ends.

-- A pooler may lead to a former primary, whose data is stale.
CREATE OR REPLACE FUNCTION quorate_require_primary() RETURNS void LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF current_setting('transaction_read_only') = 'on' THEN
        RAISE read_only_sql_transaction USING MESSAGE = 'the server does not allow writes, so its data may be stale',
            HINT = 'Connect to the primary server.';
    END IF;
END $$;

-- Clients pass the first argument of each call through this. Behind a pooler, any statement may meet another search path.
CREATE OR REPLACE FUNCTION quorate_in_schema(argument anyelement, expected text) RETURNS anyelement
LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF to_regclass('quorate_locks') IS DISTINCT FROM to_regclass(format('%I.quorate_locks', expected)) THEN
        RAISE 'the search path % no longer leads to the schema %', current_setting('search_path'), expected
            USING ERRCODE = 'QR004', HINT = 'Restore the search path, or restart this process.';
    END IF;
    RETURN argument;
END $$;

-- All our reads end with this. One that has waited for a restore would see the new tables as empty, because they are
-- newer than its snapshot. Row security without a policy hides all rows, too.
CREATE OR REPLACE FUNCTION quorate_end_read(table_name text) RETURNS void LANGUAGE plpgsql STABLE AS $$
BEGIN
    PERFORM quorate_require_primary();
    PERFORM FROM pg_class WHERE oid = to_regclass(table_name) AND relfilenode = pg_relation_filenode(oid);
    IF NOT FOUND THEN
        RAISE serialization_failure USING MESSAGE = format('the table %s was replaced during the read', table_name);
    END IF;
    IF row_security_active(table_name) THEN
        PERFORM FROM pg_policy WHERE polrelid = to_regclass(table_name);
        IF NOT FOUND THEN
            RAISE 'row security hides all rows of the table %', table_name
                USING ERRCODE = 'QR005', HINT = 'Disable it on the quorate_* tables, or give this role BYPASSRLS.';
        END IF;
    END IF;
END $$;

-- Makes the current transaction durable. Neither of these settings waits for a synchronous standby, so a failover could lose
-- an acknowledged write.
CREATE OR REPLACE FUNCTION quorate_wait_for_standby() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF current_setting('synchronous_commit') IN ('off', 'local') THEN
        PERFORM set_config('synchronous_commit', 'on', true);
    END IF;
END $$;

-- All our writes are procedures that begin with this.
CREATE OR REPLACE PROCEDURE quorate_begin() LANGUAGE plpgsql AS $$
BEGIN
    COMMIT;
    SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
    PERFORM quorate_require_primary();
    -- Every statement looks up a few rows by key, also if its plan was made while the table was empty. For the same
    -- reason, lookups are subqueries rather than joins, whose order the planner could reverse.
    PERFORM set_config('plan_cache_mode', 'force_generic_plan', true), set_config('jit', 'off', true),
        set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true),
        set_config('lock_timeout', '2s', true), set_config('client_min_messages', 'warning', true);
    PERFORM quorate_wait_for_standby();
END $$;

-- A statement timeout would cancel the wait for a synchronous standby, and so reveal a commit that a failover can lose.
-- In that case the commit is left to the end of the statement, where the timeout no longer applies.
CREATE OR REPLACE FUNCTION quorate_may_commit() RETURNS boolean LANGUAGE sql STABLE AS $$
    SELECT current_setting('statement_timeout') = '0' OR current_setting('synchronous_standby_names') = ''
$$;

-- Our writes end with this, which commits at once, so that a stalled client holds no lock.
CREATE OR REPLACE PROCEDURE quorate_end() LANGUAGE plpgsql AS $$
BEGIN
    IF quorate_may_commit() THEN
        COMMIT;
    END IF;
END $$;

-- Ends the sleep of polls. Call it after quorate_end: a commit that notifies locks out all others that do, in the whole
-- server, so it must have no write whose disk or standby it would wait for.
CREATE OR REPLACE FUNCTION quorate_notify(channel text, payload text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    -- The queue fills up if some listener doesn't read.
    IF quorate_may_commit() AND pg_notification_queue_usage() < 0.1 THEN
        PERFORM pg_notify(channel, payload);
    END IF;
EXCEPTION WHEN OTHERS THEN
    -- The write has taken effect, so it must not fail.
    NULL;
END $$;

