package store

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/store/db"
)

// These queries select columns of a table, from the rows whose key is in a JSON array. They are not among sqlc's queries, because SQLite
// and PostgreSQL expand an array differently.
//
// LATERAL with LIMIT makes PostgreSQL use the index for each value. With IN, it may plan to scan the table while that is still empty,
// and keep that plan throughout the import.
const (
	selectByKeysSQLite   = `SELECT %s FROM %s WHERE %s IN (SELECT value FROM json_each($1))`
	selectByKeysPostgres = `SELECT a.* FROM json_array_elements_text($1), LATERAL (SELECT %s FROM %s WHERE %s = value LIMIT 1) a`
)

// importRows reads and writes the table of accounts for an import, as a core.ImportRows.
type importRows struct {
	*accountRows
	conn       sqlconn.DBTX
	isPostgres bool
}

func (r importRows) ListConflicts(ctx context.Context, accounts []core.Account) (found []core.Account, deletedIDs []string, err error) {
	ids := []string{}
	keys := []string{}
	for _, a := range accounts {
		ids = append(ids, a.ID)
		keys = append(keys, core.EmailKeys(a.Email)...)
	}
	const columns = "id, name, email, password_hash, admin, roles, version, created_at, verified_email, suspended, unused, factors"
	var row db.Account
	into := []any{&row.ID, &row.Name, &row.Email, &row.PasswordHash, &row.Admin, &row.Roles, &row.Version, &row.CreatedAt,
		&row.VerifiedEmail, &row.Suspended, &row.Unused, &row.Factors}
	for key, values := range map[string][]string{"id": ids, "email_key": keys} {
		err := r.scanByKeys(ctx, columns, "accounts", key, values, into, func() {
			account, _ := accountFromRow(row) // only order totals can fail, and they are not read
			found = append(found, account)
		})
		if err != nil {
			return nil, nil, err
		}
	}
	err = r.scanByKeys(ctx, "id", "deleted_accounts", "id", ids, into[:1], func() { deletedIDs = append(deletedIDs, row.ID) })
	return found, deletedIDs, err
}

// scanByKeys scans each row whose column key has one of the values, and then calls afterScan.
func (r importRows) scanByKeys(ctx context.Context, columns, table, key string, values []string, into []any, afterScan func()) (err error) {
	query := selectByKeysSQLite
	if r.isPostgres {
		query = selectByKeysPostgres
	}
	encoded, _ := json.Marshal(values) // strings always encode
	rows, err := r.conn.QueryContext(ctx, fmt.Sprintf(query, columns, table, key), string(encoded))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		if err := rows.Scan(into...); err != nil {
			return err
		}
		afterScan()
	}
	return rows.Err()
}

func (r importRows) Put(ctx context.Context, a core.Account) error {
	r.cache.Changed(a.ID)
	return translateDuplicateEmailError(r.q.PutImportedAccount(ctx, db.PutImportedAccountParams{
		ID: a.ID, Name: a.Name, Email: a.Email, EmailKey: core.CaseFoldEmail(a.Email), PasswordHash: a.PasswordHash,
		Admin: a.Admin, Version: a.Version, CreatedAt: toMicros(a.CreatedAt), UpdatedAt: toMicros(a.UpdatedAt),
		Roles: strings.Join(a.Roles, " "), VerifiedEmail: verifiedEmail(a), Suspended: a.Suspended,
	}))
}
