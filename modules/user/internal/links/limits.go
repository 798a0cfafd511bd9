package links

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"errors"
	"time"

	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/links/db"
)

// mailRateLimit is one rate limit on mails. Its state is stored in the database under its name, so all replicas share it.
type mailRateLimit struct {
	name string
	core.TokenBucket
}

// linkRequestLimit returns the rate limit on requests to mail a reset or verification link to one address. Automatic mails about
// account changes have a separate limit. A shared limit would reveal that the address has an account.
func linkRequestLimit(kind user.MailKind, address string) mailRateLimit {
	return mailRateLimit{"request " + string(kind) + " " + core.CanonicalEmail(address), core.TokenBucket{Burst: 3, Interval: 20 * time.Minute}}
}

// accountChangeMailLimit returns the rate limit on automatic mails about account changes. The limit is counted per addressOrID, which
// is an email address or an account's ID.
func accountChangeMailLimit(kind user.MailKind, addressOrID string) mailRateLimit {
	return mailRateLimit{"change " + string(kind) + " " + core.CanonicalEmail(addressOrID), core.TokenBucket{Burst: 5, Interval: 20 * time.Minute}}
}

// pendingEmailLimits returns the rate limits on links to a pending address: for the account that requests them, and for the address.
// The address's limit is separate from its other limits, so that such requests cannot keep its owner from signing up.
func pendingEmailLimits(a core.Account) []mailRateLimit {
	return []mailRateLimit{accountChangeMailLimit(user.MailVerification, a.ID), accountChangeMailLimit("pending", a.Pending.Email)}
}

// perClientMailLimits returns the rate limit on the mails that one IP address may cause, whoever receives them. It returns no limit if
// the IP address is not known or may belong to a proxy.
func perClientMailLimits(client string, perHour int) []mailRateLimit {
	if client = core.ClientNetwork(client); client == "" {
		return nil
	}
	return []mailRateLimit{{"client " + client, core.TokenBucket{Burst: perHour, Interval: time.Hour / time.Duration(perHour)}}}
}

// countMailAgainstLimits counts one mail against all limits. If any limit is used up, it counts nothing and returns how long to wait.
func countMailAgainstLimits(ctx context.Context, q *db.Queries, now time.Time, limits []mailRateLimit) (wait time.Duration, err error) {
	rows := make([]db.PutFullAtParams, len(limits))
	for i, l := range limits {
		key := sha256Digest(l.name)
		fullAt, err := q.FullAt(ctx, key)
		if err != nil && !errors.Is(err, sql.ErrNoRows) {
			return 0, err
		}
		wait = max(wait, l.TimeUntilAllowed(time.UnixMicro(fullAt), now))
		rows[i] = db.PutFullAtParams{Digest: key, FullAt: l.Take(time.UnixMicro(fullAt), now).UnixMicro()}
	}
	if wait > 0 {
		return wait, nil
	}
	for _, row := range rows {
		if err := q.PutFullAt(ctx, row); err != nil {
			return 0, err
		}
	}
	return 0, nil
}

func sha256Digest(text string) []byte {
	sum := sha256.Sum256([]byte(text))
	return sum[:]
}
