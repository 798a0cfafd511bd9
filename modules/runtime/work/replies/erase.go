package replies

import (
	"context"
	"fmt"
	"math"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/transport/runtime/tenancy"
	"holon/transport/status"
)

// An erased reply keeps its row until it expires, so that its request does not run again. Its fingerprint is erasedMark, and so is its
// answer, whose trailer has only the source. Release 0.6 takes the row for the reply to another request, and refuses the key.
//
// erasedMark is not JSON, so no reply begins with it.
const erasedMark = "erased"

var errErased = status.New(status.Conflict, "reply_erased",
	"a request with this idempotency key has already taken effect, and its reply was erased with the data that it was about").
	With(status.DetailHint, "do not repeat the request; use a new key for a new request")

const (
	// eraseSQL takes the time at which the reply was stored, and that time postdated.
	eraseSQL = `UPDATE {stored_replies} SET fingerprint = $6, answer = $7, hashes = NULL
		WHERE subject = $1 AND operation = $2 AND key = $3 AND created_at IN ($4, $5)`
	// takeClaimsSQL also finds a claim of release 0.6, which has no fingerprint.
	takeClaimsSQL = `DELETE FROM {stored_replies} WHERE subject = $1 AND operation = $2
		AND (created_at = $3 OR fingerprint = $4 OR length(fingerprint) = 0) RETURNING answer, created_at`
)

// erasable is a reply to erase. The fingerprint is nil if it is unknown.
type erasable struct {
	replyRef
	tenant      tenancy.Tenant
	operation   string
	fingerprint []byte
}

func (e erasable) postdated() int64 { return e.StoredAt + postdating.Microseconds() }

// erase removes the content of replies and the hashes of their requests, in the transaction of ctx.
func (s *Store) erase(ctx context.Context, all []erasable) error {
	for _, e := range all {
		hashes := Hashes{Source: e.Source}
		answer := hashes.AppendTrailer([]byte(erasedMark))
		_, err := moduledb.SQL(s.db).ExecContext(ctx, s.eraseSQL,
			e.tenant.Key(e.Subject), e.operation, e.Key, e.StoredAt, e.postdated(), []byte(erasedMark), string(answer))
		if err == nil {
			err = s.eraseClaims(ctx, e)
		}
		if err != nil {
			return fmt.Errorf("erase a stored reply of %s: %w", e.operation, err)
		}
	}
	return nil
}

// eraseClaims replaces the claims of a reply with one that has neither a call nor a fingerprint, and so counts for every request.
func (s *Store) eraseClaims(ctx context.Context, e erasable) error {
	type claim struct {
		kind      string
		createdAt int64
	}
	scanClaim := func(scan scanFunc) (c claim, _ error) {
		err := scan(&c.kind, &c.createdAt)
		return c, err
	}
	db := moduledb.SQL(s.db)
	key, _ := tenancy.OriginalKey(e.Key) // an idempotency key is too short to be shortened
	subject := e.tenant.Key(tenancy.ListedKey(claimPrefix + key))
	claims, err := queryAll(ctx, db, scanClaim, s.forTable(takeClaimsSQL), subject, e.operation, e.postdated(), e.fingerprint)
	if err != nil {
		return err
	}
	for _, c := range claims {
		const noCall = "0"
		const replacesAny int64 = math.MaxInt64
		if _, err := db.ExecContext(ctx, s.claimSQL, subject, e.operation, noCall, []byte{}, c.kind, c.createdAt, replacesAny); err != nil {
			return err
		}
	}
	return nil
}

// scanFunc is the method Scan of sql.Rows.
type scanFunc func(into ...any) error

// queryAll returns the result of read for each row of a query.
func queryAll[T any](ctx context.Context, db sqlconn.DBTX, read func(scanFunc) (T, error), query string, args ...any) (all []T, _ error) {
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }() // rows.Err reports any error
	for rows.Next() {
		row, err := read(rows.Scan)
		if err != nil {
			return nil, err
		}
		all = append(all, row)
	}
	return all, rows.Err()
}
