-- Selects the functions and procedures that a copy needs, each with its schema. They are those of the schemas $1, those among the words $2,
-- those of the triggers on the relations $4, and all that these may call. $3 has the words that may name a schema.
WITH RECURSIVE
  candidates AS (
    SELECT p.oid AS id, nspname, proname, lower(prosrc) AS body, pg_function_is_visible(p.oid) AS is_visible
    FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace JOIN pg_language l ON l.oid = prolang
    WHERE prokind IN ('f', 'p') AND lanpltrusted AND NOT starts_with(nspname, 'pg_') AND nspname <> 'information_schema'
      AND has_schema_privilege(n.oid, 'USAGE') AND (NOT prosecdef OR pg_has_role(proowner, 'USAGE') OR nspname = ANY($1))
      AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = p.tableoid AND objid = p.oid AND deptype = 'e')),
  needed AS (
    SELECT * FROM candidates
    WHERE nspname = ANY($1) OR proname = ANY($2) AND (is_visible OR nspname = ANY($3))
      OR id IN (SELECT tgfoid FROM pg_trigger WHERE tgrelid = ANY($4::bigint[]))
    UNION SELECT called.* FROM needed JOIN candidates called ON strpos(needed.body, lower(called.proname)) > 0
    WHERE called.nspname <> ALL($1) AND (called.is_visible OR called.nspname = needed.nspname OR strpos(needed.body, called.nspname) > 0))
SELECT id::bigint, nspname::text FROM needed
