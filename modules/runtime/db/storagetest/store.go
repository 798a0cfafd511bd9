package storagetest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/storage"
)

// Notes are queries as a generator would write them.
type Notes struct {
	DB                        sqlconn.DBTX
	insert, InsertTag, bodies *sql.Stmt
	body, count               *sql.Stmt
}

func PrepareNotes(ctx context.Context, db sqlconn.DBTX) (*Notes, error) {
	q := &Notes{DB: db}
	for text, stmt := range map[string]**sql.Stmt{
		`INSERT INTO notes (id, body) VALUES ($1, $2)`: &q.insert,
		`INSERT INTO tags (note, tag) VALUES ($1, $2)`: &q.InsertTag,
		`SELECT id, body FROM notes`:                   &q.bodies,
		`SELECT body FROM notes WHERE id = $1`:         &q.body,
		`SELECT count(*) FROM notes`:                   &q.count,
	} {
		var err error
		if *stmt, err = db.PrepareContext(ctx, text); err != nil {
			return nil, err
		}
	}
	return q, nil
}

func (q *Notes) Insert(ctx context.Context, id, body string) error {
	_, err := q.insert.ExecContext(ctx, id, body)
	return err
}

func (q *Notes) Body(ctx context.Context, id string) (body string, err error) {
	err = q.body.QueryRowContext(ctx, id).Scan(&body)
	return body, err
}

func (q *Notes) All(ctx context.Context) (map[string]string, error) {
	rows, err := q.bodies.QueryContext(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }() // rows.Err reports any error
	all := map[string]string{}
	for rows.Next() {
		var id, body string
		if err := rows.Scan(&id, &body); err != nil {
			return nil, err
		}
		all[id] = body
	}
	return all, rows.Err()
}

// Store is an open database with its queries.
type Store struct {
	*moduledb.DB
	*moduledb.Queries[*Notes]
}

func NewStore(t testing.TB, p moduledb.Params) Store {
	t.Helper()
	db, err := moduledb.New(p)
	require.NoError(t, err)
	return Store{DB: db, Queries: moduledb.Bind(db, PrepareNotes)}
}

// OpenStore opens a store and closes it at the end of the test.
func OpenStore(t testing.TB, p moduledb.Params) Store {
	t.Helper()
	s := NewStore(t, p)
	require.NoError(t, s.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, s.Close(context.WithoutCancel(t.Context()))) })
	return s
}

func (s Store) Insert(ctx context.Context, id, body string) error {
	return s.Write(ctx, func(ctx context.Context, q *Notes) error { return q.Insert(ctx, id, body) })
}

func (s Store) All(t require.TestingT, ctx context.Context) (all map[string]string) {
	require.NoError(t, s.Read(ctx, func(ctx context.Context, q *Notes) (err error) {
		all, err = q.All(ctx)
		return err
	}))
	return all
}

// BlockWriter keeps the writer busy until the returned function is called, so that what is queued meanwhile forms the next
// batch. With SharingParams, that batch shares a transaction.
func (s Store) BlockWriter(t testing.TB) (release func()) {
	t.Helper()
	busy, let, done := make(chan struct{}), make(chan struct{}), make(chan error)
	go func() {
		done <- s.Write(context.WithoutCancel(t.Context()), func(context.Context, *Notes) error {
			close(busy)
			<-let
			return nil
		})
	}()
	<-busy
	end := sync.OnceValue(func() error { close(let); return <-done })
	t.Cleanup(func() { _ = end() })
	return func() {
		t.Helper()
		require.NoError(t, end())
	}
}

// WriteTogether queues the write functions in order behind a blocked writer, unblocks it, and returns the result of each.
func (s Store) WriteTogether(t testing.TB, fns ...func(context.Context, *Notes) error) []error {
	t.Helper()
	release := s.BlockWriter(t)
	told := make([]error, len(fns))
	var wg sync.WaitGroup
	for i, fn := range fns {
		wg.Go(func() { told[i] = s.Write(t.Context(), fn) })
		s.AwaitQueued(t, i+1)
	}
	release()
	wg.Wait()
	return told
}

// AwaitQueued waits until n writes are in the queue.
func (s Store) AwaitQueued(t testing.TB, n int) {
	t.Helper()
	require.Eventually(t, func() bool { return s.Stats().Queued == n }, time.Minute, 100*time.Microsecond)
}

func Inserting(id, body string) func(context.Context, *Notes) error {
	return func(ctx context.Context, q *Notes) error { return q.Insert(ctx, id, body) }
}

func (s Store) Exec(ctx context.Context, statement string, then error) error {
	return s.Write(ctx, func(ctx context.Context, q *Notes) error {
		_, err := q.DB.ExecContext(ctx, statement)
		return errors.Join(err, then)
	})
}

// LimitPages lets the database grow by only so many pages. After that it behaves as on a full disk.
func (s Store) LimitPages(t *testing.T, more int) {
	t.Helper()
	require.NoError(t, s.Write(t.Context(), func(ctx context.Context, q *Notes) error {
		var pages int
		if err := q.DB.QueryRowContext(ctx, "PRAGMA page_count").Scan(&pages); err != nil {
			return err
		}
		return q.DB.QueryRowContext(ctx, fmt.Sprintf("PRAGMA max_page_count = %d", pages+more)).Scan(&pages)
	}))
}

// Tagger is a part of the module that tags notes, independently of the code that writes them.
type Tagger struct {
	queries *moduledb.Queries[sqlconn.DBTX]
}

func (g Tagger) Tag(ctx context.Context, note, tag string) error {
	db, err := g.queries.Within(ctx)
	if err != nil {
		return err
	}
	_, err = db.ExecContext(ctx, `INSERT INTO tags (note, tag) VALUES (?, ?)`, note, tag)
	return err
}

func (g Tagger) Count(t *testing.T) (n int) {
	t.Helper()
	require.NoError(t, g.queries.Read(t.Context(), func(ctx context.Context, db sqlconn.DBTX) error {
		return db.QueryRowContext(ctx, `SELECT count(*) FROM tags`).Scan(&n)
	}))
	return n
}

// OpenTagged opens a store with its tagger.
func OpenTagged(t *testing.T, p moduledb.Params) (Store, Tagger) {
	t.Helper()
	s := NewStore(t, p)
	g := Tagger{moduledb.Bind(s.DB, func(_ context.Context, db sqlconn.DBTX) (sqlconn.DBTX, error) { return db, nil })}
	require.NoError(t, s.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, s.Close(context.WithoutCancel(t.Context()))) })
	return s, g
}

// BeginRead begins a read, and returns a function that ends it.
func (s Store) BeginRead(t *testing.T) (end func()) {
	t.Helper()
	begun, let := make(chan struct{}), make(chan struct{})
	done := make(chan error, 1)
	go func() {
		done <- s.Read(context.WithoutCancel(t.Context()), func(ctx context.Context, q *Notes) error {
			rows, err := q.bodies.QueryContext(ctx)
			if err != nil {
				close(begun)
				return err
			}
			rows.Next()
			close(begun)
			<-let
			return errors.Join(rows.Err(), rows.Close())
		})
	}()
	<-begun
	return func() {
		t.Helper()
		close(let)
		require.NoError(t, <-done)
	}
}

// Fill writes so many MiB.
func (s Store) Fill(t *testing.T, round string, mib int) {
	t.Helper()
	body := strings.Repeat("x", 1<<18)
	for i := range mib {
		var wg sync.WaitGroup
		for part := range 4 {
			wg.Go(func() { require.NoError(t, s.Insert(t.Context(), fmt.Sprint(round, i, " ", part), body)) })
		}
		wg.Wait()
	}
}

// Changed runs a statement and returns how many rows it has changed.
func (q *Notes) Changed(ctx context.Context, text string, args ...any) (int64, error) {
	result, err := q.DB.ExecContext(ctx, text, args...)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

const (
	InsertNew  = `INSERT INTO notes (id, body) VALUES ($1, '0') ON CONFLICT DO NOTHING`
	DeleteNote = `DELETE FROM notes WHERE id = $1`
)

// ExecOne runs a statement that fails its transaction with ErrRefused unless it changes one row.
func (s Store) ExecOne(ctx context.Context, text string, args ...any) error {
	return storage.ExecOne(ctx, moduledb.SQL(s.DB), ErrRefused, text, args...)
}

func (s Store) Clear(t *testing.T) {
	t.Helper()
	require.NoError(t, s.Write(t.Context(), func(ctx context.Context, q *Notes) error {
		_, err := q.DB.ExecContext(ctx, `DELETE FROM notes WHERE id <> 'kept'`)
		return err
	}))
}
