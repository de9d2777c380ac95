-- Reads. The functions are STABLE, so all statements of one call see the same snapshot.

-- A database that goes back in time uses its revisions again, so commits are told apart by their time in microseconds.
CREATE OR REPLACE FUNCTION quorate_stamp(at timestamptz) RETURNS bigint LANGUAGE sql STABLE AS $$
    SELECT (date_part('epoch', at) * 1000000)::bigint
$$;

-- The newest commit, unless the tables are empty. With stale statistics, `max` would read the whole table.
CREATE OR REPLACE FUNCTION quorate_head() RETURNS TABLE (revision bigint, stamp bigint) LANGUAGE sql STABLE AS $$
    SELECT revision, quorate_stamp(at) FROM quorate_commits ORDER BY revision DESC LIMIT 1
$$;

-- Whether all changes after `seen` are retained. A commit has at most 256 revisions, so one lies in this range if they
-- are. Beside a long snapshot, a search for the oldest commit would instead visit every deleted one.
CREATE OR REPLACE FUNCTION quorate_retains(seen bigint) RETURNS boolean LANGUAGE sql STABLE AS $$
    SELECT EXISTS (SELECT FROM quorate_commits WHERE revision BETWEEN seen - 256 AND seen)
$$;

-- The newest commit and the named rows. Also the keys of `owning_sessions`, without their values.
--
-- A key with a TTL comes with its `deadline` and the server's `clock`, even if it is overdue.
CREATE OR REPLACE FUNCTION quorate_load_keys(
    keys bytea[], needs_value boolean[], sessions bigint[], owning_sessions bigint[], lock_names text[], lock_tokens bigint[]
) RETURNS TABLE (
    kind text, key bytea, value bytea, create_revision bigint, mod_revision bigint, version bigint, session bigint,
    deadline timestamptz, clock timestamptz
) LANGUAGE plpgsql STABLE AS $$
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

-- The newest commit and the first or last keys from `low` to just below `high`, in the columns of quorate_load_keys.
CREATE OR REPLACE FUNCTION quorate_page_keys(
    low bytea, high bytea, keys_max bigint, bytes_max bigint, is_reverse boolean, keys_only boolean
) RETURNS TABLE (
    kind text, key bytea, value bytea, create_revision bigint, mod_revision bigint, version bigint, session bigint,
    deadline timestamptz, clock timestamptz
) LANGUAGE plpgsql STABLE AS $$
#variable_conflict use_column
BEGIN
    RETURN QUERY
    SELECT 'revision', NULL::bytea, NULL::bytea, NULL::bigint, revision, stamp, NULL::bigint, NULL::timestamptz, now()
    FROM quorate_head();
    IF is_reverse THEN
        RETURN QUERY
        SELECT 'key', key, wanted, create_revision, mod_revision, version, session, expires_at, now() FROM (
            SELECT *, sum(length(key) + length(wanted))
                OVER (ORDER BY key DESC ROWS UNBOUNDED PRECEDING) - length(key) - length(wanted) AS bytes_before
            FROM quorate_keys, LATERAL (SELECT CASE WHEN keys_only THEN '' ELSE value END AS wanted) AS w
            WHERE key >= low AND key < high ORDER BY key DESC LIMIT keys_max
        ) AS page WHERE bytes_before <= bytes_max;
    ELSE
        RETURN QUERY
        SELECT 'key', key, wanted, create_revision, mod_revision, version, session, expires_at, now() FROM (
            SELECT *, sum(length(key) + length(wanted))
                OVER (ORDER BY key ROWS UNBOUNDED PRECEDING) - length(key) - length(wanted) AS bytes_before
            FROM quorate_keys, LATERAL (SELECT CASE WHEN keys_only THEN '' ELSE value END AS wanted) AS w
            WHERE key >= low AND key < high ORDER BY key LIMIT keys_max
        ) AS page WHERE bytes_before <= bytes_max;
    END IF;
    PERFORM quorate_end_read('quorate_keys');
END $$;

-- Only 0.1.3 calls this. `hides_overdue` is unused, but without it, the SETUP of 0.1.3 would add a second function, and each
-- call would be ambiguous.
CREATE OR REPLACE FUNCTION quorate_range_keys(
    first_key bytea, last_key bytea, keys_max bigint, bytes_max bigint, hides_overdue boolean DEFAULT false
) RETURNS TABLE (
    kind text, key bytea, value bytea, create_revision bigint, mod_revision bigint, version bigint, session bigint,
    deadline timestamptz, clock timestamptz
) LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY SELECT * FROM quorate_page_keys(first_key, last_key || '\x00'::bytea, keys_max, bytes_max, false, false);
END $$;

-- The newest commit and those of `keys` that exist, in the columns of quorate_load_keys. They end like a page.
CREATE OR REPLACE FUNCTION quorate_get_keys(keys bytea[], bytes_max bigint) RETURNS TABLE (
    kind text, key bytea, value bytea, create_revision bigint, mod_revision bigint, version bigint, session bigint,
    deadline timestamptz, clock timestamptz
) LANGUAGE plpgsql STABLE AS $$
#variable_conflict use_column
BEGIN
    RETURN QUERY
    SELECT 'revision', NULL::bytea, NULL::bytea, NULL::bigint, revision, stamp, NULL::bigint, NULL::timestamptz, now()
    FROM quorate_head();
    RETURN QUERY
    SELECT 'key', key, value, create_revision, mod_revision, version, session, expires_at, now() FROM (
        SELECT k.*, sum(length(k.key) + length(k.value))
            OVER (ORDER BY n.place ROWS UNBOUNDED PRECEDING) - length(k.key) - length(k.value) AS bytes_before
        FROM unnest(keys) WITH ORDINALITY AS n (key, place),
            LATERAL (SELECT * FROM quorate_keys k WHERE k.key = n.key LIMIT 1) AS k
    ) AS page WHERE bytes_before <= bytes_max;
    PERFORM quorate_end_read('quorate_keys');
END $$;

-- The newest commit, the number and size of the keys from `low` to just below `high`, and the first of them that are overdue.
CREATE OR REPLACE FUNCTION quorate_count_keys(low bytea, high bytea) RETURNS TABLE (
    kind text, mod_revision bigint, version bigint, keys bigint, bytes bigint, key bytea, deadline timestamptz,
    clock timestamptz
) LANGUAGE plpgsql STABLE AS $$
DECLARE
    counted record;
BEGIN
    SELECT count(*) AS keys, sum(length(k.key) + length(k.value)) AS bytes, min(k.expires_at) AS earliest INTO counted
    FROM quorate_keys k WHERE k.key >= low AND k.key < high;
    RETURN QUERY
    SELECT 'revision', revision, stamp, counted.keys, counted.bytes, NULL::bytea, NULL::timestamptz, now() FROM quorate_head();
    IF counted.earliest <= now() THEN
        RETURN QUERY
        SELECT 'key', NULL::bigint, NULL::bigint, NULL::bigint, NULL::bigint, k.key, k.expires_at, now()
        FROM quorate_keys k WHERE k.expires_at <= now() AND k.key >= low AND k.key < high ORDER BY k.expires_at LIMIT 1000;
    END IF;
    PERFORM quorate_end_read('quorate_keys');
END $$;

-- A number that changes whenever the database may have gone back in time. pg_restore creates the tables anew, and a
-- failover or a restore of files leads to a server with another start time.
CREATE OR REPLACE FUNCTION quorate_history(table_name text) RETURNS TABLE (history bigint) LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY
    SELECT hashtextextended(
        concat_ws(' ', quorate_stamp(pg_postmaster_start_time()), current_database(), to_regclass(table_name)::oid), 0
    );
    PERFORM quorate_end_read(table_name);
END $$;

-- One scan for the watches of a process. It returns the newest commit, each of the given commits that the database no
-- longer has, and the first changes after a position, unless some of them are no longer retained.
--
-- `lengths` has each length of the `prefixes` once.
CREATE OR REPLACE FUNCTION quorate_scan(
    seen bigint, seen_parts bigint, last_revision bigint, prefixes bytea[], lengths int[],
    commit_revisions bigint[], commit_stamps bigint[], changes_max bigint, bytes_max bigint
) RETURNS TABLE (kind text, revision bigint, stamp bigint, part int, key bytea, value bytea) LANGUAGE plpgsql STABLE AS $$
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

-- The first held locks whose names lie in a range, and after `after_name` if that is given.
CREATE OR REPLACE FUNCTION quorate_held(low text, high text, after_name text, locks_max bigint)
RETURNS TABLE (name text, owner text, ttl_ms bigint, token bigint, beat bigint) LANGUAGE plpgsql STABLE AS $$
#variable_conflict use_column
BEGIN
    RETURN QUERY
    SELECT name, owner, ttl_ms, token, beat FROM quorate_locks
    WHERE name COLLATE "C" >= greatest(low COLLATE "C", after_name) AND name COLLATE "C" < high
        AND name IS DISTINCT FROM after_name AND owner IS NOT NULL
    ORDER BY name COLLATE "C" LIMIT locks_max;
    PERFORM quorate_end_read('quorate_locks');
END $$;

-- A page of held locks for each range of names.
CREATE OR REPLACE FUNCTION quorate_read_locks(range_starts text[], range_ends text[])
RETURNS TABLE (place bigint, name text, owner text, ttl_ms bigint, token bigint, beat bigint) LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY
    SELECT r.place, held.* FROM unnest(range_starts, range_ends) WITH ORDINALITY AS r (low, high, place),
        quorate_held(low, high, NULL, 1000) AS held
    ORDER BY held.name COLLATE "C";
END $$;

CREATE OR REPLACE FUNCTION quorate_read_records(range_starts text[], range_ends text[])
RETURNS TABLE (place bigint, value bytea, version bigint) LANGUAGE plpgsql STABLE AS $$
#variable_conflict use_column
BEGIN
    RETURN QUERY
    SELECT place, value, version FROM unnest(range_starts, range_ends) WITH ORDINALITY AS r (low, high, place), LATERAL (
        SELECT value, version FROM quorate_records WHERE name COLLATE "C" >= low AND name COLLATE "C" < high OFFSET 0
    ) AS matching;
    PERFORM quorate_end_read('quorate_records');
END $$;

-- The versions of the locks and records in each range of names. A free lock or a record has no beat.
CREATE OR REPLACE FUNCTION quorate_read_versions(range_starts text[], range_ends text[])
RETURNS TABLE (place bigint, name text, version bigint, beat bigint, ttl_ms bigint) LANGUAGE plpgsql STABLE AS $$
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

