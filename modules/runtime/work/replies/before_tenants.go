package replies

import (
	"context"
	"database/sql"
	"net/url"
	"time"

	"holon/modules/runtime/db/moduledb"
	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/tenancy"
)

// countEarlierClaimsSQL finds the claims that claimSQL and countClaimsSQL would meet.
const countEarlierClaimsSQL = `SELECT count(*) FROM {stored_replies} WHERE subject = $1 AND operation = $2 AND created_at >= $3 AND answer <> $5
	AND (fingerprint = $6 OR length(fingerprint) = 0)
	AND (key = $4 OR $5 = 'job' AND (key = '0' OR $4 = '0'))`

// rowsBeforeTenants finds the replies and claims that a module has stored before it declared tenants. A deploy cannot give them their
// tenants' subjects, because a reply has only a hash of its context values. So each request with a key looks for them, until all have expired.
type rowsBeforeTenants struct {
	db             *moduledb.DB
	countClaimsSQL string
	history        History
	now            time.Time
}

func (b rowsBeforeTenants) mayExist(ctx context.Context) bool {
	return b.now.Sub(time.Unix(b.history.TenantsSince, 0)) < jobTTL && b.db.Tenant().Of(ctx).ID != ""
}

// findReply returns the reply to r for the tenant of ctx, or sql.ErrNoRows. An erased reply has no values, so it counts for every tenant.
func (b rowsBeforeTenants) findReply(ctx context.Context, r request, find rowFinder) (storedReply, error) {
	if !b.mayExist(ctx) {
		return storedReply{}, sql.ErrNoRows
	}
	row, _, err := r.findOwnReply(b.history.Subject(contract.PrincipalOf(ctx)), find)
	if err == nil && !row.isErased() && !b.isOfTenant(ctx, row.hashes) {
		err = sql.ErrNoRows
	}
	return row, err
}

// isOfTenant reports whether a reply was stored with the values of ctx. A reply to the first tenant may lack that value, or all.
func (b rowsBeforeTenants) isOfTenant(ctx context.Context, stored Hashes) bool {
	values, _ := url.ParseQuery(callctx.EncodedValuesOf(ctx)) // package contract has written it
	if stored.Values == hashOfValues(values) {
		return true
	}
	name := b.db.Tenant()
	values.Del(string(name))
	return name.Of(ctx).ID == b.history.FirstTenant && (stored.Values == 0 || stored.Values == hashOfValues(values))
}

// checkNoClaim fails with errKeyClaimed if the work has such a claim of another kind. A claim has no values, so it counts for every tenant.
func (b rowsBeforeTenants) checkNoClaim(ctx context.Context, subject, operation, call, kind string, fingerprint []byte) error {
	if !b.mayExist(ctx) {
		return nil
	}
	var claims int
	row := moduledb.SQL(b.db).QueryRowContext(ctx, b.countClaimsSQL, tenancy.PlainKey(subject), operation, b.now.Add(-TTL).UnixMicro(), call, kind, fingerprint)
	err := row.Scan(&claims)
	if err == nil && claims > 0 {
		return errKeyClaimed
	}
	return err
}
