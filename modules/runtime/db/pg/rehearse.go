package pg

import (
	"context"
	"fmt"
	"io/fs"
	"strings"

	"holon/modules/runtime/db/portable"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlscan"
	"holon/modules/runtime/deploy/migrate"
)

// Rehearse runs all PostgreSQL migrations of a set in tx, on an empty schema. The caller must roll tx back.
func Rehearse(ctx context.Context, tx sqlconn.DBTX, migrations *migrate.Set) error {
	// Make it impossible to commit this trial run: the inserted rows violate a deferred constraint. So a COMMIT inside a migration
	// fails and keeps nothing.
	_, err := tx.ExecContext(ctx, `CREATE TABLE holon_rehearsal (n int CONSTRAINT "a check must not commit" UNIQUE DEFERRABLE INITIALLY DEFERRED);
		INSERT INTO holon_rehearsal VALUES (1), (1)`)
	var path string
	if err == nil {
		err = tx.QueryRowContext(ctx, `SELECT quote_literal(current_setting('search_path'))`).Scan(&path)
	}
	if err != nil {
		return err
	}
	for _, p := range migrations.ComponentsAndModule() {
		files := migrate.PostgresMigrations(p.Migrations)
		for _, name := range migrate.SortedMigrations(files) {
			text, err := fs.ReadFile(files, name)
			if err != nil {
				return err
			}
			up := portable.UpSection(string(text))
			if _, err := tx.ExecContext(ctx, withoutConcurrently(up)+"\n;SELECT set_config('search_path', "+path+", true)"); err != nil {
				return fmt.Errorf("migration %s of %s: %w", name, p.Name, err)
			}
		}
	}
	return nil
}

// withoutConcurrently removes the keyword CONCURRENTLY, which PostgreSQL does not allow in a transaction.
func withoutConcurrently(sql string) string {
	text := []byte(sql)
	for at, token := range sqlscan.Tokens(sql) {
		if sqlscan.IsOneOf(token, "CONCURRENTLY") {
			copy(text[at:], strings.Repeat(" ", len(token)))
		}
	}
	return string(text)
}
