-- Drops the routines that schemas before version 9 have, and that 0.1.3 doesn't call.
DO $$
DECLARE
    obsolete regprocedure;
BEGIN
    FOR obsolete IN
        SELECT p.oid FROM pg_proc p JOIN pg_class c ON c.oid = 'quorate_locks'::regclass AND c.relnamespace = p.pronamespace
        JOIN unnest(
            '{acquire, begin_fence, commit, load, overdue_sessions, poll, range, record, release, swap, sweep}'::text[]
        ) AS name ON p.proname = 'quorate_' || name
    LOOP
        EXECUTE format('DROP ROUTINE %s', obsolete);
    END LOOP;
END $$;

