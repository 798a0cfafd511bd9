package storage

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/pressly/goose/v3"
)

// migrationsColumns are those of holon_migrations, which remembers the text of each migration that has run, as a digest. Early stores lack
// the table: for them, the first start that makes it takes the files as they are then.
const migrationsColumns = `part TEXT NOT NULL, version BIGINT NOT NULL, digest TEXT NOT NULL, PRIMARY KEY (part, version)`

// warnEdited warns of migrations that were changed after they had run: the change has no effect on this database, and the module fails
// where it counts on it. The store opens nevertheless, as it may be what an earlier release has left.
func (s *migrationSet) warnEdited(ctx context.Context, db *sql.DB, part string, migrations fs.FS, p *goose.Provider) error {
	has, _, err := p.GetVersions(ctx)
	if err != nil {
		return fmt.Errorf("read schema version: %w", err)
	}
	key := s.digestKey(part)
	known, err := digestsOf(ctx, db, key)
	if err != nil {
		return fmt.Errorf("read the digests of migrations: %w", err)
	}
	for _, source := range p.ListSources() {
		if source.Version > has {
			continue
		}
		text, err := fs.ReadFile(migrations, source.Path)
		if err != nil {
			return err
		}
		was, noted := known[source.Version]
		switch now := digest(string(text)); {
		case !noted:
			_, err := db.ExecContext(ctx, `INSERT INTO holon_migrations (part, version, digest) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`, key, source.Version, now)
			if err != nil {
				return fmt.Errorf("note the digest of migration %s: %w", source.Path, err)
			}
		case was != now:
			s.log.Warn("a migration was changed after it had run here, so the change has no effect", "file", source.Path, "of", part,
				"hint", "undo the change, and put it into a new file with the next number")
		}
	}
	return nil
}

// digestKey is the name under which digests are kept. Under the name that a module shares with a part, earlier releases have mixed those of both.
func (s *migrationSet) digestKey(name string) string {
	if slices.ContainsFunc(s.parts, func(p part) bool { return p.name == namesake+name }) {
		return "module " + name
	}
	return name
}

func digestsOf(ctx context.Context, db *sql.DB, part string) (map[int64]string, error) {
	rows, err := db.QueryContext(ctx, `SELECT version, digest FROM holon_migrations WHERE part = $1`, part)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }() // rows.Err has told
	known := make(map[int64]string)
	for rows.Next() {
		var version int64
		var digest string
		if err := rows.Scan(&version, &digest); err != nil {
			return nil, err
		}
		known[version] = digest
	}
	return known, rows.Err()
}

// digest is the same for texts that differ in blanks and in lines of comment.
func digest(migration string) string {
	var words []string
	for line := range strings.Lines(migration) {
		if line = strings.TrimSpace(line); !strings.HasPrefix(line, "--") || strings.HasPrefix(line, "-- +") {
			words = append(words, strings.Fields(line)...)
		}
	}
	sum := sha256.Sum256([]byte(strings.Join(words, " ")))
	return hex.EncodeToString(sum[:])
}
