--
-- PostgreSQL database dump
--


-- Dumped from database version 15.18 (Debian 15.18-0+deb12u1)
-- Dumped by pg_dump version 15.18 (Debian 15.18-0+deb12u1)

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

--
-- Name: quorate_acquire(text, text, bigint, bigint, bigint, text, bigint, bigint, bigint, boolean); Type: PROCEDURE; Schema: public; Owner: -
--

CREATE PROCEDURE public.quorate_acquire(IN lock_name text, IN new_owner text, IN new_ttl_ms bigint, IN silent_token bigint, IN silent_beat bigint, INOUT owner text DEFAULT NULL::text, INOUT token bigint DEFAULT NULL::bigint, INOUT beat bigint DEFAULT NULL::bigint, INOUT ttl_ms bigint DEFAULT NULL::bigint, INOUT is_new boolean DEFAULT false)
    LANGUAGE plpgsql
    AS $$
#variable_conflict use_column
DECLARE
    seen quorate_locks;
    is_doubted boolean;
BEGIN
    CALL quorate_begin();
    SELECT * INTO seen FROM quorate_locks WHERE name = lock_name;
    is_doubted := (seen.token, seen.beat) IS NOT DISTINCT FROM (seen.doubted_token, seen.doubted_beat);
    -- This process's heartbeats may be waiting behind this call.
    PERFORM set_config('lock_timeout', '500ms', true);
    IF seen.owner IS NULL OR (seen.token, seen.beat) = (silent_token, silent_beat)
        OR is_doubted AND extract(epoch FROM clock_timestamp() - seen.doubted_at) * 1000 > seen.ttl_ms
    THEN
        -- First, so that a locked row delays no other lock.
        PERFORM FROM quorate_locks WHERE name = lock_name FOR NO KEY UPDATE;
        PERFORM set_config('lock_timeout', '2s', true);
        -- Orders the tokens, and orders a takeover with the fenced writes of quorate_commit.
        PERFORM pg_advisory_xact_lock('quorate_locks'::regclass::oid::int, -2);
        INSERT INTO quorate_locks AS held (name, owner, ttl_ms, token, beat, beat_at)
            VALUES (lock_name, new_owner, new_ttl_ms, quorate_next_token(), 0, clock_timestamp())
        ON CONFLICT (name) DO UPDATE
            SET owner = new_owner, ttl_ms = new_ttl_ms, token = quorate_next_token(), beat = 0, beat_at = clock_timestamp()
            WHERE held.owner IS NULL OR (held.token, held.beat) = (seen.token, seen.beat);
        is_new := FOUND;
        SELECT * INTO seen FROM quorate_locks WHERE name = lock_name;
    ELSIF NOT is_doubted AND coalesce(extract(epoch FROM clock_timestamp() - seen.beat_at) * 1000 > seen.ttl_ms, true) THEN
        UPDATE quorate_locks SET doubted_token = seen.token, doubted_beat = seen.beat, doubted_at = clock_timestamp()
            WHERE name = lock_name;
    END IF;
    owner := seen.owner; token := seen.token; beat := seen.beat; ttl_ms := seen.ttl_ms;
    COMMIT;
END $$;


--
-- Name: quorate_begin(); Type: PROCEDURE; Schema: public; Owner: -
--

CREATE PROCEDURE public.quorate_begin()
    LANGUAGE plpgsql
    AS $$
BEGIN
    COMMIT;
    SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
    -- Every statement looks up a few rows by key, also if its plan was made while the table was empty.
    PERFORM set_config('plan_cache_mode', 'force_generic_plan', true), set_config('jit', 'off', true),
        set_config('enable_seqscan', 'off', true), set_config('enable_hashjoin', 'off', true),
        set_config('enable_mergejoin', 'off', true), set_config('lock_timeout', '2s', true),
        set_config('client_min_messages', 'warning', true);
    IF current_setting('synchronous_commit') = 'off' THEN
        PERFORM set_config('synchronous_commit', 'on', true);
    END IF;
END $$;


--
-- Name: quorate_begin_fence(text, bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.quorate_begin_fence(lock_name text, lock_token bigint) RETURNS boolean
    LANGUAGE plpgsql
    SET search_path TO 'public'
    AS $$
BEGIN
    PERFORM quorate_fence(lock_name, lock_token);
    RETURN true;
END $$;


--
-- Name: quorate_claim(text, bigint, text, bigint); Type: FUNCTION; Schema: public; Owner: -
--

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
    fence quorate_fences;
    blocker record;
    blockers text[];
BEGIN
    LOOP
        BEGIN
            SELECT * INTO fence FROM quorate_fences WHERE name = lock_name;
            IF fence.store <> store_id THEN
                RAISE 'the tokens of the lock % come from another store', lock_name USING ERRCODE = 'QR002',
                    HINT = 'Once the old store is gone, delete the row of the lock in quorate_fences.';
            ELSIF fence.token > lock_token OR NOT is_marked THEN
                RAISE 'another process now holds the lock %', lock_name USING ERRCODE = 'QR001',
                    HINT = 'If the locks have moved to another store, delete the row of the lock in quorate_fences.';
            ELSIF fence.token = lock_token THEN
                RETURN;
            END IF;
            -- One claim at a time.
            PERFORM pg_advisory_xact_lock(area, -1);
            SELECT * INTO fence FROM quorate_fences WHERE name = lock_name FOR UPDATE;
            IF fence.token >= lock_token OR fence.store <> store_id THEN
                -- Release these locks, and look again.
                RAISE lock_not_available;
            END IF;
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
            SELECT pid, usename,
                -- The stored token, or one that is slightly lower than ours and not committed yet.
                fence.token < lock_token AND objid::bigint = fence.token & 2147483647
                    OR (mark - objid::bigint) & 2147483647 BETWEEN 1 AND 1073741823 AS is_older
            FROM pg_locks LEFT JOIN pg_stat_activity USING (pid)
            WHERE locktype = 'advisory' AND objsubid = 2 AND mode = 'ShareLock' AND pid <> pg_backend_pid()
                AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
                AND classid::bigint = area::bigint & 4294967295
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


--
-- Name: quorate_claim_first(text, bigint, text, bigint); Type: PROCEDURE; Schema: public; Owner: -
--

CREATE PROCEDURE public.quorate_claim_first(IN lock_name text, IN lock_token bigint, IN store_id text, IN patience_ms bigint DEFAULT 3000)
    LANGUAGE plpgsql
    AS $$
BEGIN
    CALL quorate_begin();
    PERFORM quorate_claim(lock_name, lock_token, store_id, patience_ms);
    COMMIT;
END $$;


--
-- Name: quorate_commit(bytea[], bigint[], text[], bigint[], bigint[], bigint[], bigint[], bytea[], bigint[], integer[], bytea[], bytea[], bigint[], bigint[], bigint[], bigint, bigint, bigint, bytea[]); Type: PROCEDURE; Schema: public; Owner: -
--

CREATE PROCEDURE public.quorate_commit(IN read_keys bytea[], IN read_revisions bigint[], IN lock_names text[], IN lock_tokens bigint[], IN session_ids bigint[], IN session_versions bigint[], IN session_ttls bigint[], IN session_data bytea[], IN revisions bigint[], IN parts integer[], IN keys bytea[], IN new_values bytea[], IN creations bigint[], IN versions bigint[], IN owners bigint[], IN writer_id bigint, IN waited_ms bigint, INOUT base_revision bigint DEFAULT NULL::bigint, INOUT stale_keys bytea[] DEFAULT NULL::bytea[])
    LANGUAGE plpgsql
    AS $$
DECLARE
    provisional CONSTANT bigint := 4611686018427387904;
    shift bigint;
    since timestamptz := clock_timestamp() - waited_ms * interval '1 ms';
BEGIN
    CALL quorate_begin();
    IF cardinality(lock_names) > 0 THEN
        -- No lock changes hands until this commit.
        PERFORM pg_advisory_xact_lock_shared('quorate_locks'::regclass::oid::int, -2);
    END IF;
    -- Commits are serial, so revisions become visible in order and a watch misses none.
    PERFORM pg_advisory_xact_lock('quorate_commits'::regclass::oid::int, -2);
    SELECT array_agg(key) INTO stale_keys FROM (
        SELECT key FROM unnest(read_keys, read_revisions) AS r (key, revision)
        LEFT JOIN quorate_keys k USING (key) WHERE coalesce(k.mod_revision, 0) <> r.revision
        UNION
        SELECT key FROM quorate_turns WHERE key = ANY (keys)
            AND writer <> writer_id AND (waiting_since < since OR waited_ms = 0) AND until > clock_timestamp()
    ) AS stale;
    -- The writer that has waited longest goes next, however slow its connection is.
    IF waited_ms > 0 THEN
        DELETE FROM quorate_turns WHERE key = ANY (read_keys) AND writer = writer_id AND stale_keys IS NULL;
        INSERT INTO quorate_turns AS turn SELECT unnest(stale_keys), writer_id, since, clock_timestamp() + interval '200 ms'
        ON CONFLICT (key) DO UPDATE SET writer = writer_id, waiting_since = since, until = EXCLUDED.until
            WHERE turn.writer = writer_id OR turn.waiting_since > since OR turn.until < clock_timestamp();
    END IF;
    IF stale_keys IS NOT NULL OR EXISTS (
        SELECT FROM unnest(session_ids, session_versions) AS r (id, version)
        LEFT JOIN quorate_sessions s USING (id) WHERE coalesce(s.version, 0) <> r.version
        UNION ALL
        SELECT FROM unnest(lock_names, lock_tokens) AS r (name, token)
        LEFT JOIN quorate_locks l USING (name, token) WHERE l.owner IS NULL
    ) THEN
        COMMIT;
        RETURN;
    END IF;

    SELECT max(revision) INTO base_revision FROM quorate_commits;
    shift := base_revision - provisional;
    IF cardinality(keys) > 0 THEN
        WITH change AS (
            SELECT * FROM unnest(revisions, parts, keys, new_values, creations, versions, owners)
                AS c (revision, part, key, value, creation, version, session)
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
        SELECT key, value, creation + CASE WHEN creation >= provisional THEN shift ELSE 0 END, revision + shift, version, session
        FROM latest WHERE value IS NOT NULL
        ON CONFLICT (key) DO UPDATE SET value = EXCLUDED.value, create_revision = EXCLUDED.create_revision,
            mod_revision = EXCLUDED.mod_revision, version = EXCLUDED.version, session = EXCLUDED.session;
    END IF;
    IF cardinality(session_ids) > 0 THEN
        WITH used AS (
            SELECT * FROM unnest(session_ids, session_versions, session_ttls, session_data) AS s (id, version, ttl_ms, data)
        ), closed AS (
            DELETE FROM quorate_sessions WHERE id = ANY (ARRAY(SELECT id FROM used WHERE data IS NULL))
        )
        INSERT INTO quorate_sessions
        SELECT id, version + 1, ttl_ms, clock_timestamp(), base_revision, data FROM used WHERE data IS NOT NULL
        ON CONFLICT (id) DO UPDATE
            SET version = EXCLUDED.version, used_at = EXCLUDED.used_at, base = EXCLUDED.base, data = EXCLUDED.data;
    END IF;
    COMMIT;
END $$;


--
-- Name: quorate_drain(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.quorate_drain() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'public'
    AS $$
BEGIN
    PERFORM pg_advisory_xact_lock(hashtext(TG_RELID || '/' || OLD.name), (OLD.token & 2147483647)::int);
    RETURN NULL;
END $$;


--
-- Name: quorate_fence(text, bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.quorate_fence(lock_name text, lock_token bigint) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'public'
    AS $$
-- Clients read this line, because the script of every release replaces this function: schema version 2
BEGIN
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


--
-- Name: quorate_load(bytea[], boolean[], bigint[], bigint[], text[], bigint[]); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.quorate_load(keys bytea[], needs_value boolean[], sessions bigint[], owning_sessions bigint[], lock_names text[], lock_tokens bigint[]) RETURNS TABLE(kind text, key bytea, value bytea, create_revision bigint, mod_revision bigint, version bigint, session bigint)
    LANGUAGE plpgsql STABLE
    SET search_path TO 'public'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    AS $$
BEGIN
    RETURN QUERY
    SELECT 'revision', NULL::bytea, NULL::bytea, NULL::bigint, max(revision), NULL::bigint, NULL::bigint FROM quorate_commits
    UNION ALL
    SELECT 'key', k.key, CASE WHEN n.is_needed THEN k.value END, k.create_revision, k.mod_revision, k.version, k.session
    FROM unnest(keys, needs_value) AS n (key, is_needed) JOIN quorate_keys k ON k.key = n.key;
    IF cardinality(sessions) + cardinality(lock_names) = 0 THEN RETURN; END IF;
    RETURN QUERY
    SELECT 'key', k.key, NULL::bytea, k.create_revision, k.mod_revision, k.version, k.session
    FROM quorate_keys k WHERE k.session = ANY (owning_sessions) AND k.key <> ALL (keys)
    UNION ALL
    SELECT 'session', NULL, s.data, NULL, s.base, s.version, s.id FROM quorate_sessions s WHERE s.id = ANY (sessions)
    UNION ALL
    SELECT 'lock', NULL, NULL, NULL, NULL, n.place, NULL
    FROM unnest(lock_names, lock_tokens) WITH ORDINALITY AS n (name, token, place)
    JOIN quorate_locks l USING (name, token) WHERE l.owner IS NOT NULL;
END $$;


--
-- Name: quorate_next_token(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.quorate_next_token() RETURNS bigint
    LANGUAGE plpgsql
    SET search_path TO 'public'
    AS $$
DECLARE
    now_ms bigint := extract(epoch FROM clock_timestamp()) * 1000;
    token bigint := nextval('quorate_tokens');
BEGIN
    -- The margin covers the tokens that an older release draws meanwhile, without the advisory lock.
    RETURN CASE WHEN token >= now_ms THEN token ELSE setval('quorate_tokens', now_ms + 100) END;
END $$;


--
-- Name: quorate_poll(text[], bigint[], text[], text[], text[], boolean[], bigint[], text[], bigint[], bigint[], bigint[]); Type: PROCEDURE; Schema: public; Owner: -
--

CREATE PROCEDURE public.quorate_poll(IN lock_names text[], IN lock_tokens bigint[], IN lock_owners text[], IN range_starts text[], IN range_ends text[], INOUT extended boolean[] DEFAULT NULL::boolean[], INOUT ranges bigint[] DEFAULT NULL::bigint[], INOUT names text[] DEFAULT NULL::text[], INOUT versions bigint[] DEFAULT NULL::bigint[], INOUT beats bigint[] DEFAULT NULL::bigint[], INOUT ttls bigint[] DEFAULT NULL::bigint[])
    LANGUAGE plpgsql
    AS $$
BEGIN
    CALL quorate_begin();
    WITH asked AS (
        SELECT a.*, l.name IS NOT NULL AS is_held
        FROM unnest(lock_names, lock_tokens, lock_owners) WITH ORDINALITY AS a (name, token, owner, place)
        LEFT JOIN quorate_locks l ON l.name = a.name AND l.token = a.token AND l.owner = coalesce(a.owner, l.owner)
    ), locked AS (
        SELECT l.name FROM asked JOIN quorate_locks l USING (name, token)
        WHERE is_held AND l.owner IS NOT NULL FOR NO KEY UPDATE OF l SKIP LOCKED
    ), done AS (
        UPDATE quorate_locks l SET beat = beat + 1, beat_at = clock_timestamp()
        FROM locked WHERE l.name = locked.name RETURNING l.name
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
    ) AS matching;
    COMMIT;
END $$;


--
-- Name: quorate_release(text, bigint, text, boolean); Type: PROCEDURE; Schema: public; Owner: -
--

CREATE PROCEDURE public.quorate_release(IN lock_name text, IN lock_token bigint, IN lock_owner text, INOUT is_released boolean DEFAULT false)
    LANGUAGE plpgsql
    AS $$
BEGIN
    CALL quorate_begin();
    UPDATE quorate_locks SET owner = NULL, beat = -1, beat_at = clock_timestamp()
        WHERE name = lock_name AND token = lock_token AND owner = coalesce(lock_owner, owner);
    is_released := FOUND;
    COMMIT;
END $$;


--
-- Name: quorate_swap(text, bigint, bytea, boolean); Type: PROCEDURE; Schema: public; Owner: -
--

CREATE PROCEDURE public.quorate_swap(IN record_name text, IN old_version bigint, IN new_value bytea, INOUT is_swapped boolean DEFAULT false)
    LANGUAGE plpgsql
    AS $$
BEGIN
    CALL quorate_begin();
    IF old_version = 0 THEN
        INSERT INTO quorate_records VALUES (record_name, new_value, 1) ON CONFLICT DO NOTHING;
    ELSE
        UPDATE quorate_records SET value = new_value, version = version + 1
            WHERE name = record_name AND version = old_version;
    END IF;
    is_swapped := FOUND;
    COMMIT;
END $$;


--
-- Name: quorate_sweep(); Type: PROCEDURE; Schema: public; Owner: -
--

CREATE PROCEDURE public.quorate_sweep()
    LANGUAGE plpgsql
    AS $$
DECLARE
    began timestamptz := clock_timestamp();
    old timestamptz := began - interval '5 min';
    oldest bigint;
    cut bigint;
BEGIN
    LOOP
        CALL quorate_begin();
        PERFORM set_config('synchronous_commit', 'off', true);
        EXIT WHEN NOT pg_try_advisory_xact_lock('quorate_changes'::regclass::oid::int, -2);
        SELECT min(revision) INTO oldest FROM quorate_commits;
        -- A commit has at most 256 revisions.
        SELECT max(revision) INTO cut FROM quorate_commits WHERE revision > oldest AND revision <= oldest + 256 AND at < old;
        DELETE FROM quorate_changes WHERE revision > oldest AND revision <= cut;
        DELETE FROM quorate_commits WHERE revision >= oldest AND revision < cut;
        CONTINUE WHEN cut IS NOT NULL AND clock_timestamp() < began + interval '1 s';
        DELETE FROM quorate_locks WHERE name = ANY (ARRAY(
            SELECT name FROM quorate_locks WHERE owner IS NULL AND beat = -1 AND beat_at < old LIMIT 10000 FOR UPDATE SKIP LOCKED
        ));
        DELETE FROM quorate_turns WHERE until < old;
        EXIT;
    END LOOP;
    COMMIT;
END $$;


SET default_tablespace = '';

SET default_table_access_method = heap;

--
-- Name: quorate_changes; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.quorate_changes (
    revision bigint NOT NULL,
    part integer NOT NULL,
    key bytea NOT NULL,
    value bytea
);


--
-- Name: quorate_commits; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.quorate_commits (
    revision bigint NOT NULL,
    at timestamp with time zone NOT NULL
);


--
-- Name: quorate_fences; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.quorate_fences (
    name text NOT NULL,
    token bigint NOT NULL,
    store text
);


--
-- Name: quorate_keys; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.quorate_keys (
    key bytea NOT NULL,
    value bytea NOT NULL,
    create_revision bigint NOT NULL,
    mod_revision bigint NOT NULL,
    version bigint NOT NULL,
    session bigint
)
WITH (fillfactor='80');


--
-- Name: quorate_locks; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.quorate_locks (
    name text NOT NULL,
    owner text,
    ttl_ms bigint NOT NULL,
    token bigint NOT NULL,
    beat bigint NOT NULL,
    beat_at timestamp with time zone,
    doubted_token bigint,
    doubted_beat bigint,
    doubted_at timestamp with time zone
);


--
-- Name: quorate_records; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.quorate_records (
    name text NOT NULL,
    value bytea NOT NULL,
    version bigint NOT NULL
);


--
-- Name: quorate_sessions; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.quorate_sessions (
    id bigint NOT NULL,
    version bigint NOT NULL,
    ttl_ms bigint NOT NULL,
    used_at timestamp with time zone NOT NULL,
    base bigint NOT NULL,
    data bytea NOT NULL
)
WITH (fillfactor='50');


--
-- Name: quorate_tokens; Type: SEQUENCE; Schema: public; Owner: -
--

CREATE SEQUENCE public.quorate_tokens
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;


--
-- Name: quorate_turns; Type: TABLE; Schema: public; Owner: -
--

CREATE UNLOGGED TABLE public.quorate_turns (
    key bytea NOT NULL,
    writer bigint NOT NULL,
    waiting_since timestamp with time zone NOT NULL,
    until timestamp with time zone NOT NULL
);


--
-- Data for Name: quorate_changes; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.quorate_changes VALUES (1, 0, '\x6772656574696e67', '\x68656c6c6f');
INSERT INTO public.quorate_changes VALUES (2, 0, '\x676f6e65', '\x736f6f6e');
INSERT INTO public.quorate_changes VALUES (3, 0, '\x6772656574696e67', '\x68656c6c6f20616761696e');
INSERT INTO public.quorate_changes VALUES (4, 0, '\x676f6e65', NULL);
INSERT INTO public.quorate_changes VALUES (5, 0, '\x7669736974732f686f6d65', '\x37');
INSERT INTO public.quorate_changes VALUES (6, 0, '\x736572766963652f73686f70', '\x68657265');


--
-- Data for Name: quorate_commits; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.quorate_commits VALUES (0, '2026-12-27 11:40:18.860886+00');
INSERT INTO public.quorate_commits VALUES (1, '2026-12-27 11:40:26.47888+00');
INSERT INTO public.quorate_commits VALUES (2, '2026-12-27 11:40:26.480317+00');
INSERT INTO public.quorate_commits VALUES (3, '2026-12-27 11:40:26.481345+00');
INSERT INTO public.quorate_commits VALUES (4, '2026-12-27 11:40:26.482284+00');
INSERT INTO public.quorate_commits VALUES (5, '2026-12-27 11:40:26.484989+00');
INSERT INTO public.quorate_commits VALUES (6, '2026-12-27 11:40:26.486902+00');


--
-- Data for Name: quorate_fences; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.quorate_fences VALUES ('held', 1798371626595, 'store 8f6d92fde8da41eaf4cd54954dc48f8a');
INSERT INTO public.quorate_fences VALUES ('\0quorate/job/report', 1798371626596, 'store 8f6d92fde8da41eaf4cd54954dc48f8a');
INSERT INTO public.quorate_fences VALUES ('\0quorate/job/payroll', 1798371627968, 'store 8f6d92fde8da41eaf4cd54954dc48f8a');


--
-- Data for Name: quorate_keys; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.quorate_keys VALUES ('\x6772656574696e67', '\x68656c6c6f20616761696e', 1, 3, 2, NULL);
INSERT INTO public.quorate_keys VALUES ('\x7669736974732f686f6d65', '\x37', 5, 5, 1, NULL);
INSERT INTO public.quorate_keys VALUES ('\x736572766963652f73686f70', '\x68657265', 6, 6, 1, 1524029913102912);


--
-- Data for Name: quorate_locks; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.quorate_locks VALUES ('held', 'job-7294393aac0d84a00', 3600000, 1798371626595, 0, '2026-12-27 11:40:26.501434+00', NULL, NULL, NULL);
INSERT INTO public.quorate_locks VALUES ('\0quorate/job/report', NULL, 10000, 1798371626596, -1, '2026-12-27 11:40:27.547178+00', NULL, NULL, NULL);
INSERT INTO public.quorate_locks VALUES ('\0quorate/job/payroll', NULL, 10000, 1798371627968, -1, '2026-12-27 11:40:27.901749+00', NULL, NULL, NULL);


--
-- Data for Name: quorate_records; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.quorate_records VALUES ('\0quorate/peers/kept/creator', '\x39623131373439663361633464346665', 1);
INSERT INTO public.quorate_records VALUES ('\0quorate/job/payroll\0commands', '\x7b22706175736564223a66616c73652c2272756e223a6e756c6c2c2263616e63656c223a313739383337313632373835357d', 5);
INSERT INTO public.quorate_records VALUES ('\0quorate/peers/kept/addresses', '\x706f642d63203132372e37362e302e333a373934360a706f642d62203132372e37362e302e323a373934360a706f642d61203132372e37362e302e313a37393436', 3);
INSERT INTO public.quorate_records VALUES ('\0quorate/store', '\x73746f7265203866366439326664653864613431656166346364353439353464633438663861', 1);
INSERT INTO public.quorate_records VALUES ('\0quorate/job/payroll/runs', '\x7b22646f6e65223a313739383337313632373535312c2272756e223a7b22647565223a313739383337313632373838372c22617474656d7074223a312c226e6f6465223a22776f726b65722d31222c22746f6b656e223a313739383337313632373936382c227374657073223a7b226578706f7274223a34327d2c2272756e6e696e67223a66616c73652c22626567616e223a313739383337313632373838372c226661696c75726573223a302c2272657175657374223a343730383638333337383531323833303037352c226d616e75616c223a747275652c226d6973736564223a307d2c226e657874223a313739383737393630303030302c22686f6c646572223a313739383337313632373936382c227363686564756c65223a223020362031202a202a204575726f70652f4265726c696e222c22736b6970706564223a5b5b302c313739383337313632373535315d5d2c226d6973736564223a302c22676176655f7570223a302c22686973746f7279223a5b7b226475655f6d73223a313739383337313632373838372c22626567616e5f6d73223a313739383337313632373838372c22656e6465645f6d73223a313739383337313632373930302c226e6f6465223a22776f726b65722d31222c226f7574636f6d65223a22696e746572727570746564222c22617474656d707473223a312c226572726f72223a6e756c6c2c2269735f6d616e75616c223a747275652c226d6973736564223a307d2c7b226475655f6d73223a313739383337313632373835352c22626567616e5f6d73223a313739383337313632373835342c22656e6465645f6d73223a313739383337313632373836352c226e6f6465223a22776f726b65722d31222c226f7574636f6d65223a2263616e63656c6c6564222c22617474656d707473223a312c226572726f72223a6e756c6c2c2269735f6d616e75616c223a747275652c226d6973736564223a307d5d7d', 8);
INSERT INTO public.quorate_records VALUES ('\0quorate/job/report/last', '\x31373938333731363237353338', 2);
INSERT INTO public.quorate_records VALUES ('\0quorate/job/report/runs', '\x7b22646f6e65223a313739383337313632373533382c226c617374223a7b22647565223a313739383337313632363531332c226174223a313739383337313632363531342c226e6f6465223a22776f726b65722d31227d2c226e657874223a313739383337353232373533382c22686f6c646572223a313739383337313632363539362c227363686564756c65223a226576657279203336303073222c226d6973736564223a302c22676176655f7570223a322c22686973746f7279223a5b7b226475655f6d73223a313739383337313632363533352c22626567616e5f6d73223a313739383337313632373533382c22656e6465645f6d73223a313739383337313632373534302c226e6f6465223a22776f726b65722d31222c226f7574636f6d65223a22676176655f7570222c22617474656d707473223a322c226572726f72223a22746865207072696e746572206973206f66666c696e65222c2269735f6d616e75616c223a747275652c226d6973736564223a307d2c7b226475655f6d73223a313739383337313632363531332c22626567616e5f6d73223a313739383337313632363531332c22656e6465645f6d73223a313739383337313632363531342c226e6f6465223a22776f726b65722d31222c226f7574636f6d65223a22737563636565646564222c22617474656d707473223a312c226572726f72223a6e756c6c2c2269735f6d616e75616c223a66616c73652c226d6973736564223a307d5d7d', 7);
INSERT INTO public.quorate_records VALUES ('\0quorate/job/report\0commands', '\x7b22706175736564223a747275652c2272756e223a6e756c6c2c2263616e63656c223a6e756c6c7d', 3);
INSERT INTO public.quorate_records VALUES ('\0quorate/jobs', '\x5b22706179726f6c6c222c227265706f7274225d', 2);


--
-- Data for Name: quorate_sessions; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.quorate_sessions VALUES (2770627031371387, 2, 60000, '2026-12-27 11:40:26.485046+00', 4, '\xfb60eafc70bfcc03000101fd17ac1b63e5b562e50100fd010000000000004001');
INSERT INTO public.quorate_sessions VALUES (1524029913102912, 2, 3600000, '2026-12-27 11:40:26.486969+00', 5, '\xfc80ee3600fc40defce3000101fd247e63ef894a04b30100fd010000000000004001');


--
-- Data for Name: quorate_turns; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Name: quorate_tokens; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.quorate_tokens', 1798371627968, true);


--
-- Name: quorate_changes quorate_changes_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.quorate_changes
    ADD CONSTRAINT quorate_changes_pkey PRIMARY KEY (revision, part);


--
-- Name: quorate_commits quorate_commits_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.quorate_commits
    ADD CONSTRAINT quorate_commits_pkey PRIMARY KEY (revision);


--
-- Name: quorate_fences quorate_fences_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.quorate_fences
    ADD CONSTRAINT quorate_fences_pkey PRIMARY KEY (name);


--
-- Name: quorate_keys quorate_keys_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.quorate_keys
    ADD CONSTRAINT quorate_keys_pkey PRIMARY KEY (key);


--
-- Name: quorate_locks quorate_locks_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.quorate_locks
    ADD CONSTRAINT quorate_locks_pkey PRIMARY KEY (name);


--
-- Name: quorate_records quorate_records_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.quorate_records
    ADD CONSTRAINT quorate_records_pkey PRIMARY KEY (name);


--
-- Name: quorate_sessions quorate_sessions_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.quorate_sessions
    ADD CONSTRAINT quorate_sessions_pkey PRIMARY KEY (id);


--
-- Name: quorate_turns quorate_turns_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.quorate_turns
    ADD CONSTRAINT quorate_turns_pkey PRIMARY KEY (key);


--
-- Name: quorate_keys_session; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX quorate_keys_session ON public.quorate_keys USING btree (session) WHERE (session IS NOT NULL);


--
-- Name: quorate_locks_prefix; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX quorate_locks_prefix ON public.quorate_locks USING btree (name COLLATE "C");


--
-- Name: quorate_records_prefix; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX quorate_records_prefix ON public.quorate_records USING btree (name COLLATE "C");


--
-- Name: quorate_fences quorate_drain; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER quorate_drain AFTER DELETE OR UPDATE OF token ON public.quorate_fences FOR EACH ROW EXECUTE FUNCTION public.quorate_drain();


--
-- PostgreSQL database dump complete
--


