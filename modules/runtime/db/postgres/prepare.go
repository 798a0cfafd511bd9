package postgres

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"holon/modules/runtime/db/pg/shadowing"
	"holon/modules/runtime/db/pg/tenantrole"
)

// Prepare sets up PostgreSQL for a node. It creates the role and the database that c names, and the given schemas, if they are
// missing. It returns a description of each object that it has created. The role owns the new objects, and never gets the admin's
// password.
//
// Prepare connects as admin. The admin needs CREATEROLE and CREATEDB only to create a missing role or database, and becomes a member
// of the role if necessary. Prepare fails if the role lacks privileges on objects that already existed.
func Prepare(ctx context.Context, admin, c Config, schemas []string) (created []string, err error) {
	p := &provisioner{admin: admin, role: c.pgx.User, database: c.pgx.Database}
	defer func() {
		if created = p.created; p.db != nil {
			err = errors.Join(err, p.db.Close())
		}
	}()
	inTargetDatabase, err := p.connectToAnyDatabase(ctx)
	if err != nil {
		return nil, err
	}
	if err := p.createRole(ctx, c.nonAdminPassword(admin)); err != nil {
		return nil, err
	}
	if !inTargetDatabase {
		if err := p.createAndConnectToDatabase(ctx); err != nil {
			return nil, err
		}
	}
	for _, schema := range schemas {
		if err := p.createSchema(ctx, schema); err != nil {
			return nil, err
		}
	}
	return nil, checkPrivileges(ctx, p.db, p.role, p.database, schemas)
}

// PrepareTenants follows [Prepare] for a program with modules.Tenant. It creates the second role that the statements of tenants need, unless the
// node's role has one or owns the database. It returns a description of the new role, if there is one.
func PrepareTenants(ctx context.Context, admin, c Config) (created []string, err error) {
	p := &provisioner{admin: admin}
	err = p.connect(ctx, c.pgx.Database)
	defer func() { err = errors.Join(err, p.db.Close()) }()
	if err != nil {
		return nil, err
	}
	role, isNew, err := tenantrole.FindOrCreate(ctx, p.db, c.pgx.User)
	if isNew {
		created = append(created, "role "+role+", for the statements of tenants")
	}
	return created, err
}

// provisioner creates the role, the database and the schemas that a node needs. It lives for one call of Prepare.
type provisioner struct {
	admin          Config
	role, database string
	// db is the admin's connection.
	db      *sql.DB
	created []string
}

// connect replaces the admin's connection with a connection to the given database.
func (p *provisioner) connect(ctx context.Context, database string) error {
	if p.db != nil {
		_ = p.db.Close() // its statements have been committed
	}
	p.db = p.admin.withDatabase(database).Open(SessionOptions{Name: "holon db init", Loose: true, Patient: true}, 1)
	return p.db.PingContext(ctx)
}

// connectToAnyDatabase connects to the database that is to be prepared. If the server rejects that, it tries other databases that the admin
// may have access to.
func (p *provisioner) connectToAnyDatabase(ctx context.Context) (inTargetDatabase bool, _ error) {
	refusal := p.connect(ctx, p.database)
	if code := sqlState(refusal); code == "" || code == "28P01" { // another database would not help with a network error or a wrong password
		return refusal == nil, refusal
	}
	for _, other := range []string{cmp.Or(p.admin.origin.settings["dbname"], p.database), "postgres", "template1"} {
		if other != p.database && p.connect(ctx, other) == nil {
			return false, nil
		}
	}
	return false, fmt.Errorf("%s may connect neither to this database nor to postgres or template1; name one in the admin's address: %w",
		p.admin.pgx.User, refusal)
}

// createIfMissing creates a role, database or schema unless it exists. query reports whether an object called name exists. If not,
// createIfMissing calls create, and adds the returned description to p.created.
func (p *provisioner) createIfMissing(ctx context.Context, query, name string, create func() (description string, _ error)) error {
	var exists bool
	if err := p.db.QueryRowContext(ctx, query, name).Scan(&exists); err != nil || exists {
		return err
	}
	description, err := create()
	if err != nil {
		return fmt.Errorf("make %s: %w", description, err)
	}
	p.created = append(p.created, description)
	return nil
}

func (p *provisioner) createRole(ctx context.Context, password string) error {
	return p.createIfMissing(ctx, `SELECT EXISTS (SELECT FROM pg_roles WHERE rolname = $1)`, p.role, func() (string, error) {
		description, statement := "role "+p.role, "CREATE ROLE "+quoteName(p.role)+" LOGIN"
		if password != "" {
			statement += " PASSWORD E'" + strings.NewReplacer(`'`, `''`, `\`, `\\`).Replace(password) + "'"
		}
		_, err := p.db.ExecContext(ctx, statement)
		if err == nil && password == "" && p.admin.pgx.Password != "" {
			description += ` without a password: if the server asks for one, set it in psql with \password ` + quoteName(p.role)
		}
		return description, err
	})
}

// grantRoleToAdmin lets the admin user act as the node's database role. PostgreSQL requires this before the admin can make that role
// the owner of a database or schema. Since PostgreSQL 16, the creator of a role is automatically its member, but still lacks this
// right.
func (p *provisioner) grantRoleToAdmin(ctx context.Context) error {
	const canActAsRole = `SELECT pg_has_role($1::name, CASE WHEN current_setting('server_version_num')::int < 160000 THEN 'MEMBER' ELSE 'SET' END)`
	return p.createIfMissing(ctx, canActAsRole, p.role, func() (string, error) {
		_, err := p.db.ExecContext(ctx, "GRANT "+quoteName(p.role)+" TO "+quoteName(p.admin.pgx.User))
		return p.admin.pgx.User + " a member of role " + p.role, err
	})
}

// createAndConnectToDatabase creates the database if it is missing, and connects to it.
func (p *provisioner) createAndConnectToDatabase(ctx context.Context) error {
	if err := p.grantRoleToAdmin(ctx); err != nil {
		return err
	}
	err := p.createIfMissing(ctx, `SELECT EXISTS (SELECT FROM pg_database WHERE datname = $1)`, p.database, func() (string, error) { return p.createDatabase(ctx) })
	if err != nil {
		return err
	}
	return p.connect(ctx, p.database)
}

// createDatabase creates a database that sorts text by bytes. SQLite sorts that way, and earlier releases of holon require it. If the
// server has a UTF-8 locale, the database also converts the case of non-ASCII letters.
func (p *provisioner) createDatabase(ctx context.Context) (description string, err error) {
	description = "database " + p.database
	var provider string // the server's default may be ICU, which ignores LC_COLLATE
	const since15 = `SELECT CASE WHEN current_setting('server_version_num')::int < 150000 THEN '' ELSE ' LOCALE_PROVIDER libc' END`
	if err := p.db.QueryRowContext(ctx, since15).Scan(&provider); err != nil {
		return description, err
	}
	statement := "CREATE DATABASE " + quoteName(p.database) + " OWNER " + quoteName(p.role) + " TEMPLATE template0 ENCODING 'UTF8'" + provider + " LC_COLLATE 'C'"
	for _, locale := range []string{"C.UTF-8", "en_US.UTF-8"} {
		if _, err := p.db.ExecContext(ctx, statement+" LC_CTYPE '"+locale+"'"); sqlState(err) != "42809" { // the server has no such locale
			return description, err
		}
	}
	if _, err = p.db.ExecContext(ctx, statement+" LC_CTYPE 'C'"); err == nil {
		description += ", in which only ASCII letters have a case: the server has no UTF-8 locale"
	}
	return description, err
}

func (p *provisioner) createSchema(ctx context.Context, schema string) error {
	return p.createIfMissing(ctx, `SELECT EXISTS (SELECT FROM pg_namespace WHERE nspname = $1)`, schema, func() (description string, _ error) {
		description = "schema " + schema
		if err := shadowing.Check(ctx, p.db.QueryRowContext, schema, p.role, false); err != nil {
			return description, err
		}
		if err := p.grantRoleToAdmin(ctx); err != nil {
			return description, err
		}
		tx, err := p.db.BeginTx(ctx, nil)
		if err != nil {
			return description, err
		}
		defer func() { _ = tx.Rollback() }() // after a commit there is nothing to roll back
		// An admin who does not inherit the role's privileges must switch to the role to use them.
		_, err = tx.ExecContext(ctx, `SELECT set_config('role', $1, true) WHERE NOT has_database_privilege(current_database(), 'CREATE')`, p.role)
		if err == nil {
			_, err = tx.ExecContext(ctx, "CREATE SCHEMA "+quoteName(schema)+" AUTHORIZATION "+quoteName(p.role))
		}
		if err != nil {
			return description, err
		}
		return description, tx.Commit()
	})
}

func quoteName(name string) string { return pgx.Identifier{name}.Sanitize() }

// schemaPrivilegesSQL checks whether role $1 may use schema $2, its tables and its sequences. The role needs CREATE only while the
// schema is empty.
const schemaPrivilegesSQL = `SELECT
	has_schema_privilege($1::name, n.oid, 'USAGE')
		AND (has_schema_privilege($1::name, n.oid, 'CREATE') OR EXISTS (SELECT FROM pg_class WHERE relnamespace = n.oid)),
	NOT EXISTS (SELECT FROM pg_class c, unnest('{SELECT,INSERT,UPDATE,DELETE}'::text[]) AS needed
		WHERE relnamespace = n.oid AND relkind IN ('r', 'p') AND NOT has_table_privilege($1::name, c.oid, needed)),
	NOT EXISTS (SELECT FROM pg_class c WHERE relnamespace = n.oid
		AND CASE WHEN relkind = 'S' THEN NOT has_sequence_privilege($1::name, c.oid, 'USAGE, UPDATE') END)
	FROM pg_namespace n WHERE nspname = $2`

// checkPrivileges checks that a role has the privileges that a node needs. If not, the error lists the statements that would grant
// them. The function grants nothing itself, because the schemas may belong to another program.
func checkPrivileges(ctx context.Context, db *sql.DB, role, database string, schemas []string) error {
	var missing []string
	need := func(has bool, grant string) {
		if !has {
			missing = append(missing, "GRANT "+grant+" TO "+quoteName(role)+";")
		}
	}
	var login, connect bool
	err := db.QueryRowContext(ctx, `SELECT rolcanlogin, has_database_privilege(oid, current_database(), 'CONNECT') FROM pg_roles WHERE rolname = $1`,
		role).Scan(&login, &connect)
	if err != nil {
		return fmt.Errorf("read the rights of role %s: %w", role, err)
	}
	if !login {
		missing = append(missing, "ALTER ROLE "+quoteName(role)+" LOGIN;")
	}
	need(connect, "CONNECT ON DATABASE "+quoteName(database))
	for _, schema := range schemas {
		var usage, tables, sequences bool
		if err := db.QueryRowContext(ctx, schemaPrivilegesSQL, role, schema).Scan(&usage, &tables, &sequences); err != nil {
			return fmt.Errorf("read the rights of role %s in schema %s: %w", role, schema, err)
		}
		need(usage, "USAGE, CREATE ON SCHEMA "+quoteName(schema))
		need(tables, "SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA "+quoteName(schema))
		need(sequences, "USAGE, SELECT, UPDATE ON ALL SEQUENCES IN SCHEMA "+quoteName(schema))
	}
	if len(missing) > 0 {
		return fmt.Errorf("role %s cannot use what is there already. If that is this program's, its owner can run:\n    %s", role, strings.Join(missing, "\n    "))
	}
	return nil
}

// ErrCollation reports that a database sorts text by the rules of a language.
var ErrCollation = errors.New("the database sorts text by the rules of a language, and not by its bytes")

// CheckCollation returns ErrCollation if the database's default collation does not sort by bytes. It compares sample strings, because
// the collation's name is not reliable: with musl, en_US sorts by bytes.
func CheckCollation(ctx context.Context, db interface {
	QueryRowContext(context.Context, string, ...any) *sql.Row
}) error {
	var bytewise bool
	if err := db.QueryRowContext(ctx, `SELECT '~' > 'z' AND 'a' > 'B' AND '9' > '10' AND 'b' > 'aa' AND 'aa' > 'a-b'`).Scan(&bytewise); err != nil {
		return err
	}
	if !bytewise {
		return ErrCollation
	}
	return nil
}
