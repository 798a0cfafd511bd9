package replies

import (
	"cmp"
	"context"
	"database/sql"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/ownschema"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/write"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/runtime/encoding/payload"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

//go:embed migrations/*.sql
var migrationFiles embed.FS

// Store holds a module's replies by idempotency key, in the module's database.
type Store struct {
	queries *moduledb.Queries[statements]
	db      *moduledb.DB
	// readCommitted is for reads of many rows.
	readCommitted *moduledb.Queries[sqlconn.DBTX]
	// forTable returns a statement for the store's table.
	forTable func(string) string
	// These are the constants of the same names, for the store's table.
	findSQL, putSQL, claimSQL, countClaimsSQL, countEarlierClaimsSQL, eraseSQL string
	// readDurable runs a read that sees only data that will survive a failover of the database.
	readDurable func(context.Context, func(context.Context, statements) error) error
	log         *slog.Logger
	skipsClaims bool
	table       string
	// hasHashes is true if the table has the column hashes. A module's own table lacks it.
	hasHashes bool
	// removedFields returns the fields that a release has removed from a type of replies.
	removedFields func(reflect.Type) []string
	// history returns what the running release knows about the calls of other releases.
	history func() History
	// now is the wall clock. Only tests replace it.
	now         func() time.Time
	stopCleanup context.CancelFunc
	cleanup     sync.WaitGroup
	// accountDeleted wakes followDeletions.
	accountDeleted chan struct{}
}

// statements are the store's statements, prepared on one connection or pool.
type statements struct{ find, removeExpired *sql.Stmt }

const (
	findSQL = `SELECT fingerprint, answer, created_at, hashes FROM {stored_replies}
		WHERE subject = $1 AND operation = $2 AND key = $3 AND created_at >= $4`
	// putSQL replaces a reply only if it has expired.
	putSQL = `INSERT INTO {stored_replies} (subject, operation, key, fingerprint, answer, created_at, hashes) VALUES (?, ?, ?, ?, ?, ?, ?)
		ON CONFLICT (subject, operation, key) DO UPDATE
		SET fingerprint = excluded.fingerprint, answer = excluded.answer, created_at = excluded.created_at, hashes = excluded.hashes
		WHERE stored_replies.created_at < ?`
	putWithoutHashesSQL = `INSERT INTO {stored_replies} (subject, operation, key, fingerprint, answer, created_at) VALUES (?, ?, ?, ?, ?, ?)
		ON CONFLICT (subject, operation, key) DO UPDATE
		SET fingerprint = excluded.fingerprint, answer = excluded.answer, created_at = excluded.created_at
		WHERE stored_replies.created_at < ?`
	// claimSQL also replaces a claim of the same kind or of another request, since several users may choose the same key. A claim of
	// release 0.6 has no fingerprint, and counts for every request.
	claimSQL = putWithoutHashesSQL + ` OR stored_replies.answer = excluded.answer
		OR stored_replies.fingerprint <> excluded.fingerprint AND length(stored_replies.fingerprint) > 0`
	countClaimsSQL = `SELECT count(*) FROM {stored_replies} WHERE subject = $1 AND operation = $2 AND answer = 'request' AND created_at >= $3
		AND (key = '0' OR $4 = '0') AND (fingerprint = $5 OR length(fingerprint) = 0)`
	removeExpiredSQL = `DELETE FROM {stored_replies} WHERE (subject, operation, key) IN (
		SELECT a.subject, a.operation, a.key FROM {stored_replies} a WHERE a.created_at >= $3 AND a.created_at < $1 ORDER BY a.created_at LIMIT $2)
		RETURNING created_at`
)

// New adds the table of replies to a database that is not open yet, and returns its Store.
func New(db *moduledb.DB, log *slog.Logger) *Store {
	migrations, _ := fs.Sub(migrationFiles, "migrations") // Sub fails only for an invalid name
	db.Attach(Tables().Migrations, migrations)
	return newStore(db, defaultTable, true, log)
}

// NewOnTable is like [New], for a module whose own migrations have created a table with the first six columns of stored_replies.
func NewOnTable(db *moduledb.DB, table string, log *slog.Logger) *Store {
	return newStore(db, table, false, log)
}

func newStore(db *moduledb.DB, table string, hasHashes bool, log *slog.Logger) *Store {
	qualify := ownschema.Qualifier(db)
	forTable := func(text string) string {
		if table != defaultTable { // the module's search path finds a table of the module, even in an adopted schema
			text = strings.NewReplacer("{"+defaultTable+"}", table, defaultTable, table).Replace(text)
		}
		return qualify(text)
	}
	find := findSQL
	put := putSQL
	erase := eraseSQL
	if !hasHashes {
		find = strings.Replace(findSQL, "hashes", "NULL", 1)
		put = putWithoutHashesSQL
		erase = strings.Replace(eraseSQL, ", hashes = NULL", "", 1)
	}
	queries := moduledb.Bind(db, func(ctx context.Context, c sqlconn.DBTX) (q statements, err error) {
		for text, into := range map[string]**sql.Stmt{find: &q.find, removeExpiredSQL: &q.removeExpired} {
			if *into, err = c.PrepareContext(ctx, forTable(text)); err != nil { //nolint:sqlclosecheck // db closes them
				break
			}
		}
		return q, err
	})
	s := &Store{queries: queries, db: db, readDurable: queries.Read, log: log, now: time.Now, table: table, removedFields: func(reflect.Type) []string { return nil }}
	s.readCommitted = moduledb.BindReadCommitted(db, func(_ context.Context, c sqlconn.DBTX) (sqlconn.DBTX, error) { return c, nil })
	s.accountDeleted = make(chan struct{}, 1)
	s.forTable = forTable
	s.hasHashes = hasHashes
	s.history = func() History { return History{} }
	s.findSQL = forTable(find)
	s.countEarlierClaimsSQL = forTable(countEarlierClaimsSQL)
	s.putSQL = forTable(put)
	s.eraseSQL = forTable(erase)
	s.claimSQL = forTable(claimSQL)
	s.countClaimsSQL = forTable(countClaimsSQL)
	if db.Shared() {
		// On PostgreSQL a plain read may see a commit that has not reached the standby. On SQLite a plain read is enough, and it also
		// works when the disk is full.
		s.readDurable = queries.Write
	}
	return s
}

// errDuplicateKey rolls back a change whose idempotency key already has a stored reply. The client normally gets the stored reply
// instead of this error. The error reaches the client only if the reply disappears before it is read.
var errDuplicateKey = status.New(status.Unavailable, "", "another request with this Idempotency-Key is being rolled back; try again").
	With(status.DetailRetryAfter, "1")

// put stores a reply with its claims and tags. The transaction of ctx fails with errDuplicateKey if the key has a reply.
func (s *Store) put(ctx context.Context, subject, operation string, once contract.Once, reply any, tags *tagList) error {
	r := s.requestOf(ctx, once)
	subject, err := s.freeSubject(ctx, r, subject, operation, once.Key)
	if err != nil {
		return err
	}
	encoded, err := payload.Marshal(reply)
	if err != nil {
		return fmt.Errorf("encode the reply for key %q: %w", once.Key, err)
	}
	now := s.now()
	fingerprint := append([]byte{}, once.Fingerprint...) // never nil, which would be stored as NULL
	hashes, claims := r.hashes(reflect.TypeOf(reply))
	createdAt := now
	if r.eventTime != 0 {
		createdAt = now.Add(postdating)
	}
	args := []any{subject, operation, tenancy.ListedKey(once.Key), fingerprint, string(hashes.AppendTrailer(encoded)), createdAt.UnixMicro()}
	if s.hasHashes {
		args = append(args, hashes.Column(createdAt.UnixMicro()))
	}
	args = append(args, now.Add(-TTL).UnixMicro())
	err = storage.ExecOne(ctx, moduledb.SQL(s.db), errDuplicateKey, s.putSQL, args...)
	if err != nil {
		return err
	}
	if s.skipsClaims || len(fingerprint) == 0 {
		claims = nil
	}
	for _, call := range claims {
		if err := s.claim(ctx, operation, once.Key, strconv.FormatUint(call, 16), r, now); err != nil {
			return err
		}
	}
	if len(tags.about) == 0 {
		return nil
	}
	if len(claims) > 0 {
		createdAt = now.Add(postdating)
	}
	ref := replyRef{Subject: tenancy.PlainKey(subject), Key: tenancy.ListedKey(once.Key), StoredAt: now.UnixMicro(), Source: r.source}
	return s.putTags(ctx, tags, operation, ref, createdAt)
}

// freeSubject returns the subject under which r stores its reply. It reads in the transaction of ctx, and fails with errDuplicateKey if it
// finds a reply.
func (s *Store) freeSubject(ctx context.Context, r request, subject, operation, key string) (string, error) {
	find := s.newRowFinder(operation, key, func(args ...any) *sql.Row { return moduledb.SQL(s.db).QueryRowContext(ctx, s.findSQL, args...) })
	_, err := s.beforeTenants().findReply(ctx, r, find)
	insertFindsReply := r.isOfUser && tenancy.IsText(key) // a user has one subject
	if errors.Is(err, sql.ErrNoRows) && !insertFindsReply {
		_, subject, err = r.findOwnReply(subject, find)
	}
	if errors.Is(err, sql.ErrNoRows) {
		return subject, nil
	}
	return "", cmp.Or(err, error(errDuplicateKey))
}

// newRowFinder returns a rowFinder for a key. query runs findSQL with its arguments.
func (s *Store) newRowFinder(operation, key string, query func(args ...any) *sql.Row) rowFinder {
	return func(subject string) (storedReply, error) {
		expiredBefore := s.now().Add(-TTL).UnixMicro()
		listed := tenancy.ListedKey(key)
		row, err := scanReply(query(subject, operation, listed, expiredBefore))
		isOnlyForSQLite := !tenancy.IsText(key) && !s.db.Shared()
		if errors.Is(err, sql.ErrNoRows) && isOnlyForSQLite { // release 0.6 has stored the key as it was
			return scanReply(query(subject, operation, key, expiredBefore))
		}
		return row, err
	}
}

// subjectOf returns the subject under which the replies to the principal and the tenant of ctx are stored. Without a key there is none.
func (s *Store) subjectOf(ctx context.Context, once contract.Once) (string, error) {
	if once.Key == "" {
		return "", nil
	}
	return s.db.Tenant().Key(ctx, "a keyed request", s.history().Subject(contract.PrincipalOf(ctx)))
}

func (s *Store) beforeTenants() rowsBeforeTenants {
	if s.db.Tenant() == "" {
		return rowsBeforeTenants{db: s.db}
	}
	return rowsBeforeTenants{db: s.db, countClaimsSQL: s.countEarlierClaimsSQL, history: s.history(), now: s.now()}
}

// SetHistory tells the store about other releases: their calls, and the fields that they have removed from a type of replies. It must be
// called before the start.
func (s *Store) SetHistory(calls func() History, removedFields func(reflect.Type) []string) {
	s.history = calls
	s.removedFields = removedFields
}

// SkipClaims saves the second row of each key. It is called before the start, for a module that no job can reach with a request's key.
func (s *Store) SkipClaims() { s.skipsClaims = true }

// claimPrefix and the idempotency key are a claim's subject. No user or module has such a subject.
const claimPrefix = "module::"

// claim records whether a request or a job has done the work, and fails the transaction of ctx if the other has. That happens if a request
// passes its Once both to a call and to a job, because the two have separate sets of keys. Only the fingerprint shows that the job's key is
// the request's. A job's own key has none, or another, so a client who guesses it cannot block the job.
//
// A claim's key is the hash of the call. now is the time at which the reply is stored.
func (s *Store) claim(ctx context.Context, operation, key, call string, r request, now time.Time) error {
	db := moduledb.SQL(s.db)
	subject, err := s.db.Tenant().Key(ctx, "a keyed request", claimPrefix+key)
	if err != nil {
		return err
	}
	kind := "request"
	expiredBefore := now.Add(-TTL).UnixMicro()
	if r.eventTime != 0 { // if the job or a request has called Do itself, there is no call to compare, so any claim with the key counts
		kind = "job"
		var claims int
		if err := db.QueryRowContext(ctx, s.countClaimsSQL, subject, operation, expiredBefore, call, r.fingerprint).Scan(&claims); err != nil {
			return err
		}
		if claims > 0 {
			return errKeyClaimed
		}
	}
	if err := s.beforeTenants().checkNoClaim(ctx, subject, operation, call, kind, r.fingerprint); err != nil {
		return err
	}
	return storage.ExecOne(ctx, db, errKeyClaimed, s.claimSQL, subject, operation, call, r.fingerprint, kind,
		now.Add(postdating).UnixMicro(), expiredBefore)
}

// Expired replies are removed every cleanupInterval. cleanupBatchSize limits how many one transaction removes, so that the cleanup does
// not delay other writes for long.
const (
	cleanupInterval  = time.Hour
	cleanupBatchSize = 500
)

// Start begins to remove expired replies and those of deleted accounts in the background, until Stop is called.
func (s *Store) Start(ctx context.Context) error {
	ctx, s.stopCleanup = context.WithCancel(write.MarkFreeing(context.WithoutCancel(ctx)))
	s.cleanup.Go(func() {
		s.cleanUp(ctx)
		wake.Every(ctx, cleanupInterval, s.cleanUp)
	})
	s.cleanup.Go(func() { s.followDeletions(ctx) })
	return nil
}

func (s *Store) cleanUp(ctx context.Context) {
	s.eraseLateReplies(ctx, jobTTL) // first, because a deletion may have expired while no node was running
	s.removeExpired(ctx)
}

// Stop ends the background work, and waits for it.
func (s *Store) Stop() {
	s.stopCleanup()
	s.cleanup.Wait()
}

// removeExpired deletes the expired replies in batches. Each batch begins where the last has ended, because PostgreSQL keeps the deleted
// rows while any older transaction is open.
func (s *Store) removeExpired(ctx context.Context) {
	for from := int64(math.MinInt64); ; {
		var times []int64
		err := s.queries.Write(ctx, func(ctx context.Context, q statements) (err error) {
			times, err = q.removeBatch(ctx, from, s.now().Add(-TTL))
			return err
		})
		if err != nil {
			if ctx.Err() == nil {
				s.log.Error("cannot remove expired idempotent responses", "err", err)
			}
			return
		}
		if len(times) < cleanupBatchSize {
			return
		}
		from = slices.Max(times)
	}
}

// removeBatch deletes the oldest replies that were stored from the Unix microsecond from on, and before cutoff. It returns their times.
func (q statements) removeBatch(ctx context.Context, from int64, cutoff time.Time) (times []int64, err error) {
	rows, err := q.removeExpired.QueryContext(ctx, cutoff.UnixMicro(), cleanupBatchSize, from)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }() // rows.Err reports any error
	for rows.Next() {
		var stored int64
		if err := rows.Scan(&stored); err != nil {
			return nil, err
		}
		times = append(times, stored)
	}
	return times, rows.Err()
}
