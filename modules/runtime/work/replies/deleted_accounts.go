package replies

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/storage"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/wake"
)

// A request may store its reply after its account's replies were erased, because it was still running, or its token was still accepted.
// A check in each request would slow down all of them. Instead, a row with deletionSubject records the account in its key until it
// expires, and the erasure is repeated: every lateReplyInterval during lateReplyWindow, and then at each start and each cleanup.
const (
	deletionSubject   = "module:!deleted"
	lateReplyInterval = 2 * time.Second
	lateReplyWindow   = time.Minute
)

// accountTagPrefix and an account's ID are the argument of About for a reply that goes with that account, whoever has requested it.
const accountTagPrefix = "user/"

const (
	putDeletionSQL = `INSERT INTO {stored_replies} (subject, operation, key, fingerprint, answer, created_at)
		VALUES ('` + deletionSubject + `', '', $1, $2, 'deleted', $3)
		ON CONFLICT (subject, operation, key) DO UPDATE SET created_at = excluded.created_at`
	listDeletionsSQL = `SELECT key FROM {stored_replies} WHERE subject = '` + deletionSubject + `' AND created_at >= $1`

	isNotErasedSQL = `substr(answer, 1, length('` + erasedMark + `')) <> '` + erasedMark + `'`
	// A subject of one account has a range of the primary key, if that sorts by bytes. On PostgreSQL it sorts by the database's collation,
	// so a module with tenants reads all rows since a time, once for many accounts.
	subjectsInRangeSQL = `SELECT DISTINCT subject FROM {stored_replies}
		WHERE (subject = $1 OR subject > $2 AND subject < $3) AND ` + isNotErasedSQL
	subjectsByScanSQL = `SELECT DISTINCT subject FROM {stored_replies}
		WHERE split_part(subject, '` + tenancy.Separator + `', 1) = ANY($1) AND created_at >= $2 AND ` + isNotErasedSQL
	listRepliesSQL = `SELECT operation, key, fingerprint, created_at FROM {stored_replies}
		WHERE subject = $1 AND (operation, key) > ($2, $3) AND ` + isNotErasedSQL + ` ORDER BY operation, key LIMIT $4`

	// afterSeparator is the character that follows tenancy.Separator.
	afterSeparator = "\uFDD1"
)

// eraseBatchSize limits how many replies of an account one transaction erases, so that it does not delay other writes for long.
const eraseBatchSize = 100

// EraseAccount erases the replies to the principal with the subject id, and those about it, in all tenants. It also erases those that are
// stored within TTL. ctx must have no transaction.
func (s *Store) EraseAccount(ctx context.Context, id string) error {
	if id == "" { // the subject of anonymous clients and of jobs
		return nil
	}
	ctx = s.db.Tenant().None().With(ctx)
	account := tenancy.ListedKey(id)
	if _, err := moduledb.SQL(s.db).ExecContext(ctx, s.forTable(putDeletionSQL), account, []byte{}, s.now().UnixMicro()); err != nil {
		return fmt.Errorf("record a deleted account among the stored replies: %w", err)
	}
	wake.Notify(s.accountDeleted)
	return s.eraseAccounts(ctx, []string{account}, time.Time{})
}

// followDeletions erases the late replies of recently deleted accounts, until ctx ends. While there are no such accounts, it only waits.
func (s *Store) followDeletions(ctx context.Context) {
	for {
		var nextPass <-chan time.Time
		accountDeleted := s.accountDeleted
		if s.eraseLateReplies(ctx, lateReplyWindow) {
			nextPass = time.After(lateReplyInterval)
			accountDeleted = nil
		}
		select {
		case <-nextPass:
		case <-accountDeleted:
		case <-ctx.Done():
			return
		}
	}
}

// eraseLateReplies repeats the erasure of the accounts that were deleted within maxAge, and reports whether there are any. The
// first erasure has taken the older replies. A row is dated before its commit, and by another node's clock, so the search has a margin.
func (s *Store) eraseLateReplies(ctx context.Context, maxAge time.Duration) (hasAccounts bool) {
	deletedSince := s.now().Add(-maxAge)
	accounts, err := s.queryTexts(ctx, listDeletionsSQL, deletedSince.UnixMicro())
	if err == nil && len(accounts) > 0 {
		err = s.eraseAccounts(ctx, accounts, deletedSince.Add(-lateReplyWindow))
	}
	if err != nil && ctx.Err() == nil {
		s.log.Error("cannot erase the stored replies of deleted accounts", "err", err)
	}
	return len(accounts) > 0
}

// eraseAccounts takes the listed forms of the accounts' IDs. It may skip the replies that were stored before since.
func (s *Store) eraseAccounts(ctx context.Context, accounts []string, since time.Time) error {
	plain := slices.Clone(accounts)
	for _, account := range accounts {
		id, _ := tenancy.OriginalKey(account)
		plain = append(plain, tagSubject(accountTagPrefix+id))
	}
	subjects, err := s.subjectsInAllTenants(ctx, plain, since)
	if err != nil {
		return fmt.Errorf("find the stored replies of a deleted account: %w", err)
	}
	for _, subject := range subjects {
		if strings.HasPrefix(subject, tagPrefix) {
			err = s.eraseTagged(ctx, subject)
		} else {
			err = s.eraseRepliesTo(ctx, subject)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// subjectsInAllTenants returns the stored subjects that have rows to erase, and are one of plain with any tenant or none.
func (s *Store) subjectsInAllTenants(ctx context.Context, plain []string, since time.Time) (all []string, _ error) {
	if s.db.Shared() && s.db.Tenant() != "" {
		return s.queryTexts(ctx, subjectsByScanSQL, plain, since.UnixMicro())
	}
	for _, wanted := range plain {
		subjects, err := s.queryTexts(ctx, subjectsInRangeSQL, wanted, wanted+tenancy.Separator, wanted+afterSeparator)
		if err != nil {
			return nil, err
		}
		isOther := func(subject string) bool { return tenancy.PlainKey(subject) != wanted } // a collation may put any into the range
		all = append(all, slices.DeleteFunc(subjects, isOther)...)
	}
	return all, nil
}

// eraseRepliesTo erases the replies with a user's stored subject, in batches.
func (s *Store) eraseRepliesTo(ctx context.Context, subject string) error {
	db := moduledb.SQL(s.db)
	scanErasable := func(scan scanFunc) (e erasable, _ error) {
		e.Subject, e.tenant = tenancy.Split(subject)
		err := scan(&e.operation, &e.Key, &e.fingerprint, &e.StoredAt)
		return e, err
	}
	var last erasable
	for {
		var batch []erasable
		err := storage.Transact(ctx, db, func(ctx context.Context) (err error) {
			batch, err = queryAll(ctx, db, scanErasable, s.forTable(listRepliesSQL), subject, last.operation, last.Key, eraseBatchSize)
			if err != nil {
				return err
			}
			return s.erase(ctx, batch)
		})
		if err != nil || len(batch) < eraseBatchSize {
			return err
		}
		last = batch[len(batch)-1]
	}
}

// queryTexts returns the only column of a query, which runs outside any transaction, and so conflicts with none.
func (s *Store) queryTexts(ctx context.Context, query string, args ...any) (texts []string, _ error) {
	scanText := func(scan scanFunc) (text string, _ error) {
		err := scan(&text)
		return text, err
	}
	err := s.readCommitted.Read(ctx, func(ctx context.Context, db sqlconn.DBTX) (err error) {
		texts, err = queryAll(ctx, db, scanText, s.forTable(query), args...)
		return err
	})
	return texts, err
}
