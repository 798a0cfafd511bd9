package fleet

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/db/postgres"
)

// statementTimeout limits each SQL statement that checks or drops the temporary schemas, including the time to connect.
const statementTimeout = 30 * time.Second

// temporarySchemas manages the PostgreSQL schemas of one temporary cluster. Their names have a random prefix, so the cluster touches no
// existing schema.
type temporarySchemas struct {
	program program.Program
	// database is nil if the modules use SQLite.
	database *postgres.Config
	prefix   string
	// mayCreate is true if checkCreatePermission has found that the database role may create schemas. Otherwise there are no schemas to
	// drop.
	mayCreate bool
}

// checkCreatePermission returns an error unless the database is reachable and its role may create schemas. Without this early check,
// the nodes would keep waiting for the server, or advise the user to create the temporary schemas by hand.
func (s *temporarySchemas) checkCreatePermission(ctx context.Context) error {
	if s.database == nil {
		return nil
	}
	var role string
	err := s.withDatabase(ctx, func(ctx context.Context, db *sql.DB) error {
		return db.QueryRowContext(ctx, "SELECT current_user, has_database_privilege(current_database(), 'CREATE')").Scan(&role, &s.mayCreate)
	})
	if err != nil {
		return fmt.Errorf("cannot reach the database %s: %w", s.database.Where(), err)
	}
	if !s.mayCreate {
		return &exit.Error{Code: exit.Config, Text: fmt.Sprintf("role %s may not create schemas in %s, and each run needs its own", role, s.database.Where()),
			Next: "name a database that this role owns, or GRANT CREATE ON DATABASE to it"}
	}
	return nil
}

// drop removes the cluster's temporary PostgreSQL schemas. All nodes must have exited. It takes no context, because it must also run
// after Ctrl-C.
func (s *temporarySchemas) drop() error {
	if !s.mayCreate {
		return nil
	}
	var names []string
	for _, module := range s.program.ModuleNames() {
		names = append(names, pgx.Identifier{s.prefix + module}.Sanitize())
	}
	statement := "DROP SCHEMA IF EXISTS " + strings.Join(names, ", ") + " CASCADE"
	err := s.withDatabase(context.Background(), func(ctx context.Context, db *sql.DB) error {
		_, err := db.ExecContext(ctx, statement)
		return err
	})
	if err != nil {
		return fmt.Errorf("could not drop the run's schemas in %s: %w\n  → run this statement in that database: %s", s.database.Where(), err, statement)
	}
	return nil
}

// withDatabase calls do with a temporary connection to the database.
func (s *temporarySchemas) withDatabase(ctx context.Context, do func(context.Context, *sql.DB) error) error {
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	db := s.database.Open(postgres.SessionOptions{Name: s.program.Name + " chaos", Patient: true}, 1)
	defer func() { _ = db.Close() }() // the statement has committed
	return do(ctx, db)
}
