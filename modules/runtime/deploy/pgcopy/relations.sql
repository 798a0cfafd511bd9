-- Selects the relations that a copy needs, each with its schema. $1 has the schemas that are copied whole, $2 the words of the SQL that
-- will run, $3 those words that may name a schema, and $4 the copied types.
WITH RECURSIVE
  named AS (
    SELECT coalesce(indrelid, c.oid) AS id, nspname = ANY($1) AS is_own
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace LEFT JOIN pg_index ON indexrelid = c.oid
    WHERE nspname = ANY($1)
      OR relname = ANY($2) AND (nspname = ANY($3) OR pg_table_is_visible(c.oid)) AND relkind <> 'c' AND nspname <> 'pg_catalog'),
  view_sources AS (
    SELECT ev_class AS view_id, refobjid AS source_id FROM pg_depend JOIN pg_rewrite r ON r.oid = objid
    WHERE classid = 'pg_rewrite'::regclass AND refclassid = 'pg_class'::regclass),
  neighbors AS (
    SELECT id FROM named
    UNION SELECT objid FROM pg_depend WHERE classid = 'pg_class'::regclass AND objsubid > 0 AND refclassid = 'pg_type'::regclass
      AND refobjid = ANY($4::bigint[])
    UNION SELECT confrelid FROM named JOIN pg_constraint ON conrelid = id AND contype = 'f'
    UNION SELECT conrelid FROM named JOIN pg_constraint ON confrelid = id
    UNION SELECT source_id FROM named JOIN view_sources ON view_id = id WHERE NOT is_own),
  -- A relation brings its parents, children, views and sequences.
  links (id, linked) AS (
    SELECT inhrelid, inhparent FROM pg_inherits
    UNION ALL SELECT inhparent, inhrelid FROM pg_inherits
    UNION ALL SELECT source_id, view_id FROM view_sources
    UNION ALL SELECT adrelid, seqrelid FROM pg_attrdef a JOIN pg_depend ON classid = a.tableoid AND objid = a.oid
      JOIN pg_sequence ON seqrelid = refobjid
    UNION ALL SELECT pair.* FROM pg_depend JOIN pg_sequence ON seqrelid = objid, LATERAL (VALUES (objid, refobjid), (refobjid, objid)) pair
      WHERE classid = 'pg_class'::regclass AND refclassid = classid),
  needed AS (SELECT id FROM neighbors UNION SELECT linked FROM needed JOIN links USING (id))
SELECT id::bigint, nspname::text, relname::text,
  coalesce(pg_partition_root(id), id) IN (SELECT id FROM named) OR id IN (SELECT id FROM named),
  relkind IN ('r', 'f'),
  relkind = 'r' AND has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(id, 'SELECT')
    AND (pg_has_role(relowner, 'USAGE') OR NOT row_security_active(id)),
  pg_has_role(relowner, 'MEMBER'),
  coalesce(pg_total_relation_size(id), 0)
FROM needed JOIN pg_class c ON c.oid = id JOIN pg_namespace n ON n.oid = relnamespace
WHERE NOT starts_with(nspname, 'pg_') AND nspname <> 'information_schema'
  AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = c.tableoid AND objid = id AND deptype = 'e')
ORDER BY id
