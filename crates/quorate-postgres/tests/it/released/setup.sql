-- Several processes may run this at the same time.
SELECT pg_advisory_xact_lock(hashtext('quorate'));

-- The holder of each lock. A free lock keeps its row.
CREATE TABLE IF NOT EXISTS quorate_locks (
    name text PRIMARY KEY,
    owner text,
    ttl_ms bigint NOT NULL,
    token bigint NOT NULL,
    beat bigint NOT NULL
);

CREATE SEQUENCE IF NOT EXISTS quorate_tokens;

-- What jobs and failover remember.
CREATE TABLE IF NOT EXISTS quorate_records (
    name text PRIMARY KEY,
    value bytea NOT NULL,
    version bigint NOT NULL
);

-- The newest token that each lock has shown in this database.
CREATE TABLE IF NOT EXISTS quorate_fences (
    name text PRIMARY KEY,
    token bigint NOT NULL
);

-- Makes `lock_token` the newest one. Returns false if there is one that is not older.
CREATE OR REPLACE FUNCTION quorate_begin_fence(lock_name text, lock_token bigint) RETURNS boolean
LANGUAGE plpgsql SET lock_timeout = '1s' AS $$
BEGIN
    INSERT INTO quorate_fences VALUES (lock_name, lock_token)
        ON CONFLICT (name) DO UPDATE SET token = EXCLUDED.token
        WHERE quorate_fences.token < EXCLUDED.token;
    RETURN FOUND;
END $$;

-- Fails unless `lock_token` is the newest token of the lock. Until the end of the transaction no higher one counts.
CREATE OR REPLACE FUNCTION quorate_fence(lock_name text, lock_token bigint) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    area int := hashtext('quorate/' || lock_name);
    mark int := (lock_token & 2147483647)::int;
BEGIN
    -- So that a later holder finds the connection.
    PERFORM pg_advisory_xact_lock_shared(area, mark);
    PERFORM FROM quorate_fences WHERE name = lock_name AND token = lock_token FOR SHARE;
    IF FOUND THEN RETURN; END IF;
    -- This is the first transaction of a new holder, or one of an old holder.
    LOOP
        BEGIN
            IF EXISTS (SELECT FROM quorate_fences WHERE name = lock_name AND token < lock_token)
                AND coalesce(current_setting('quorate.old_holder', true), '') <> 'wait'
            THEN
                PERFORM pg_terminate_backend(pid) FROM pg_locks
                    WHERE locktype = 'advisory' AND objsubid = 2
                        AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
                        AND classid::bigint = area::bigint & 4294967295
                        -- Tokens grow by less than 2^30 between two holders.
                        AND (mark - objid::bigint) & 2147483647 BETWEEN 1 AND 1073741823;
            END IF;
        EXCEPTION WHEN insufficient_privilege THEN
            -- The old holder has another role. Its transaction is awaited.
        END;
        BEGIN
            IF quorate_begin_fence(lock_name, lock_token) THEN RETURN; END IF;
            EXIT;
        EXCEPTION WHEN lock_not_available THEN
            -- An old holder has begun a transaction meanwhile.
        END;
    END LOOP;
    -- Another transaction of this holder may have been the first one.
    PERFORM FROM quorate_fences WHERE name = lock_name AND token = lock_token FOR SHARE;
    IF FOUND THEN RETURN; END IF;
    RAISE EXCEPTION 'another process has the lock % by now', lock_name USING ERRCODE = 'QR001',
        HINT = 'If the locks have moved to another store, delete the row of the lock in quorate_fences.';
END $$;
