-- Supabase serves web requests as these two roles, and its default privileges give them every new table. Other roles
-- keep what they have, because backups may depend on it.
DO $$
DECLARE
    exposed record;
BEGIN
    FOR exposed IN
        SELECT DISTINCT c.oid::regclass AS relation, rolname
        FROM unnest('{locks, tokens, records, fences, keys, sessions, changes, turns, commits, sweeps}'::text[]) AS name
        JOIN pg_class c ON c.oid = to_regclass('quorate_' || name)
        CROSS JOIN aclexplode(relacl)
        JOIN pg_roles r ON r.oid = grantee
        WHERE rolname IN ('anon', 'authenticated') AND grantee <> relowner
    LOOP
        EXECUTE format('REVOKE ALL ON %s FROM %I CASCADE', exposed.relation, exposed.rolname);
    END LOOP;
END $$;

