-- The settings of quorate_begin, for reads. The lock timeout frees the server process of a client that has given up.
-- It is below the default `deadlock_timeout`, so a read yields to a restore instead of aborting it.
DO $$
DECLARE
    name text;
BEGIN
    FOREACH name IN ARRAY
        '{load_keys, page_keys, range_keys, get_keys, count_keys, history, scan, held, read_locks, read_records, read_versions}'::text[]
    LOOP
        EXECUTE format(
            'ALTER FUNCTION quorate_%s SET search_path FROM CURRENT SET plan_cache_mode = force_generic_plan SET jit = off '
            'SET enable_seqscan = off SET enable_bitmapscan = off SET lock_timeout = 800', name
        );
    END LOOP;
END $$;

SELECT set_config('search_path', coalesce(nullif(current_setting('quorate.search_path', true), ''), current_setting('search_path')), true);
