SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;
CREATE PROCEDURE public.quorate_acquire(IN lock_name text, IN new_owner text, IN new_ttl_ms bigint, IN silent_token bigint, IN silent_beat bigint, INOUT owner text DEFAULT NULL::text, INOUT token bigint DEFAULT NULL::bigint, INOUT beat bigint DEFAULT NULL::bigint, INOUT ttl_ms bigint DEFAULT NULL::bigint, INOUT is_new boolean DEFAULT false)
    LANGUAGE plpgsql
    AS $$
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
CREATE PROCEDURE public.quorate_begin()
    LANGUAGE plpgsql
    AS $$
BEGIN
    COMMIT;
    SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
    PERFORM quorate_require_primary();
    -- Every statement looks up a few rows by key, also if its plan was made while the table was empty. For the same
    -- reason, lookups are subqueries rather than joins, whose order the planner could reverse.
    PERFORM set_config('plan_cache_mode', 'force_generic_plan', true), set_config('jit', 'off', true),
        set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true),
        set_config('lock_timeout', '2s', true), set_config('client_min_messages', 'warning', true);
    IF current_setting('synchronous_commit') = 'off' THEN
        PERFORM set_config('synchronous_commit', 'on', true);
    END IF;
END $$;
CREATE FUNCTION public.quorate_begin_fence(lock_name text, lock_token bigint) RETURNS boolean
    LANGUAGE plpgsql
    SET search_path TO 'public'
    AS $$
BEGIN
    PERFORM quorate_fence(lock_name, lock_token);
    RETURN true;
END $$;
CREATE FUNCTION public.quorate_claim(lock_name text, lock_token bigint, store_id text, patience_ms bigint DEFAULT 3000) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'public'
    SET lock_timeout TO '200ms'
    AS $$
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
CREATE PROCEDURE public.quorate_claim_first(IN lock_name text, IN lock_token bigint, IN store_id text, IN patience_ms bigint DEFAULT 3000)
    LANGUAGE plpgsql
    AS $$
BEGIN
    CALL quorate_begin();
    PERFORM quorate_claim(lock_name, lock_token, store_id, patience_ms);
    CALL quorate_end();
END $$;
CREATE PROCEDURE public.quorate_commit(IN read_keys bytea[], IN read_revisions bigint[], IN lock_names text[], IN lock_tokens bigint[], IN session_ids bigint[], IN session_versions bigint[], IN session_ttls bigint[], IN session_data bytea[], IN revisions bigint[], IN parts integer[], IN keys bytea[], IN new_values bytea[], IN creations bigint[], IN versions bigint[], IN owners bigint[], IN writer_id bigint, IN waited_ms bigint, INOUT base_revision bigint DEFAULT NULL::bigint, INOUT stale_keys bytea[] DEFAULT NULL::bytea[])
    LANGUAGE plpgsql
    AS $$
BEGIN
    CALL quorate_commit_keys(
        read_keys, read_revisions, lock_names, lock_tokens, session_ids, session_versions, session_ttls, session_data,
        revisions, parts, keys, new_values, creations, versions, owners, '{}', writer_id, waited_ms, base_revision, stale_keys
    );
END $$;
CREATE PROCEDURE public.quorate_commit_keys(IN read_keys bytea[], IN read_revisions bigint[], IN lock_names text[], IN lock_tokens bigint[], IN session_ids bigint[], IN session_versions bigint[], IN session_ttls bigint[], IN session_data bytea[], IN revisions bigint[], IN parts integer[], IN keys bytea[], IN new_values bytea[], IN creations bigint[], IN versions bigint[], IN owners bigint[], IN ttls bigint[], IN writer_id bigint, IN waited_ms bigint, INOUT base_revision bigint DEFAULT NULL::bigint, INOUT stale_keys bytea[] DEFAULT NULL::bytea[])
    LANGUAGE plpgsql
    AS $$
DECLARE
    provisional CONSTANT bigint := 4611686018427387904;
    commits CONSTANT oid := 'quorate_commits'::regclass;
    shift bigint;
    since timestamptz := clock_timestamp() - waited_ms * interval '1 ms';
BEGIN
    CALL quorate_begin();
    IF cardinality(lock_names) > 0 THEN
        -- No lock changes hands until this commit.
        PERFORM pg_advisory_xact_lock_shared('quorate_locks'::regclass::oid::int, -2);
    END IF;
    -- Commits are serial, so revisions become visible in order and a watch misses none.
    PERFORM pg_advisory_xact_lock(commits::int, -2);
    SELECT array_agg(key) INTO stale_keys FROM (
        SELECT key FROM unnest(read_keys, read_revisions) AS r (key, revision)
        WHERE r.revision <> coalesce(
            (SELECT mod_revision FROM quorate_keys k WHERE k.key = r.key AND (expires_at <= clock_timestamp()) IS NOT TRUE), 0
        )
        UNION
        SELECT key FROM quorate_turns WHERE key = ANY (keys)
            AND writer <> writer_id AND (waiting_since < since OR waited_ms = 0) AND until > clock_timestamp()
    ) AS stale;
    -- That may have waited for a restore, which replaces the tables and with them the keys of the advisory locks.
    IF commits <> 'quorate_commits'::regclass THEN
        RAISE serialization_failure USING MESSAGE = 'the tables were replaced during the commit';
    END IF;
    -- The writer that has waited longest goes next, however slow its connection is.
    IF waited_ms > 0 THEN
        DELETE FROM quorate_turns WHERE key = ANY (read_keys) AND writer = writer_id AND stale_keys IS NULL;
        INSERT INTO quorate_turns AS turn SELECT unnest(stale_keys), writer_id, since, clock_timestamp() + interval '200 ms'
        ON CONFLICT (key) DO UPDATE SET writer = writer_id, waiting_since = since, until = EXCLUDED.until
            WHERE turn.writer = writer_id OR turn.waiting_since > since OR turn.until < clock_timestamp();
    END IF;
    IF stale_keys IS NOT NULL OR EXISTS (
        SELECT FROM unnest(session_ids, session_versions) AS r (id, version)
        WHERE coalesce((SELECT s.version FROM quorate_sessions s WHERE s.id = r.id), 0) <> r.version
        UNION ALL
        SELECT FROM unnest(lock_names, lock_tokens) AS r (name, token)
        WHERE (SELECT l.owner FROM quorate_locks l WHERE l.name = r.name AND l.token = r.token) IS NULL
    ) THEN
        CALL quorate_end();
        RETURN;
    END IF;

    SELECT revision INTO base_revision FROM quorate_head();
    IF NOT FOUND THEN
        -- The tables are empty. This row says that all changes after revision 0 are retained.
        INSERT INTO quorate_commits VALUES (0, clock_timestamp()) RETURNING revision INTO base_revision;
    END IF;
    shift := base_revision - provisional;
    IF cardinality(keys) > 0 THEN
        WITH change AS (
            SELECT * FROM unnest(revisions, parts, keys, new_values, creations, versions, owners, ttls)
                AS c (revision, part, key, value, creation, version, session, ttl_ms)
        ), latest AS (
            SELECT DISTINCT ON (key) * FROM change ORDER BY key, revision DESC
        ), head AS (
            INSERT INTO quorate_commits VALUES (revisions[cardinality(revisions)] + shift, clock_timestamp())
        ), logged AS (
            INSERT INTO quorate_changes SELECT revision + shift, part, key, value FROM change
        ), deleted AS (
            DELETE FROM quorate_keys WHERE key = ANY (ARRAY(SELECT key FROM latest WHERE value IS NULL))
        )
        INSERT INTO quorate_keys
        SELECT key, value, creation + CASE WHEN creation >= provisional THEN shift ELSE 0 END, revision + shift, version, session,
            CASE
                WHEN ttl_ms > 0 THEN clock_timestamp() + ttl_ms * interval '1 ms'
                WHEN ttl_ms IS NULL AND session IS NULL
                    THEN (SELECT expires_at FROM quorate_keys k WHERE k.key = latest.key AND k.create_revision = creation)
            END
        FROM latest WHERE value IS NOT NULL
        ON CONFLICT (key) DO UPDATE SET value = EXCLUDED.value, create_revision = EXCLUDED.create_revision,
            mod_revision = EXCLUDED.mod_revision, version = EXCLUDED.version, session = EXCLUDED.session,
            expires_at = EXCLUDED.expires_at;
    END IF;
    IF cardinality(session_ids) > 0 THEN
        WITH used AS (
            SELECT * FROM unnest(session_ids, session_versions, session_ttls, session_data) AS s (id, version, ttl_ms, data)
        ), closed AS (
            DELETE FROM quorate_sessions WHERE id = ANY (ARRAY(SELECT id FROM used WHERE data IS NULL))
        )
        INSERT INTO quorate_sessions
        SELECT id, version + 1, ttl_ms, clock_timestamp(), base_revision, data, clock_timestamp() + ttl_ms * interval '1 ms'
        FROM used WHERE data IS NOT NULL
        ON CONFLICT (id) DO UPDATE
            SET version = EXCLUDED.version, used_at = EXCLUDED.used_at, base = EXCLUDED.base, data = EXCLUDED.data;
    END IF;
    CALL quorate_end();
END $$;
CREATE FUNCTION public.quorate_drain() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'public'
    AS $$
BEGIN
    PERFORM pg_advisory_xact_lock(hashtext(TG_RELID || '/' || OLD.name), (OLD.token & 2147483647)::int);
    RETURN NULL;
END $$;
CREATE PROCEDURE public.quorate_end()
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF current_setting('statement_timeout') = '0' OR current_setting('synchronous_standby_names') = '' THEN
        COMMIT;
    END IF;
END $$;
CREATE FUNCTION public.quorate_end_read(table_name text) RETURNS void
    LANGUAGE plpgsql STABLE
    AS $$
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
CREATE PROCEDURE public.quorate_expire(IN keys bytea[], INOUT has_backlog boolean DEFAULT false)
    LANGUAGE plpgsql
    AS $$
DECLARE
    keys_max CONSTANT int := 1024;
    sample_bytes CONSTANT bigint := 4194304;
    commits CONSTANT oid := 'quorate_commits'::regclass;
    next_revision bigint;
    deleted bigint;
BEGIN
    CALL quorate_begin();
    -- Only one process sweeps at a time, so that a write waits for only one batch.
    IF cardinality(keys) = 0 AND pg_try_advisory_xact_lock('quorate_keys'::regclass::oid::int, -2) THEN
        IF (SELECT indisvalid FROM pg_index WHERE indexrelid = to_regclass('quorate_keys_due')) THEN
            keys := ARRAY(SELECT key FROM quorate_keys WHERE expires_at <= now() ORDER BY expires_at LIMIT keys_max);
        ELSE
            -- Until a migration has built the index, each sweep reads random pages instead of the whole table.
            keys := ARRAY(
                SELECT key FROM quorate_keys
                TABLESAMPLE SYSTEM (100.0 * sample_bytes / greatest(pg_relation_size('quorate_keys'), sample_bytes))
                WHERE expires_at <= now() LIMIT keys_max
            );
        END IF;
    END IF;
    IF cardinality(keys) = 0 THEN
        CALL quorate_end();
        RETURN;
    END IF;
    PERFORM pg_advisory_xact_lock(commits::int, -2);
    SELECT revision + 1 INTO next_revision FROM quorate_head();
    IF commits <> 'quorate_commits'::regclass THEN
        RAISE serialization_failure USING MESSAGE = 'the tables were replaced during the expiry';
    END IF;
    -- A key may have been refreshed meanwhile. Deleting large values takes long, so a batch ends after 4 MiB.
    WITH overdue AS (
        SELECT k.key, sum(k.bytes) OVER (ROWS UNBOUNDED PRECEDING) AS bytes FROM unnest(keys) AS n (key),
            LATERAL (SELECT key, length(key) + length(value) AS bytes, expires_at FROM quorate_keys WHERE key = n.key LIMIT 1) AS k
        WHERE k.expires_at <= now() LIMIT keys_max
    ), gone AS (
        DELETE FROM quorate_keys WHERE key = ANY (ARRAY(SELECT key FROM overdue WHERE bytes <= 4194304)) RETURNING key
    )
    INSERT INTO quorate_changes SELECT next_revision, row_number() OVER () - 1, key, NULL FROM gone;
    GET DIAGNOSTICS deleted = ROW_COUNT;
    INSERT INTO quorate_commits SELECT next_revision, clock_timestamp() WHERE deleted > 0;
    has_backlog := deleted = keys_max OR deleted < cardinality(keys);
    CALL quorate_end();
END $$;
CREATE FUNCTION public.quorate_fence(lock_name text, lock_token bigint) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'public'
    AS $$
-- Clients read this line, because the script of every release replaces this function: schema version 8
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
CREATE FUNCTION public.quorate_head() RETURNS TABLE(revision bigint, stamp bigint)
    LANGUAGE sql STABLE
    AS $$
    SELECT revision, quorate_stamp(at) FROM quorate_commits ORDER BY revision DESC LIMIT 1
$$;
CREATE PROCEDURE public.quorate_heartbeat(IN lock_names text[], IN lock_tokens bigint[], IN lock_owners text[], IN may_overlap boolean, INOUT extended boolean[] DEFAULT NULL::boolean[])
    LANGUAGE plpgsql
    AS $$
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
CREATE FUNCTION public.quorate_held(low text, high text, after_name text, locks_max bigint) RETURNS TABLE(name text, owner text, ttl_ms bigint, token bigint, beat bigint)
    LANGUAGE plpgsql STABLE
    SET search_path TO 'public'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET lock_timeout TO '800'
    AS $$
#variable_conflict use_column
BEGIN
    RETURN QUERY
    SELECT name, owner, ttl_ms, token, beat FROM quorate_locks
    WHERE name COLLATE "C" >= greatest(low COLLATE "C", after_name) AND name COLLATE "C" < high
        AND name IS DISTINCT FROM after_name AND owner IS NOT NULL
    ORDER BY name COLLATE "C" LIMIT locks_max;
    PERFORM quorate_end_read('quorate_locks');
END $$;
CREATE FUNCTION public.quorate_in_schema(argument anyelement, expected text) RETURNS anyelement
    LANGUAGE plpgsql STABLE
    AS $$
BEGIN
    IF to_regclass('quorate_locks') IS DISTINCT FROM to_regclass(format('%I.quorate_locks', expected)) THEN
        RAISE 'the search path % no longer leads to the schema %', current_setting('search_path'), expected
            USING ERRCODE = 'QR004', HINT = 'Restore the search path, or restart this process.';
    END IF;
    RETURN argument;
END $$;
CREATE FUNCTION public.quorate_load(keys bytea[], needs_value boolean[], sessions bigint[], owning_sessions bigint[], lock_names text[], lock_tokens bigint[]) RETURNS TABLE(kind text, key bytea, value bytea, create_revision bigint, mod_revision bigint, version bigint, session bigint)
    LANGUAGE plpgsql STABLE
    SET search_path TO 'public'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET lock_timeout TO '800'
    AS $$
#variable_conflict use_column
BEGIN
    RETURN QUERY
    SELECT kind, key, value, create_revision, mod_revision, version, session
    FROM quorate_load_keys(keys, needs_value, sessions, owning_sessions, lock_names, lock_tokens)
    WHERE (deadline <= clock) IS NOT TRUE;
END $$;
CREATE FUNCTION public.quorate_load_keys(keys bytea[], needs_value boolean[], sessions bigint[], owning_sessions bigint[], lock_names text[], lock_tokens bigint[]) RETURNS TABLE(kind text, key bytea, value bytea, create_revision bigint, mod_revision bigint, version bigint, session bigint, deadline timestamp with time zone, clock timestamp with time zone)
    LANGUAGE plpgsql STABLE
    SET search_path TO 'public'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET lock_timeout TO '800'
    AS $$
BEGIN
    RETURN QUERY
    SELECT 'revision', NULL::bytea, NULL::bytea, NULL::bigint, revision, stamp, NULL::bigint, NULL::timestamptz, now()
    FROM quorate_head()
    UNION ALL
    SELECT 'key', k.key, CASE WHEN n.is_needed THEN k.value END, k.create_revision, k.mod_revision, k.version, k.session,
        k.expires_at, now()
    FROM unnest(keys, needs_value) AS n (key, is_needed),
        LATERAL (SELECT * FROM quorate_keys k WHERE k.key = n.key LIMIT 1) AS k;
    IF cardinality(sessions) + cardinality(lock_names) > 0 THEN
        RETURN QUERY
        SELECT 'key', k.key, NULL::bytea, k.create_revision, k.mod_revision, k.version, k.session, k.expires_at, now()
        FROM quorate_keys k WHERE k.session = ANY (owning_sessions) AND k.key <> ALL (keys)
        UNION ALL
        SELECT 'session', NULL, s.data, NULL, s.base, s.version, s.id, NULL, NULL FROM quorate_sessions s WHERE s.id = ANY (sessions)
        UNION ALL
        SELECT 'lock', NULL, NULL, NULL, NULL, n.place, NULL, NULL, NULL
        FROM unnest(lock_names, lock_tokens) WITH ORDINALITY AS n (name, token, place)
        WHERE (SELECT l.owner FROM quorate_locks l WHERE l.name = n.name AND l.token = n.token) IS NOT NULL;
    END IF;
    PERFORM quorate_end_read('quorate_keys');
END $$;
CREATE FUNCTION public.quorate_next_token() RETURNS bigint
    LANGUAGE plpgsql
    SET search_path TO 'public'
    AS $$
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
CREATE FUNCTION public.quorate_oldest() RETURNS bigint
    LANGUAGE plpgsql STABLE
    AS $$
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
CREATE FUNCTION public.quorate_overdue(since timestamp with time zone, ttl_ms bigint) RETURNS double precision
    LANGUAGE sql
    AS $$
    SELECT coalesce(date_part('epoch', clock_timestamp() - since) - ttl_ms / 1000::float8, 'infinity')
$$;
CREATE FUNCTION public.quorate_overdue_sessions(only_with_keys boolean) RETURNS TABLE(clock double precision, id bigint, version bigint, ttl_ms bigint, overdue double precision)
    LANGUAGE plpgsql STABLE
    SET search_path TO 'public'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET lock_timeout TO '800'
    AS $$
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
CREATE PROCEDURE public.quorate_poll(IN lock_names text[], IN lock_tokens bigint[], IN lock_owners text[], IN range_starts text[], IN range_ends text[], INOUT extended boolean[] DEFAULT NULL::boolean[], INOUT ranges bigint[] DEFAULT NULL::bigint[], INOUT names text[] DEFAULT NULL::text[], INOUT versions bigint[] DEFAULT NULL::bigint[], INOUT beats bigint[] DEFAULT NULL::bigint[], INOUT ttls bigint[] DEFAULT NULL::bigint[])
    LANGUAGE plpgsql
    AS $$
BEGIN
    CALL quorate_begin();
    extended := quorate_try_extend(lock_names, lock_tokens, lock_owners);
    IF cardinality(range_starts) > 0 THEN
        SELECT array_agg(place), array_agg(name), array_agg(version), array_agg(beat), array_agg(ttl_ms)
        INTO ranges, names, versions, beats, ttls FROM quorate_read_versions(range_starts, range_ends);
    END IF;
    CALL quorate_end();
END $$;
CREATE FUNCTION public.quorate_range(first_key bytea, last_key bytea, keys_max bigint, bytes_max bigint) RETURNS TABLE(kind text, key bytea, value bytea, create_revision bigint, mod_revision bigint, version bigint, session bigint)
    LANGUAGE plpgsql STABLE
    SET search_path TO 'public'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET lock_timeout TO '800'
    AS $$
#variable_conflict use_column
BEGIN
    RETURN QUERY
    SELECT kind, key, value, create_revision, mod_revision, version, session
    FROM quorate_range_keys(first_key, last_key, keys_max, bytes_max, hides_overdue => true);
END $$;
CREATE FUNCTION public.quorate_range_keys(first_key bytea, last_key bytea, keys_max bigint, bytes_max bigint, hides_overdue boolean DEFAULT false) RETURNS TABLE(kind text, key bytea, value bytea, create_revision bigint, mod_revision bigint, version bigint, session bigint, deadline timestamp with time zone, clock timestamp with time zone)
    LANGUAGE plpgsql STABLE
    SET search_path TO 'public'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET lock_timeout TO '800'
    AS $$
#variable_conflict use_column
BEGIN
    RETURN QUERY
    SELECT 'revision', NULL::bytea, NULL::bytea, NULL::bigint, revision, stamp, NULL::bigint, NULL::timestamptz, now()
    FROM quorate_head()
    UNION ALL
    SELECT 'key', key, value, create_revision, mod_revision, version, session, expires_at, now() FROM (
        SELECT *, sum(length(key) + length(value)) OVER (ORDER BY key ROWS UNBOUNDED PRECEDING)
            - length(key) - length(value) AS bytes_before
        FROM quorate_keys WHERE key BETWEEN first_key AND last_key AND (hides_overdue AND expires_at <= now()) IS NOT TRUE
        ORDER BY key LIMIT keys_max
    ) AS page WHERE bytes_before <= bytes_max;
    PERFORM quorate_end_read('quorate_keys');
END $$;
CREATE FUNCTION public.quorate_read_locks(range_starts text[], range_ends text[]) RETURNS TABLE(place bigint, name text, owner text, ttl_ms bigint, token bigint, beat bigint)
    LANGUAGE plpgsql STABLE
    SET search_path TO 'public'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET lock_timeout TO '800'
    AS $$
BEGIN
    RETURN QUERY
    SELECT r.place, held.* FROM unnest(range_starts, range_ends) WITH ORDINALITY AS r (low, high, place),
        quorate_held(low, high, NULL, 1000) AS held
    ORDER BY held.name COLLATE "C";
END $$;
CREATE FUNCTION public.quorate_read_records(range_starts text[], range_ends text[]) RETURNS TABLE(place bigint, value bytea, version bigint)
    LANGUAGE plpgsql STABLE
    SET search_path TO 'public'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET lock_timeout TO '800'
    AS $$
#variable_conflict use_column
BEGIN
    RETURN QUERY
    SELECT place, value, version FROM unnest(range_starts, range_ends) WITH ORDINALITY AS r (low, high, place), LATERAL (
        SELECT value, version FROM quorate_records WHERE name COLLATE "C" >= low AND name COLLATE "C" < high OFFSET 0
    ) AS matching;
    PERFORM quorate_end_read('quorate_records');
END $$;
CREATE FUNCTION public.quorate_read_versions(range_starts text[], range_ends text[]) RETURNS TABLE(place bigint, name text, version bigint, beat bigint, ttl_ms bigint)
    LANGUAGE plpgsql STABLE
    SET search_path TO 'public'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET lock_timeout TO '800'
    AS $$
#variable_conflict use_column
BEGIN
    RETURN QUERY
    SELECT place, matching.* FROM unnest(range_starts, range_ends) WITH ORDINALITY AS r (low, high, place), LATERAL (
        SELECT name, token, CASE WHEN owner IS NOT NULL THEN beat END, ttl_ms FROM quorate_locks
        WHERE name COLLATE "C" >= low AND name COLLATE "C" < high
        UNION ALL
        SELECT name, version, NULL, NULL FROM quorate_records WHERE name COLLATE "C" >= low AND name COLLATE "C" < high
        OFFSET 0
    ) AS matching;
    PERFORM quorate_end_read('quorate_locks');
END $$;
CREATE PROCEDURE public.quorate_release(IN lock_name text, IN lock_token bigint, IN lock_owner text, INOUT is_released boolean DEFAULT false)
    LANGUAGE plpgsql
    AS $$
BEGIN
    CALL quorate_begin();
    PERFORM FROM quorate_locks WHERE name = lock_name AND token = lock_token FOR NO KEY UPDATE;
    is_released := quorate_try_release(lock_name, lock_token, lock_owner) IS TRUE;
    CALL quorate_end();
END $$;
CREATE FUNCTION public.quorate_require_primary() RETURNS void
    LANGUAGE plpgsql STABLE
    AS $$
BEGIN
    IF current_setting('transaction_read_only') = 'on' THEN
        RAISE read_only_sql_transaction USING MESSAGE = 'the server does not allow writes, so its data may be stale',
            HINT = 'Connect to the primary server.';
    END IF;
END $$;
CREATE FUNCTION public.quorate_retains(seen bigint) RETURNS boolean
    LANGUAGE sql STABLE
    AS $$
    SELECT EXISTS (SELECT FROM quorate_commits WHERE revision BETWEEN seen - 256 AND seen)
$$;
CREATE FUNCTION public.quorate_scan(seen bigint, seen_parts bigint, last_revision bigint, prefixes bytea[], lengths integer[], commit_revisions bigint[], commit_stamps bigint[], changes_max bigint, bytes_max bigint) RETURNS TABLE(kind text, revision bigint, stamp bigint, part integer, key bytea, value bytea)
    LANGUAGE plpgsql STABLE
    SET search_path TO 'public'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET lock_timeout TO '800'
    AS $$
#variable_conflict use_column
BEGIN
    RETURN QUERY
    SELECT 'head', revision, stamp, NULL::int, NULL::bytea, NULL::bytea FROM quorate_head()
    UNION ALL
    SELECT 'lost', n.revision, n.stamp, NULL, NULL, NULL FROM unnest(commit_revisions, commit_stamps) AS n (revision, stamp)
    WHERE n.stamp IS DISTINCT FROM (SELECT quorate_stamp(at) FROM quorate_commits c WHERE c.revision = n.revision);
    IF NOT quorate_retains(seen) THEN
        RETURN QUERY SELECT 'trimmed', NULL::bigint, NULL::bigint, NULL::int, NULL::bytea, NULL::bytea;
    ELSE
        RETURN QUERY
        SELECT 'change', revision, NULL::bigint, part, key, value FROM (
            SELECT *, sum(coalesce(length(value), 0)) OVER (ORDER BY revision, part ROWS UNBOUNDED PRECEDING)
                - coalesce(length(value), 0) AS bytes_before
            FROM quorate_changes
            WHERE revision > seen AND revision <= last_revision AND (revision > seen + 1 OR part >= seen_parts)
                -- In this form, the server looks the prefixes up in a hash table.
                AND (SELECT bool_or(substr(key, 1, n) IN (SELECT unnest(prefixes))) FROM unnest(lengths) AS n)
            ORDER BY revision, part LIMIT changes_max
        ) AS page WHERE bytes_before < bytes_max ORDER BY revision, part;
    END IF;
    PERFORM quorate_end_read('quorate_commits'), quorate_end_read('quorate_changes');
END $$;
CREATE FUNCTION public.quorate_stamp(at timestamp with time zone) RETURNS bigint
    LANGUAGE sql STABLE
    AS $$
    SELECT (date_part('epoch', at) * 1000000)::bigint
$$;
CREATE PROCEDURE public.quorate_swap(IN record_name text, IN old_version bigint, IN new_value bytea, INOUT is_swapped boolean DEFAULT false)
    LANGUAGE plpgsql
    AS $$
BEGIN
    CALL quorate_begin();
    PERFORM FROM quorate_records WHERE name = record_name AND version = old_version FOR NO KEY UPDATE;
    is_swapped := quorate_try_swap(record_name, old_version, new_value) IS TRUE;
    CALL quorate_end();
END $$;
CREATE PROCEDURE public.quorate_sweep()
    LANGUAGE plpgsql
    AS $$
BEGIN
    CALL quorate_trim();
    CALL quorate_sweep_locks();
END $$;
CREATE PROCEDURE public.quorate_sweep_locks()
    LANGUAGE plpgsql
    AS $$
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
CREATE PROCEDURE public.quorate_sweep_sessions(IN sessions_max bigint, INOUT ids bigint[] DEFAULT '{}'::bigint[], INOUT versions bigint[] DEFAULT '{}'::bigint[])
    LANGUAGE plpgsql
    AS $$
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
CREATE PROCEDURE public.quorate_trim()
    LANGUAGE plpgsql
    AS $$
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
CREATE FUNCTION public.quorate_try_acquire(lock_name text, new_owner text, new_ttl_ms bigint, silent_token bigint, silent_beat bigint) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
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
            -- Schema version 1 draws its tokens without the advisory lock, so draw again now that the row is locked.
            SET (token, timed_token) = (SELECT drawn, drawn FROM quorate_next_token() AS drawn),
                owner = new_owner, ttl_ms = new_ttl_ms, beat = 0, beat_at = clock_timestamp()
            WHERE held.owner IS NULL OR (held.token, held.beat) = (seen.token, seen.beat);
        RETURN FOUND;
    ELSIF NOT is_doubted AND quorate_overdue(seen.beat_at, seen.ttl_ms) > 0 THEN
        UPDATE quorate_locks SET doubted_token = seen.token, doubted_beat = seen.beat, doubted_at = clock_timestamp()
            WHERE name = (SELECT name FROM quorate_locks WHERE name = lock_name FOR NO KEY UPDATE SKIP LOCKED);
    END IF;
    RETURN false;
END $$;
CREATE FUNCTION public.quorate_try_extend(lock_names text[], lock_tokens bigint[], lock_owners text[], OUT extended boolean[]) RETURNS boolean[]
    LANGUAGE plpgsql
    AS $$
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
CREATE FUNCTION public.quorate_try_release(lock_name text, lock_token bigint, lock_owner text) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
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
CREATE FUNCTION public.quorate_try_swap(record_name text, old_version bigint, new_value bytea) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF old_version = 0 THEN
        INSERT INTO quorate_records SELECT record_name, new_value, 1
            WHERE NOT EXISTS (SELECT FROM quorate_records WHERE name = record_name) ON CONFLICT DO NOTHING;
        RETURN FOUND;
    END IF;
    UPDATE quorate_records SET value = new_value, version = version + 1 WHERE name = (
        SELECT name FROM quorate_records WHERE name = record_name AND version = old_version FOR NO KEY UPDATE SKIP LOCKED
    );
    IF FOUND THEN RETURN true; END IF;
    PERFORM FROM quorate_records WHERE name = record_name AND version = old_version;
    RETURN CASE WHEN NOT FOUND THEN false END;
END $$;
CREATE FUNCTION public.quorate_turn_key(lock_name text) RETURNS bytea
    LANGUAGE sql STABLE
    AS $$
    SELECT decode('00', 'hex') || convert_to('quorate/lock/' || lock_name, 'UTF8')
$$;
CREATE FUNCTION public.quorate_turn_lasts(until timestamp with time zone) RETURNS boolean
    LANGUAGE sql
    AS $$
    SELECT until BETWEEN clock_timestamp() AND clock_timestamp() + interval '1 min'
$$;
CREATE PROCEDURE public.quorate_write_locks(IN kinds text[], IN names text[], IN owners text[], IN numbers bigint[], IN silent_beats bigint[], IN ttls bigint[], IN waited_ms bigint[], IN turn_ms bigint[], IN new_values bytea[], INOUT written boolean[] DEFAULT NULL::boolean[], INOUT turns boolean[] DEFAULT NULL::boolean[], INOUT holders text[] DEFAULT NULL::text[], INOUT held_tokens bigint[] DEFAULT NULL::bigint[], INOUT held_beats bigint[] DEFAULT NULL::bigint[], INOUT held_ttls bigint[] DEFAULT NULL::bigint[])
    LANGUAGE plpgsql
    AS $$
DECLARE
    n int;
    held record;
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
        ELSIF kinds[n] = 'swap' THEN
            written[n] := quorate_try_swap(names[n], numbers[n], new_values[n]);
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
            -- The caller that has waited longest goes next.
            INSERT INTO quorate_turns AS turn VALUES (
                quorate_turn_key(names[n]), hashtextextended(owners[n], 0),
                now() - waited_ms[n] * interval '1 ms', clock_timestamp() + turn_ms[n] * interval '1 ms'
            )
            ON CONFLICT (key) DO UPDATE
                SET writer = EXCLUDED.writer, waiting_since = EXCLUDED.waiting_since, until = EXCLUDED.until
                WHERE turn.writer = EXCLUDED.writer OR turn.waiting_since > EXCLUDED.waiting_since
                    OR NOT quorate_turn_lasts(turn.until);
            turns[n] := FOUND;
        ELSIF turns[n] OR kinds[n] = 'release' AND numbers[n] IS NULL THEN
            -- The caller has the lock, or has stopped waiting.
            DELETE FROM quorate_turns WHERE key = quorate_turn_key(names[n]) AND writer = hashtextextended(owners[n], 0);
        END IF;
    END LOOP;
    CALL quorate_end();
END $$;


SET default_tablespace = '';

SET default_table_access_method = heap;
CREATE TABLE public.quorate_changes (
    revision bigint NOT NULL,
    part integer NOT NULL,
    key bytea NOT NULL,
    value bytea
);
CREATE TABLE public.quorate_commits (
    revision bigint NOT NULL,
    at timestamp with time zone NOT NULL
);
CREATE TABLE public.quorate_fences (
    name text NOT NULL,
    token bigint NOT NULL,
    store text
);
CREATE TABLE public.quorate_keys (
    key bytea NOT NULL,
    value bytea NOT NULL,
    create_revision bigint NOT NULL,
    mod_revision bigint NOT NULL,
    version bigint NOT NULL,
    session bigint,
    expires_at timestamp with time zone
)
WITH (fillfactor='80');
CREATE TABLE public.quorate_locks (
    name text NOT NULL,
    owner text,
    ttl_ms bigint NOT NULL,
    token bigint NOT NULL,
    beat bigint NOT NULL,
    beat_at timestamp with time zone,
    doubted_token bigint,
    doubted_beat bigint,
    doubted_at timestamp with time zone,
    timed_token bigint
);
CREATE TABLE public.quorate_records (
    name text NOT NULL,
    value bytea NOT NULL,
    version bigint NOT NULL
);
CREATE TABLE public.quorate_sessions (
    id bigint NOT NULL,
    version bigint NOT NULL,
    ttl_ms bigint NOT NULL,
    used_at timestamp with time zone NOT NULL,
    base bigint NOT NULL,
    data bytea NOT NULL,
    check_at timestamp with time zone DEFAULT '-infinity'::timestamp with time zone NOT NULL,
    doubted_version bigint,
    doubted_at interval
)
WITH (fillfactor='50');
CREATE TABLE public.quorate_sweeps (
    only_row boolean NOT NULL,
    swept_at timestamp with time zone NOT NULL,
    steady_since timestamp with time zone NOT NULL,
    uptime interval NOT NULL,
    CONSTRAINT quorate_sweeps_only_row_check CHECK (only_row)
);
CREATE SEQUENCE public.quorate_tokens
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
CREATE UNLOGGED TABLE public.quorate_turns (
    key bytea NOT NULL,
    writer bigint NOT NULL,
    waiting_since timestamp with time zone NOT NULL,
    until timestamp with time zone NOT NULL
);
INSERT INTO public.quorate_changes VALUES (1, 0, '\x6772656574696e67', '\x68656c6c6f');
INSERT INTO public.quorate_changes VALUES (2, 0, '\x676f6e65', '\x736f6f6e');
INSERT INTO public.quorate_changes VALUES (3, 0, '\x6772656574696e67', '\x68656c6c6f20616761696e');
INSERT INTO public.quorate_changes VALUES (4, 0, '\x676f6e65', NULL);
INSERT INTO public.quorate_changes VALUES (5, 0, '\x7669736974732f686f6d65', '\x37');
INSERT INTO public.quorate_changes VALUES (6, 0, '\x736572766963652f73686f70', '\x68657265');
INSERT INTO public.quorate_changes VALUES (7, 0, '\x74746c2f646563616465', '\x696e2074686520736e617073686f74');
INSERT INTO public.quorate_changes VALUES (8, 0, '\x74746c2f6d696e757465', '\x65787069726573207768696c6520646f776e');
INSERT INTO public.quorate_changes VALUES (9, 0, '\x74746c2f7065726d616e656e74', '\x6174206669727374');
INSERT INTO public.quorate_changes VALUES (10, 0, '\x74746c2f7065726d616e656e74', '\x666f722065766572');
INSERT INTO public.quorate_changes VALUES (11, 0, '\x74746c2f6c6f67676564', '\x696e20746865206c6f67');
INSERT INTO public.quorate_commits VALUES (0, '2027-01-05 20:53:44.35269+00');
INSERT INTO public.quorate_commits VALUES (1, '2027-01-05 20:53:44.35807+00');
INSERT INTO public.quorate_commits VALUES (2, '2027-01-05 20:53:44.363616+00');
INSERT INTO public.quorate_commits VALUES (3, '2027-01-05 20:53:44.365867+00');
INSERT INTO public.quorate_commits VALUES (4, '2027-01-05 20:53:44.370948+00');
INSERT INTO public.quorate_commits VALUES (5, '2027-01-05 20:53:44.375701+00');
INSERT INTO public.quorate_commits VALUES (6, '2027-01-05 20:53:44.380307+00');
INSERT INTO public.quorate_commits VALUES (7, '2027-01-05 20:53:44.407887+00');
INSERT INTO public.quorate_commits VALUES (8, '2027-01-05 20:53:44.411949+00');
INSERT INTO public.quorate_commits VALUES (9, '2027-01-05 20:53:44.418641+00');
INSERT INTO public.quorate_commits VALUES (10, '2027-01-05 20:53:44.420446+00');
INSERT INTO public.quorate_commits VALUES (11, '2027-01-05 20:54:04.430264+00');
INSERT INTO public.quorate_fences VALUES ('\0quorate/job/shard/1', 1799182424505, 'store 2a911830e092e117d75736c787310c12');
INSERT INTO public.quorate_fences VALUES ('\0quorate/job/shard/0', 1799182424504, 'store 2a911830e092e117d75736c787310c12');
INSERT INTO public.quorate_fences VALUES ('\0quorate/job/shard/3', 1799182424611, 'store 2a911830e092e117d75736c787310c12');
INSERT INTO public.quorate_fences VALUES ('\0quorate/job/shard/2', 1799182424613, 'store 2a911830e092e117d75736c787310c12');
INSERT INTO public.quorate_keys VALUES ('\x6772656574696e67', '\x68656c6c6f20616761696e', 1, 3, 2, NULL, NULL);
INSERT INTO public.quorate_keys VALUES ('\x7669736974732f686f6d65', '\x37', 5, 5, 1, NULL, NULL);
INSERT INTO public.quorate_keys VALUES ('\x736572766963652f73686f70', '\x68657265', 6, 6, 1, 4238346062983538, NULL);
INSERT INTO public.quorate_keys VALUES ('\x74746c2f646563616465', '\x696e2074686520736e617073686f74', 7, 7, 1, NULL, '2037-01-02 20:53:44.407795+00');
INSERT INTO public.quorate_keys VALUES ('\x74746c2f6d696e757465', '\x65787069726573207768696c6520646f776e', 8, 8, 1, NULL, '2027-01-05 20:54:44.4119+00');
INSERT INTO public.quorate_keys VALUES ('\x74746c2f7065726d616e656e74', '\x666f722065766572', 9, 10, 2, NULL, NULL);
INSERT INTO public.quorate_keys VALUES ('\x74746c2f6c6f67676564', '\x696e20746865206c6f67', 11, 11, 1, NULL, '2037-01-02 20:53:44.430221+00');
INSERT INTO public.quorate_locks VALUES ('held', 'job-7c562ae99c38fa800', 86400000, 1799182424501, 0, '2027-01-05 20:53:44.40158+00', NULL, NULL, NULL, 1799182424501);
INSERT INTO public.quorate_locks VALUES ('\0quorate/spread/shards\0member/0', '4df429b4c9f7fa68', 57600000, 1799182424502, 0, '2027-01-05 20:53:44.427103+00', NULL, NULL, NULL, 1799182424502);
INSERT INTO public.quorate_locks VALUES ('\0quorate/spread/shards\0member/1', 'a12952d003ce9db1', 57600000, 1799182424503, 0, '2027-01-05 20:53:44.434298+00', NULL, NULL, NULL, 1799182424503);
INSERT INTO public.quorate_locks VALUES ('\0quorate/job/shard/0', 'web-2/2ed6e0d4e9f0b43/0', 86400000, 1799182424504, 0, '2027-01-05 20:53:44.470933+00', NULL, NULL, NULL, 1799182424504);
INSERT INTO public.quorate_locks VALUES ('\0quorate/job/shard/1', 'web-2/bf2ec51ddc80ddcc/0', 86400000, 1799182424505, 0, '2027-01-05 20:53:44.471037+00', NULL, NULL, NULL, 1799182424505);
INSERT INTO public.quorate_locks VALUES ('\0quorate/job/shard/3', 'web-1/c82b9b9f7a277cec/0', 86400000, 1799182424611, 0, '2027-01-05 20:53:44.509622+00', NULL, NULL, NULL, 1799182424611);
INSERT INTO public.quorate_locks VALUES ('\0quorate/job/shard/2', 'web-1/a5896afc25320463/0', 86400000, 1799182424613, 0, '2027-01-05 20:53:44.530885+00', NULL, NULL, NULL, 1799182424613);
INSERT INTO public.quorate_records VALUES ('\0quorate/store', '\x73746f7265203261393131383330653039326531313764373537333663373837333130633132', 1);
INSERT INTO public.quorate_records VALUES ('\0quorate/jobs', '\x5b2273686172642f30222c2273686172642f31222c2273686172642f32222c2273686172642f33225d', 1);
INSERT INTO public.quorate_records VALUES ('\0quorate/job/shard/1/runs', '\x7b22646f6e65223a302c2272756e223a7b22647565223a313739393138323432343530372c22617474656d7074223a312c226e6f6465223a227765622d32222c22746f6b656e223a313739393138323432343530352c227374657073223a7b7d2c2272756e6e696e67223a747275652c22626567616e223a313739393138323432343530372c226661696c75726573223a302c226d616e75616c223a66616c73652c226d6973736564223a307d2c226e657874223a6e756c6c2c22686f6c646572223a313739393138323432343530352c22686f6c6465725f636c6f636b223a313739393138323432343530372c227363686564756c65223a22636f6e74696e756f7573222c226d6973736564223a302c22676176655f7570223a307d', 2);
INSERT INTO public.quorate_records VALUES ('\0quorate/job/shard/0/runs', '\x7b22646f6e65223a302c2272756e223a7b22647565223a313739393138323432343532372c22617474656d7074223a312c226e6f6465223a227765622d32222c22746f6b656e223a313739393138323432343530342c227374657073223a7b7d2c2272756e6e696e67223a747275652c22626567616e223a313739393138323432343532362c226661696c75726573223a302c226d616e75616c223a66616c73652c226d6973736564223a307d2c226e657874223a6e756c6c2c22686f6c646572223a313739393138323432343530342c22686f6c6465725f636c6f636b223a313739393138323432343532362c227363686564756c65223a22636f6e74696e756f7573222c226d6973736564223a302c22676176655f7570223a307d', 2);
INSERT INTO public.quorate_records VALUES ('\0quorate/job/shard/3/runs', '\x7b22646f6e65223a302c2272756e223a7b22647565223a313739393138323432343534312c22617474656d7074223a312c226e6f6465223a227765622d31222c22746f6b656e223a313739393138323432343631312c227374657073223a7b7d2c2272756e6e696e67223a747275652c22626567616e223a313739393138323432343534302c226661696c75726573223a302c226d616e75616c223a66616c73652c226d6973736564223a307d2c226e657874223a6e756c6c2c22686f6c646572223a313739393138323432343631312c22686f6c6465725f636c6f636b223a313739393138323432343534302c227363686564756c65223a22636f6e74696e756f7573222c226d6973736564223a302c22676176655f7570223a307d', 3);
INSERT INTO public.quorate_records VALUES ('\0quorate/job/shard/2/runs', '\x7b22646f6e65223a302c2272756e223a7b22647565223a313739393138323432343535392c22617474656d7074223a312c226e6f6465223a227765622d31222c22746f6b656e223a313739393138323432343631332c227374657073223a7b7d2c2272756e6e696e67223a747275652c22626567616e223a313739393138323432343535382c226661696c75726573223a302c226d616e75616c223a66616c73652c226d6973736564223a307d2c226e657874223a6e756c6c2c22686f6c646572223a313739393138323432343631332c22686f6c6465725f636c6f636b223a313739393138323432343535382c227363686564756c65223a22636f6e74696e756f7573222c226d6973736564223a302c22676176655f7570223a307d', 3);
INSERT INTO public.quorate_records VALUES ('\0quorate/spread/shards\0plan', '\x7b226d656d62657273223a7b2231373939313832343234353032223a7b22736c6f74223a302c2269735f6865616c746879223a747275652c2269735f736574746c6564223a747275652c226a6f6273223a5b2273686172642f30222c2273686172642f31225d2c226c61636b73223a5b5d7d2c2231373939313832343234353033223a7b22736c6f74223a312c2269735f6865616c746879223a747275652c2269735f736574746c6564223a747275652c226a6f6273223a5b2273686172642f33222c2273686172642f32225d2c226c61636b73223a5b5d7d7d7d', 4);
INSERT INTO public.quorate_sessions VALUES (4238346062983538, 2, 86400000, '2027-01-05 20:53:44.380341+00', 5, '\xfc005c2605fd00d6b45f15000000000101fd318e6538a6a334c40100fd010000000000004001', '2027-01-06 20:53:44.377644+00', NULL, NULL);
INSERT INTO public.quorate_sweeps VALUES (true, '2027-01-05 20:54:04.263533+00', '2027-01-05 20:53:44.862197+00', '00:00:19.401336');

SELECT pg_catalog.setval('public.quorate_tokens', 1799182424613, true);
ALTER TABLE ONLY public.quorate_changes
    ADD CONSTRAINT quorate_changes_pkey PRIMARY KEY (revision, part);
ALTER TABLE ONLY public.quorate_commits
    ADD CONSTRAINT quorate_commits_pkey PRIMARY KEY (revision);
ALTER TABLE ONLY public.quorate_fences
    ADD CONSTRAINT quorate_fences_pkey PRIMARY KEY (name);
ALTER TABLE ONLY public.quorate_keys
    ADD CONSTRAINT quorate_keys_pkey PRIMARY KEY (key);
ALTER TABLE ONLY public.quorate_locks
    ADD CONSTRAINT quorate_locks_pkey PRIMARY KEY (name);
ALTER TABLE ONLY public.quorate_records
    ADD CONSTRAINT quorate_records_pkey PRIMARY KEY (name);
ALTER TABLE ONLY public.quorate_sessions
    ADD CONSTRAINT quorate_sessions_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.quorate_sweeps
    ADD CONSTRAINT quorate_sweeps_pkey PRIMARY KEY (only_row);
ALTER TABLE ONLY public.quorate_turns
    ADD CONSTRAINT quorate_turns_pkey PRIMARY KEY (key);
CREATE INDEX quorate_keys_due ON public.quorate_keys USING btree (expires_at) WHERE (expires_at IS NOT NULL);
CREATE INDEX quorate_keys_session ON public.quorate_keys USING btree (session) WHERE (session IS NOT NULL);
CREATE INDEX quorate_locks_prefix ON public.quorate_locks USING btree (name COLLATE "C");
CREATE INDEX quorate_records_prefix ON public.quorate_records USING btree (name COLLATE "C");
CREATE INDEX quorate_sessions_due ON public.quorate_sessions USING btree (check_at);
CREATE TRIGGER quorate_drain AFTER DELETE OR UPDATE OF token ON public.quorate_fences FOR EACH ROW EXECUTE FUNCTION public.quorate_drain();
