-- Several processes may run this at the same time. Run it in one transaction: `psql -1 -f`.
SELECT pg_advisory_xact_lock(hashtext('quorate'));

-- The functions pin their search path to this schema. The end of the script restores the caller's.
SELECT set_config('quorate.search_path', current_setting('search_path'), true);
SELECT set_config('search_path', coalesce(quote_ident(current_schema()), current_setting('search_path')), true);

-- The holder of each lock, which increments `beat` with each renewal.
CREATE TABLE IF NOT EXISTS quorate_locks (
    name text PRIMARY KEY,
    owner text,
    ttl_ms bigint NOT NULL,
    token bigint NOT NULL,
    beat bigint NOT NULL
);

CREATE SEQUENCE IF NOT EXISTS quorate_tokens;

-- The records of jobs and failover.
CREATE TABLE IF NOT EXISTS quorate_records (
    name text PRIMARY KEY,
    value bytea NOT NULL,
    version bigint NOT NULL
);

-- The newest token of each lock that this database has seen.
CREATE TABLE IF NOT EXISTS quorate_fences (
    name text PRIMARY KEY,
    token bigint NOT NULL
);

-- Replacing or deleting a token waits for the transactions that were fenced with it.
CREATE OR REPLACE FUNCTION quorate_drain() RETURNS trigger LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
BEGIN
    PERFORM pg_advisory_xact_lock(hashtext(TG_RELID || '/' || OLD.name), (OLD.token & 2147483647)::int);
    RETURN NULL;
END $$;

-- Schema version 2. These statements lock the tables even if they change nothing, so they run only once.
DO $$
BEGIN
    IF EXISTS (SELECT FROM pg_trigger WHERE tgrelid = 'quorate_fences'::regclass AND tgname = 'quorate_drain') THEN
        RETURN;
    END IF;
    -- The ID of the lock store that issued the token.
    ALTER TABLE quorate_fences ADD COLUMN IF NOT EXISTS store text;
    BEGIN
        CREATE TRIGGER quorate_drain AFTER UPDATE OF token OR DELETE ON quorate_fences
            FOR EACH ROW EXECUTE FUNCTION quorate_drain();
    EXCEPTION WHEN duplicate_object THEN
        -- Another process has migrated since this transaction's snapshot.
        RETURN;
    END;
    -- `doubted_*`: a caller found this beat overdue at this time.
    ALTER TABLE quorate_locks
        ADD COLUMN IF NOT EXISTS beat_at timestamptz,
        ADD COLUMN IF NOT EXISTS doubted_token bigint,
        ADD COLUMN IF NOT EXISTS doubted_beat bigint,
        ADD COLUMN IF NOT EXISTS doubted_at timestamptz;

    -- The shared state. A key with a session is deleted with it.
    CREATE TABLE IF NOT EXISTS quorate_keys (
        key bytea PRIMARY KEY,
        value bytea NOT NULL,
        create_revision bigint NOT NULL,
        mod_revision bigint NOT NULL,
        version bigint NOT NULL,
        session bigint
    ) WITH (fillfactor = 80);
    CREATE INDEX IF NOT EXISTS quorate_keys_session ON quorate_keys (session) WHERE session IS NOT NULL;

    -- `data` holds the responses for retries. Their provisional revisions count from `base`.
    CREATE TABLE IF NOT EXISTS quorate_sessions (
        id bigint PRIMARY KEY,
        version bigint NOT NULL,
        ttl_ms bigint NOT NULL,
        used_at timestamptz NOT NULL,
        base bigint NOT NULL,
        data bytea NOT NULL
    ) WITH (fillfactor = 50);

    -- The recent changes, for watches. A deleted key has no value.
    CREATE TABLE IF NOT EXISTS quorate_changes (
        revision bigint,
        part int,
        key bytea NOT NULL,
        value bytea,
        PRIMARY KEY (revision, part)
    );

    -- A process that keeps losing the race for a key or a lock reserves the next turn.
    CREATE UNLOGGED TABLE IF NOT EXISTS quorate_turns (
        key bytea PRIMARY KEY,
        writer bigint NOT NULL,
        waiting_since timestamptz NOT NULL,
        until timestamptz NOT NULL
    );

    -- The revision after each recent commit. All changes after the lowest one are retained. Appending is faster than
    -- updating one row, whose old versions pile up beside a long transaction.
    CREATE TABLE IF NOT EXISTS quorate_commits (revision bigint PRIMARY KEY, at timestamptz NOT NULL);
END $$;

-- Schema version 3.
DO $$
BEGIN
    IF NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = 'quorate_locks'::regclass AND attname = 'timed_token') THEN
        -- Equals `token` if the holder's heartbeats set `beat_at`. Those of schema version 1 don't.
        ALTER TABLE quorate_locks ADD COLUMN IF NOT EXISTS timed_token bigint;
    END IF;
END $$;

-- Schema version 8.
DO $$
DECLARE
    granted record;
BEGIN
    IF NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = 'quorate_sessions'::regclass AND attname = 'check_at') THEN
        -- The session doesn't expire before `check_at`. Only sweeps advance it, so that a renewal changes no index.
        -- `doubted_*`: a sweep found this version overdue at this `uptime`.
        ALTER TABLE quorate_sessions
            ADD COLUMN IF NOT EXISTS check_at timestamptz NOT NULL DEFAULT '-infinity',
            ADD COLUMN IF NOT EXISTS doubted_version bigint,
            ADD COLUMN IF NOT EXISTS doubted_at interval;
    END IF;
    IF NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = 'quorate_keys'::regclass AND attname = 'expires_at') THEN
        -- The deadline of a key with a TTL.
        ALTER TABLE quorate_keys ADD COLUMN IF NOT EXISTS expires_at timestamptz;
    END IF;
    IF to_regclass('quorate_sweeps') IS NULL THEN
        -- When the sessions were last swept, since when the sweeps have had no gap, and their total time without gaps.
        CREATE TABLE quorate_sweeps (
            only_row boolean PRIMARY KEY CHECK (only_row),
            swept_at timestamptz NOT NULL,
            steady_since timestamptz NOT NULL,
            uptime interval NOT NULL
        );
        -- Whoever uses the sessions needs this table too.
        FOR granted IN
            SELECT privilege_type, CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END AS role
            FROM pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner))) WHERE oid = 'quorate_sessions'::regclass
        LOOP
            EXECUTE format('GRANT %s ON quorate_sweeps TO %s', granted.privilege_type, granted.role);
        END LOOP;
    END IF;
END $$;

