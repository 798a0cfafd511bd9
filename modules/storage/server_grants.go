package storage

import (
	"context"
	"fmt"
)

// GrantError says that the node's role lacks a right in a module's schema.
type GrantError struct {
	Module, Where string
	// Grant is the SQL that gives the role what it lacks.
	Grant string
	// Err is the server's error; it may be nil.
	Err error
}

// Error names the statement.
func (e *GrantError) Error() string {
	why := ""
	if e.Err != nil {
		why = " (" + e.Err.Error() + ")"
	}
	return fmt.Sprintf("this role lacks rights for module %s in the database at %s%s: have an administrator run %s", e.Module, e.Where, why, e.Grant)
}

// Unwrap returns the server's error.
func (e *GrantError) Unwrap() error { return e.Err }

// grants are the statements for the rights that the role lacks in the schema, "" where it lacks none.
type grants struct {
	// use is for working with the rows, and change for running migrations.
	use, change string
}

func (s *postgresSchema) missingGrants(ctx context.Context, db querier) (g grants, err error) {
	err = db.QueryRowContext(ctx, `SELECT concat_ws('; ',
			CASE WHEN NOT has_schema_privilege(n.oid, 'USAGE') THEN format('GRANT USAGE ON SCHEMA %I TO %I', nspname, current_user) END,
			(SELECT format('GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA %I TO %I', nspname, current_user)
				FROM pg_class c, unnest('{SELECT,INSERT,UPDATE,DELETE}'::text[]) AS privilege
				WHERE relnamespace = n.oid AND relkind IN ('r', 'p') AND NOT has_table_privilege(c.oid, privilege) LIMIT 1),
			(SELECT format('GRANT USAGE, SELECT ON ALL SEQUENCES IN SCHEMA %I TO %I', nspname, current_user)
				FROM pg_class c, unnest('{USAGE,SELECT}'::text[]) AS privilege
				WHERE relnamespace = n.oid AND CASE WHEN relkind = 'S' THEN NOT has_sequence_privilege(c.oid, privilege) END
					AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'i') LIMIT 1)),
		concat_ws('; ',
			CASE WHEN NOT has_schema_privilege(n.oid, 'CREATE') THEN format('GRANT CREATE ON SCHEMA %I TO %I', nspname, current_user) END,
			(SELECT string_agg(DISTINCT format('GRANT %s TO %I', relowner::regrole, current_user), '; ')
				FROM pg_class WHERE relnamespace = n.oid AND relkind IN ('r', 'p') AND NOT pg_has_role(relowner, 'USAGE')))
		FROM pg_namespace n WHERE nspname = $1`, s.name).Scan(&g.use, &g.change)
	return g, err
}

// grantAsStore gives each role the rights on a new table that it has on holon_store. Otherwise the role that starts a new release first
// would lock all others out, also the schema's owner.
func (s *postgresSchema) grantAsStore(ctx context.Context, tx DBTX, table string) error {
	var statements string
	err := tx.QueryRowContext(ctx, `SELECT coalesce(string_agg(format('GRANT %s ON %s TO %s', privilege_type, $2::text,
			CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END), '; '), '')
		FROM pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner))) WHERE oid = to_regclass($1)`,
		s.table("holon_store"), s.table(table)).Scan(&statements)
	if err == nil && statements != "" {
		_, err = tx.ExecContext(ctx, statements)
	}
	return err
}

// explainDenied turns "permission denied" and "must be owner" into a *GrantError, if it finds the right that is missing.
func (s *postgresSchema) explainDenied(ctx context.Context, db querier, err error) error {
	if sqlState(err) != "42501" {
		return err
	}
	switch g, unknown := s.missingGrants(ctx, db); {
	case unknown != nil || g == grants{}:
		return err
	case g.use != "":
		return &GrantError{Module: s.module, Where: s.where.Where(), Grant: g.use, Err: err}
	default:
		return &GrantError{Module: s.module, Where: s.where.Where(), Grant: g.change,
			Err: fmt.Errorf("%w; this release changes the schema, so one start as its owner is enough too", err)}
	}
}

// warnOfGrants names the rights that requests may lack. It does not refuse: an administrator may have withheld them on purpose.
func (s *postgresSetup) warnOfGrants(ctx context.Context, db querier) error {
	g, err := s.schema.missingGrants(ctx, db)
	if g.use != "" {
		s.log.Warn("the role lacks rights in the module's schema, so requests may fail", "hint", "have an administrator run "+g.use)
	}
	return err
}
