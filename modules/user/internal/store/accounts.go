package store

import (
	"context"
	"database/sql"
	"errors"
	"strings"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/storage"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/store/db"
)

// accountRows reads and writes the table of accounts, with an in-memory cache. Every method that writes an account must notify the
// cache.
type accountRows struct {
	q     *db.Queries
	cache *moduledb.Cache[core.Account]
}

func (r *accountRows) ByID(ctx context.Context, id string) (core.Account, error) {
	return r.cache.Get(ctx, id, r.readAccount)
}

func (r *accountRows) readAccount(ctx context.Context, id string) (core.Account, error) {
	if !isStorableText(id) {
		return core.Account{}, core.ErrNotFound
	}
	row, err := r.q.Account(ctx, id)
	if err != nil {
		return core.Account{}, translateNoRowsError(err)
	}
	return accountFromRow(row)
}

func (r *accountRows) ByEmail(ctx context.Context, email string) (core.Account, error) {
	if !isStorableText(email) {
		return core.Account{}, core.ErrNotFound
	}
	for _, key := range core.EmailKeys(email) {
		switch row, err := r.q.AccountByEmail(ctx, key); {
		case err == nil:
			return accountFromRow(row)
		case !errors.Is(err, sql.ErrNoRows):
			return core.Account{}, err
		}
	}
	return core.Account{}, core.ErrNotFound
}

func (r *accountRows) ListAfter(ctx context.Context, id string, limit int) ([]core.Account, error) {
	list, err := r.q.AccountsAfter(ctx, db.AccountsAfterParams{ID: id, Limit: int32(limit)})
	return convertAll(list, err, accountFromRow)
}

func (r *accountRows) Insert(ctx context.Context, a core.Account) error {
	r.cache.Changed(a.ID)
	return translateDuplicateEmailError(r.q.InsertAccount(ctx, db.InsertAccountParams{
		ID: a.ID, Name: a.Name, Email: a.Email, EmailKey: core.CaseFoldEmail(a.Email), PasswordHash: a.PasswordHash,
		Admin: a.Admin, Version: a.Version, CreatedAt: toMicros(a.CreatedAt), UpdatedAt: toMicros(a.UpdatedAt),
		Roles: strings.Join(a.Roles, " "), VerifiedEmail: verifiedEmail(a),
	}))
}

func (r *accountRows) Save(ctx context.Context, a core.Account) error {
	r.cache.Changed(a.ID)
	return translateDuplicateEmailError(r.q.SaveAccount(ctx, db.SaveAccountParams{
		ID: a.ID, Name: a.Name, Email: a.Email, EmailKey: core.CaseFoldEmail(a.Email), PasswordHash: a.PasswordHash,
		Admin: a.Admin, Version: a.Version, UpdatedAt: toMicros(a.UpdatedAt), Roles: strings.Join(a.Roles, " "),
		VerifiedEmail: verifiedEmail(a), EmailUnconfirmed: a.EmailUnconfirmed, Suspended: a.Suspended,
		PendingEmail: a.Pending.Email, PendingEmailConfirmed: a.Pending.IsConfirmed,
		Factors: strings.Join(a.Factors, " "), Unused: a.HasSecondFactor(), // the migration of second factors explains the mark
	}))
}

// verifiedEmail returns the account's address if it is verified, and "" otherwise.
func verifiedEmail(a core.Account) string {
	if a.EmailVerified {
		return a.Email
	}
	return ""
}

func (r *accountRows) Remove(ctx context.Context, id string) error {
	r.cache.Changed(id)
	if err := r.q.RemoveUserOrders(ctx, id); err != nil {
		return err
	}
	if err := r.q.RemoveAPIKeysOf(ctx, id); err != nil {
		return err
	}
	if err := r.q.RecordDeletedAccount(ctx, id); err != nil {
		return err
	}
	return r.q.RemoveAccount(ctx, id)
}

// translateDuplicateEmailError turns the violation of a unique index into core.ErrEmailTaken. IDs are random, or checked before an
// import, so only the address can collide.
func translateDuplicateEmailError(err error) error {
	if storage.IsUnique(err) {
		return core.ErrEmailTaken
	}
	return err
}

func accountFromRow(row db.Account) (core.Account, error) {
	orders, err := decodeOrderTotals(row.OrderSums)
	return core.Account{
		ID: row.ID, Name: row.Name, Email: row.Email, PasswordHash: row.PasswordHash, Admin: row.Admin, Roles: strings.Fields(row.Roles),
		Version: row.Version, CreatedAt: fromMicros(row.CreatedAt), UpdatedAt: fromMicros(row.UpdatedAt), Orders: orders,
		EmailVerified: row.VerifiedEmail == row.Email, EmailUnconfirmed: row.EmailUnconfirmed, Suspended: row.Suspended,
		Factors: strings.Fields(row.Factors), Unused: row.Unused && row.Factors == "",
		Pending: core.PendingEmail{Email: row.PendingEmail, IsConfirmed: row.PendingEmailConfirmed},
	}, err
}
