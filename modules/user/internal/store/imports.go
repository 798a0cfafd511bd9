package store

import (
	"context"
	"encoding/json"
	"errors"

	"holon/modules/storage"
	"holon/modules/user/internal/core"
)

// These queries find the accounts for two JSON arrays, of IDs and of email keys. They are not among sqlc's queries, because SQLite and
// PostgreSQL expand an array differently.
//
// LATERAL with LIMIT makes PostgreSQL use the index for each value. With IN, it may plan to scan the table while that is still empty,
// and keep that plan throughout the import.
const (
	selectConflictsSQLite = `SELECT id, email, version, created_at FROM accounts
WHERE id IN (SELECT value FROM json_each($1)) OR email_key IN (SELECT value FROM json_each($2))`
	selectConflictsPostgres = `SELECT a.* FROM json_array_elements_text($1),
  LATERAL (SELECT id, email, version, created_at FROM accounts WHERE id = value LIMIT 1) a
UNION SELECT a.* FROM json_array_elements_text($2),
  LATERAL (SELECT id, email, version, created_at FROM accounts WHERE email_key = value LIMIT 1) a`
)

// importRows reads and writes the table of accounts for an import, as a core.ImportRows.
type importRows struct {
	*accountRows
	conn       storage.DBTX
	isPostgres bool
}

func (r importRows) ListConflicts(ctx context.Context, accounts []core.Account) (found []core.Account, err error) {
	ids, keys, query := []string{}, []string{}, selectConflictsSQLite
	for _, a := range accounts {
		ids, keys = append(ids, a.ID), append(keys, core.EmailKeys(a.Email)...)
	}
	if r.isPostgres {
		query = selectConflictsPostgres
	}
	idsJSON, _ := json.Marshal(ids) // strings always encode
	keysJSON, _ := json.Marshal(keys)
	rows, err := r.conn.QueryContext(ctx, query, string(idsJSON), string(keysJSON))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		var a core.Account
		var createdAt int64
		if err := rows.Scan(&a.ID, &a.Email, &a.Version, &createdAt); err != nil {
			return nil, err
		}
		a.CreatedAt = fromMicros(createdAt)
		found = append(found, a)
	}
	return found, rows.Err()
}
