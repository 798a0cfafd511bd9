package idempotency

import (
	"context"
	"database/sql"
	"embed"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"
	"sync"
	"time"

	"holon/modules/storage"
	"holon/modules/storage/internal/ownschema"
	"holon/transport/contract"
	"holon/transport/payload"
	"holon/transport/status"
	"holon/transport/wake"
)

//go:embed migrations/*.sql
var migrationFiles embed.FS

// defaultTable is the table that the migrations create.
const defaultTable = "stored_replies"

// Store holds a module's replies by idempotency key, in the module's database. Any constructor of a module with a database can take it.
// The table stored_replies is then added to that database, and expired replies are removed every hour.
type Store struct {
	queries *storage.Queries[statements]
	db      *storage.DB
	// putSQL is the constant of that name, for the store's table.
	putSQL string
	// readDurable runs a read that sees only data that will survive a failover of the database.
	readDurable func(context.Context, func(context.Context, statements) error) error
	log         *slog.Logger
	// now is the wall clock. Only tests replace it.
	now         func() time.Time
	stopCleanup context.CancelFunc
	cleanup     sync.WaitGroup
}

// statements are the store's statements, prepared on one connection or pool.
type statements struct{ find, removeExpired *sql.Stmt }

const (
	findSQL = `SELECT fingerprint, answer FROM stored_replies WHERE subject = $1 AND operation = $2 AND key = $3 AND created_at >= $4`
	// putSQL replaces a reply only if it has expired.
	putSQL = `INSERT INTO stored_replies (subject, operation, key, fingerprint, answer, created_at) VALUES (?, ?, ?, ?, ?, ?)
		ON CONFLICT (subject, operation, key) DO UPDATE
		SET fingerprint = excluded.fingerprint, answer = excluded.answer, created_at = excluded.created_at
		WHERE stored_replies.created_at < ?`
	removeExpiredSQL = `DELETE FROM stored_replies WHERE (subject, operation, key) IN (
		SELECT a.subject, a.operation, a.key FROM stored_replies a WHERE a.created_at < $1 LIMIT $2)`
)

// New adds the table of replies to a database that is not open yet, and returns its Store. holon calls it for a module.
func New(db *storage.DB, log *slog.Logger) *Store {
	migrations, _ := fs.Sub(migrationFiles, "migrations") // Sub fails only for an invalid name
	db.Attach(defaultTable, migrations)
	return NewOnTable(db, defaultTable, log)
}

// NewOnTable is like [New], for a module whose own migrations have created a table with the columns of stored_replies. The module must
// start and stop the Store.
func NewOnTable(db *storage.DB, table string, log *slog.Logger) *Store {
	qualify := ownschema.Qualifier(db)
	queries := storage.Bind(db, func(ctx context.Context, c storage.DBTX) (q statements, err error) {
		for text, into := range map[string]**sql.Stmt{findSQL: &q.find, removeExpiredSQL: &q.removeExpired} {
			if *into, err = c.PrepareContext(ctx, qualify(strings.ReplaceAll(text, defaultTable, table))); err != nil { //nolint:sqlclosecheck // db closes them
				break
			}
		}
		return q, err
	}).MayRepeat()
	s := &Store{queries: queries, db: db, readDurable: queries.Read, log: log, now: time.Now}
	s.putSQL = qualify(strings.ReplaceAll(putSQL, defaultTable, table))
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

// put stores a reply in the transaction of ctx. The transaction fails with errDuplicateKey if the key has one.
func (s *Store) put(ctx context.Context, operation string, once contract.Once, reply any) error {
	encoded, err := payload.Marshal(reply)
	if err != nil {
		return fmt.Errorf("encode the reply for key %q: %w", once.Key, err)
	}
	now, fingerprint := s.now(), append([]byte{}, once.Fingerprint...) // never nil, which would be stored as NULL
	return storage.ExecOne(ctx, storage.SQL(s.db), errDuplicateKey, s.putSQL, contract.PrincipalOf(ctx).Subject, operation, once.Key, fingerprint,
		string(encoded), now.UnixMicro(), now.Add(-TTL).UnixMicro())
}

// Expired replies are removed every cleanupInterval. cleanupBatchSize limits how many one transaction removes, so that the cleanup does
// not delay other writes for long.
const (
	cleanupInterval  = time.Hour
	cleanupBatchSize = 500
)

// Start begins to remove expired replies in the background, until Stop is called.
func (s *Store) Start(ctx context.Context) error {
	ctx, s.stopCleanup = context.WithCancel(storage.Freeing(context.WithoutCancel(ctx)))
	s.cleanup.Go(func() {
		s.removeExpired(ctx)
		wake.Every(ctx, cleanupInterval, s.removeExpired)
	})
	return nil
}

// Stop ends the background work, and waits for it.
func (s *Store) Stop() {
	s.stopCleanup()
	s.cleanup.Wait()
}

func (s *Store) removeExpired(ctx context.Context) {
	for removed := int64(cleanupBatchSize); removed == cleanupBatchSize; {
		err := s.queries.Write(ctx, func(ctx context.Context, q statements) error {
			result, err := q.removeExpired.ExecContext(ctx, s.now().Add(-TTL).UnixMicro(), cleanupBatchSize)
			if err == nil {
				removed, err = result.RowsAffected()
			}
			return err
		})
		if err != nil {
			if ctx.Err() == nil {
				s.log.Error("cannot remove expired idempotent responses", "err", err)
			}
			return
		}
	}
}
