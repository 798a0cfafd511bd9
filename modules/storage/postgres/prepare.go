package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// Prepare makes the database that c names, unless it is there, and in it a schema for each module. It connects as admin says, which is
// for an account that may do so; whoever c names becomes the owner, and is made too where he is missing, never with
// the admin's password. It returns what it has made.
func Prepare(ctx context.Context, admin, c Config, schemas []string) (made []string, err error) {
	owner, name := c.pgx.User, c.pgx.Database
	server := admin.in("postgres").Open(Role{Name: "holon db init", Loose: true, Patient: true}, 1)
	defer func() { err = errors.Join(err, server.Close()) }()
	do := func(db *sql.DB, what string, there string, arg any, statement string) error {
		var has bool
		if err := db.QueryRowContext(ctx, there, arg).Scan(&has); err != nil || has {
			return err
		}
		if _, err := db.ExecContext(ctx, statement); err != nil {
			return fmt.Errorf("make %s: %w", what, err)
		}
		made = append(made, what)
		return nil
	}
	what, role := "role "+owner, "CREATE ROLE "+quote(owner)+" LOGIN"
	if password := c.ownPassword(admin); password != "" {
		role += " PASSWORD '" + strings.ReplaceAll(password, "'", "''") + "'"
	} else if admin.pgx.Password != "" {
		what += ` without a password: if the server asks for one, set it in psql with \password ` + quote(owner)
	}
	if err := do(server, what, "SELECT EXISTS (SELECT 1 FROM pg_roles WHERE rolname = $1)", owner, role); err != nil {
		return made, redactPassword(err)
	}
	err = do(server, "database "+name, "SELECT EXISTS (SELECT 1 FROM pg_database WHERE datname = $1)", name,
		"CREATE DATABASE "+quote(name)+" OWNER "+quote(owner)+" TEMPLATE template0 ENCODING 'UTF8' LC_COLLATE 'C' LC_CTYPE 'C'")
	if err != nil {
		return made, err
	}
	inside := admin.in(name).Open(Role{Name: "holon db init", Loose: true, Patient: true}, 1)
	defer func() { err = errors.Join(err, inside.Close()) }()
	if err := CheckOrder(ctx, inside); err != nil {
		return made, err
	}
	for _, schema := range schemas {
		err := do(inside, "schema "+schema, "SELECT EXISTS (SELECT 1 FROM pg_namespace WHERE nspname = $1)", schema,
			"CREATE SCHEMA "+quote(schema)+" AUTHORIZATION "+quote(owner))
		if err != nil {
			return made, err
		}
	}
	return made, nil
}

// in is the same server with another database.
func (c Config) in(database string) Config {
	c.pgx = c.pgx.Copy()
	c.pgx.Database = database
	return c
}

// ownPassword returns the password of c's user, "" for none. PGPASSWORD, or a line of the password file for all users, gives the admin and
// c the same one. That is the admin's, unless c's address has it.
func (c Config) ownPassword(admin Config) string {
	written := slices.ContainsFunc(c.source.address.parameters, func(p parameter) bool { return p.key == "password" })
	if written || c.pgx.Password != admin.pgx.Password {
		return c.pgx.Password
	}
	if inFile := c.source.passwordInFile(c.pgx); inFile != admin.pgx.Password {
		return inFile
	}
	return ""
}

func quote(name string) string { return pgx.Identifier{name}.Sanitize() }

// redactPassword keeps a statement with a password out of an error.
func redactPassword(err error) error {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return fmt.Errorf("make the role: %s", e.Message)
	}
	return err
}
