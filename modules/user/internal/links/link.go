package links

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"strings"
	"time"

	"holon/modules/user"
	"holon/modules/user/internal/links/db"
	"holon/transport/status"
)

// The table mail_links has one row for each account and value of the column kind. That value is one of:
//   - the kind of the mail, such as "reset", for the link in the latest mail that the mail server has accepted
//   - that kind, a space and a random text, for the link of an attempt that is running or has failed
//   - kindPendingEmail, for the accepted link to a pending address, which a link to the current address must not replace
//   - kindUsedVerification, for a verification link that has been used
const (
	kindPendingEmail                   = user.MailVerification + " pending"
	kindUsedVerification user.MailKind = "used"
)

var errInvalidLink = status.New(status.Invalid, "invalid_link", "the link is unknown, has expired, was used or was replaced by a newer one").
	With(status.DetailHint, "ask for a new link")

// link is the stored form of a mailed link.
type link db.MailLink

// findLink returns the link with this token, or errInvalidLink if the link is unknown or has expired.
func findLink(ctx context.Context, q *db.Queries, token string, now time.Time) (link, error) {
	row, err := q.Link(ctx, db.LinkParams{Digest: sha256Digest(token), ExpiresAt: now.UnixMicro()})
	if errors.Is(err, sql.ErrNoRows) {
		err = errInvalidLink
	}
	return link(row), err
}

// addAttemptLink creates the link for an attempt to send a mail, and returns its token. The account's other links keep working.
func addAttemptLink(ctx context.Context, q *db.Queries, mail user.Mail, now time.Time) (token string, err error) {
	token = rand.Text()
	return token, q.PutLink(ctx, db.PutLinkParams{
		AccountID: mail.UserID, Kind: string(mail.Kind) + " " + rand.Text(), Digest: sha256Digest(token), Address: mail.To,
		ExpiresAt: now.Add(mail.ValidFor).UnixMicro(),
	})
}

func (l link) kind() user.MailKind {
	kind, _, _ := strings.Cut(l.Kind, " ")
	return user.MailKind(kind)
}

// replaceLinks removes the account's links of the same kind and address that expire until the given time. It then stores l with
// newKind, in place of any link that has newKind already.
func (l link) replaceLinks(ctx context.Context, q *db.Queries, until int64, newKind user.MailKind) error {
	replaced := db.RemoveReplacedLinksParams{AccountID: l.AccountID, Kind: string(l.kind()) + "%", Address: l.Address, ExpiresAt: until}
	if err := q.RemoveReplacedLinks(ctx, replaced); err != nil {
		return err
	}
	l.Kind = string(newKind)
	return q.PutLink(ctx, db.PutLinkParams(l))
}
