// Package tenantrole finds the PostgreSQL role under which the statements of tenants run.
//
// A node's role owns the module's tables, so policies do not apply to it, and migrations, copies and dumps see all rows. A tenant's statement
// switches to a second role, which owns nothing.
//
// If the node's role owns the database, the second role is the predefined pg_database_owner. That needs no CREATEROLE, which hosted servers
// often withhold, and a dump names no role that another server lacks. Otherwise, and before PostgreSQL 14, it is ROLE_tenant.
package tenantrole

import (
	"context"
	"fmt"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
)

// selectRoles returns the node's role $1, the name for its second role, the usable second role if there is one, whether the session may
// create roles, and whether a role has that name.
const selectRoles = `SELECT node.rolname::text, second::text, coalesce((SELECT rolname::text FROM pg_roles r
			WHERE rolname = second AND pg_has_role(node.oid, r.oid, CASE WHEN current_setting('server_version_num')::int < 160000 THEN 'MEMBER' ELSE 'SET' END)),
		(SELECT rolname::text FROM pg_roles, pg_database WHERE rolname = 'pg_database_owner' AND datname = current_database() AND datdba = node.oid), ''),
		(SELECT rolsuper OR rolcreaterole FROM pg_roles WHERE rolname = current_user), to_regrole(quote_ident(second)) IS NOT NULL
	FROM pg_roles node, CAST(left(node.rolname, 56) || '_tenant' AS name) AS second WHERE node.rolname = coalesce(nullif($1::text, ''), current_user)`

type roles struct {
	node, second, usable    string
	mayCreate, secondExists bool
}

func readRoles(ctx context.Context, db sqlrows.Querier, nodeRole string) (r roles, err error) {
	err = db.QueryRowContext(ctx, selectRoles, nodeRole).Scan(&r.node, &r.second, &r.usable, &r.mayCreate, &r.secondExists)
	if err != nil {
		return r, fmt.Errorf("find the role for tenants: %w", err)
	}
	return r, nil
}

// script returns the statements that make the second role usable.
func (r roles) script() string {
	grant := "GRANT " + sqlconn.QuoteName(r.second) + " TO " + sqlconn.QuoteName(r.node)
	if r.secondExists {
		return grant
	}
	return "CREATE ROLE " + sqlconn.QuoteName(r.second) + "; " + grant
}

func (r roles) checkUsableOrCreatable() error {
	if r.usable != "" || r.mayCreate {
		return nil
	}
	return fmt.Errorf(`the statements of tenants need a second role, which the role %s lacks: run "holon db init" with --admin, `+
		`or have an administrator run %s`, r.node, r.script())
}

// Find returns the tenants' role for a node's role, or "" if the session could create one. An empty nodeRole means that of the session.
func Find(ctx context.Context, db sqlrows.Querier, nodeRole string) (string, error) {
	r, err := readRoles(ctx, db, nodeRole)
	if err != nil {
		return "", err
	}
	return r.usable, r.checkUsableOrCreatable()
}

// FindOrCreate is like [Find], but creates the role if it is missing.
func FindOrCreate(ctx context.Context, db sqlconn.DBTX, nodeRole string) (role string, isNew bool, err error) {
	r, err := readRoles(ctx, db, nodeRole)
	if err != nil || r.usable != "" {
		return r.usable, false, err
	}
	if err := r.checkUsableOrCreatable(); err != nil {
		return "", false, err
	}
	if _, err := db.ExecContext(ctx, r.script()); err != nil {
		return "", false, fmt.Errorf("make role %s: %w", r.second, err)
	}
	return r.second, true, nil
}
