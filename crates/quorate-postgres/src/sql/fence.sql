-- A fenced transaction holds a shared advisory lock on (hash of the table and the lock's name, low bits of its token).

-- Makes `lock_token` the newest token, once the transactions of earlier holders have ended.
CREATE OR REPLACE FUNCTION quorate_claim(
    lock_name text, lock_token bigint, store_id text, patience_ms bigint DEFAULT 3000
) RETURNS void LANGUAGE plpgsql SET search_path FROM CURRENT SET lock_timeout = '200ms' AS $$
DECLARE
    area int := hashtext('quorate_fences'::regclass::oid || '/' || lock_name);
    mark int := lock_token & 2147483647;
    deadline timestamptz := clock_timestamp() + greatest(patience_ms, 300) * interval '1 ms';
    -- If this fails, a later holder is claiming. Otherwise it lets a later holder find this connection.
    is_marked boolean := pg_try_advisory_xact_lock_shared(area, mark);
    -- Until this claim is committed, only its locks show its token, so a second one has the high bits.
    high_area int := hashtext('quorate_fences'::regclass::oid || '/' || lock_name || '/high');
    fence quorate_fences;
    blocker record;
    blockers text[];
BEGIN
    PERFORM pg_try_advisory_xact_lock_shared(high_area, ((lock_token >> 31) & 2147483647)::int);
    LOOP
        BEGIN
            SELECT * INTO fence FROM quorate_fences WHERE name = lock_name;
            IF area <> hashtext('quorate_fences'::regclass::oid || '/' || lock_name) THEN
                RAISE serialization_failure USING MESSAGE = 'the table quorate_fences was replaced during the claim';
            ELSIF fence.store <> store_id THEN
                RAISE 'the tokens of the lock % come from another store', lock_name USING ERRCODE = 'QR002',
                    HINT = 'Once the old store is gone, delete the row of the lock in quorate_fences.';
            ELSIF fence.token > lock_token OR NOT is_marked THEN
                RAISE 'another process now holds the lock %', lock_name USING ERRCODE = 'QR001',
                    HINT = 'If the locks have moved to another store, delete the row of the lock in quorate_fences.';
            ELSIF fence.token = lock_token THEN
                IF store_id IS NULL OR fence.store = store_id THEN RETURN; END IF;
                -- A fence has stored this token, without knowing its store.
                UPDATE quorate_fences SET store = store_id WHERE name = lock_name AND token = lock_token AND store IS NULL;
                IF FOUND THEN RETURN; END IF;
            END IF;
            -- One claim at a time.
            PERFORM pg_advisory_xact_lock(area, -1);
            SELECT * INTO fence FROM quorate_fences WHERE name = lock_name FOR UPDATE;
            IF fence.token >= lock_token OR fence.store <> store_id THEN
                -- Release these locks, and look again.
                RAISE lock_not_available;
            END IF;
            -- Waits like the trigger `quorate_drain`, which doesn't fire with `session_replication_role = replica`.
            PERFORM pg_advisory_xact_lock(area, (fence.token & 2147483647)::int);
            INSERT INTO quorate_fences AS old (name, token, store) VALUES (lock_name, lock_token, store_id)
                ON CONFLICT (name) DO UPDATE SET token = lock_token, store = coalesce(store_id, old.store)
                WHERE old.token < lock_token;
            IF FOUND THEN RETURN; END IF;
        EXCEPTION WHEN lock_not_available THEN
            NULL;
        END;
        blockers := NULL;
        PERFORM pg_stat_clear_snapshot();
        FOR blocker IN
            WITH marks AS MATERIALIZED (
                SELECT pid, classid::bigint, objid::bigint FROM pg_locks
                WHERE locktype = 'advisory' AND objsubid = 2 AND mode = 'ShareLock' AND pid <> pg_backend_pid()
                    AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
            )
            SELECT low.pid, usename,
                -- A transaction that has made no claim is known only if it has the stored token.
                CASE WHEN high.objid IS NULL THEN fence.token < lock_token AND low.objid = fence.token & 2147483647
                    ELSE (high.objid << 31) + low.objid < lock_token END AS is_older
            FROM marks low
            LEFT JOIN marks high ON high.pid = low.pid AND high.classid = high_area::bigint & 4294967295
            LEFT JOIN pg_stat_activity activity ON activity.pid = low.pid
            WHERE low.classid = area::bigint & 4294967295
        LOOP
            blockers := blockers || format('PID %s of the role %s', blocker.pid, blocker.usename);
            BEGIN
                IF blocker.is_older AND coalesce(current_setting('quorate.old_holder', true), '') <> 'wait' THEN
                    PERFORM pg_terminate_backend(blocker.pid);
                END IF;
            EXCEPTION WHEN insufficient_privilege THEN
                NULL;
            END;
        END LOOP;
        IF clock_timestamp() > deadline THEN
            RAISE 'the fence of the lock % is blocked by %', lock_name,
                coalesce(array_to_string(blockers, ', '), 'a transaction on quorate_fences')
                USING ERRCODE = 'QR003', HINT = 'If that is an earlier holder, grant pg_signal_backend to this role. '
                    'If it is this holder, claim the lock before its first transaction.';
        END IF;
    END LOOP;
END $$;

-- Claims in a transaction of its own.
CREATE OR REPLACE PROCEDURE quorate_claim_first(
    lock_name text, lock_token bigint, store_id text, patience_ms bigint DEFAULT 3000
) LANGUAGE plpgsql AS $$
BEGIN
    CALL quorate_begin();
    PERFORM quorate_claim(lock_name, lock_token, store_id, patience_ms);
    CALL quorate_end();
END $$;

-- Fails unless `lock_token` is the newest token of the lock. No higher one counts until the transaction ends.
CREATE OR REPLACE FUNCTION quorate_fence(lock_name text, lock_token bigint) RETURNS void
LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
-- Clients read this line, because the script of every release replaces this function: schema version 9
BEGIN
    -- A restore replaces the table, and with it the key of the advisory lock.
    LOCK TABLE quorate_fences IN ACCESS SHARE MODE;
    IF pg_try_advisory_xact_lock_shared(
        hashtext('quorate_fences'::regclass::oid || '/' || lock_name), (lock_token & 2147483647)::int
    ) THEN
        -- A statement of its own, so that its snapshot is taken after the lock.
        PERFORM FROM quorate_fences WHERE name = lock_name AND token = lock_token;
    END IF;
    IF NOT FOUND THEN
        PERFORM quorate_claim(lock_name, lock_token, NULL);
    END IF;
    IF current_setting('transaction_isolation') IN ('repeatable read', 'serializable') THEN
        -- Raises a serialization failure if the token has changed since this transaction's snapshot.
        INSERT INTO quorate_fences (name, token) VALUES (lock_name, lock_token) ON CONFLICT DO NOTHING;
    END IF;
END $$;

