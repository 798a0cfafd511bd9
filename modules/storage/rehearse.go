package storage

import (
	"context"
	"fmt"
	"io/fs"
	"regexp"

	"holon/modules/storage/internal/portable"
)

// Rehearse runs all migrations that a server gets in a transaction on an empty schema, so that the caller can see which tables they make.
// The caller must roll the transaction back. The database need not be open.
func (d *DB) Rehearse(ctx context.Context, tx DBTX) error {
	// This breaks a constraint that is checked at the commit, so a COMMIT in a migration keeps nothing.
	_, err := tx.ExecContext(ctx, `CREATE TABLE holon_rehearsal (n int CONSTRAINT "a check must not commit" UNIQUE DEFERRABLE INITIALLY DEFERRED);
		INSERT INTO holon_rehearsal VALUES (1), (1)`)
	var path string
	if err == nil {
		err = tx.QueryRowContext(ctx, `SELECT quote_literal(current_setting('search_path'))`).Scan(&path)
	}
	if err != nil {
		return err
	}
	for _, p := range d.migrations.partsAndModule() {
		files := forServer(p.migrations)
		for _, name := range inOrder(files) {
			text, err := fs.ReadFile(files, name)
			if err != nil {
				return err
			}
			up := portable.Up(string(text))
			if _, err := tx.ExecContext(ctx, concurrently.ReplaceAllString(up, "$1")+"\n;SELECT set_config('search_path', "+path+", true)"); err != nil {
				return fmt.Errorf("migration %s of %s: %w", name, p.name, err)
			}
		}
	}
	return nil
}

// concurrently matches a word that a transaction does not allow.
var concurrently = regexp.MustCompile(`(?i)\b(INDEX)\s+CONCURRENTLY\b`)
