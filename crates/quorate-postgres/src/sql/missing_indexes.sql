-- The indexes that releases have added to existing tables, unless they are valid already.
SELECT t.oid AS relation, format('%I ON %s %s', wanted.name, t.oid::regclass, wanted.columns) AS definition,
    -- An interrupted build leaves an invalid index behind.
    i.indexrelid::regclass::text AS leftover
FROM (VALUES
    ('quorate_keys_due', 'quorate_keys', '(expires_at) WHERE expires_at IS NOT NULL'),
    ('quorate_sessions_due', 'quorate_sessions', '(check_at)'),
    ('quorate_locks_prefix', 'quorate_locks', '(name COLLATE "C")'),
    ('quorate_records_prefix', 'quorate_records', '(name COLLATE "C")')
) AS wanted (name, table_name, columns)
JOIN pg_class t ON t.oid = to_regclass(wanted.table_name)
LEFT JOIN pg_index i ON i.indexrelid = to_regclass(format('%s.%I', t.relnamespace::regnamespace, wanted.name))
WHERE i.indisvalid IS NOT TRUE
