package core_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/work/eventlog"
	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/store"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// openReplicaStores returns n stores on one PostgreSQL database.
func openReplicaStores(t *testing.T, n int) (stores []core.Stores) {
	t.Helper()
	database, err := postgres.Parse(postgrestest.Database(t))
	require.NoError(t, err)
	_, err = postgres.Prepare(t.Context(), database, database, []string{"user"})
	require.NoError(t, err)
	for range n {
		db, err := moduledb.New(moduledb.Params{
			Module: "user", Dir: t.TempDir(), Migrations: store.Migrations, Log: slog.New(slog.DiscardHandler), Server: &moduledb.Server{Database: database},
		})
		require.NoError(t, err)
		eventlog.New(db) // a migration reads its tables
		stores = append(stores, store.New(db))
		require.NoError(t, db.Open(t.Context()))
		t.Cleanup(func() { require.NoError(t, db.Close(context.WithoutCancel(t.Context()))) })
	}
	return stores
}

// TestAttemptLimitAcrossReplicas sends wrong passwords to three replicas at once. Together they reveal no more results than one
// replica would.
func TestAttemptLimitAcrossReplicas(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := newClock()
	var all []*core.Core
	for _, s := range openReplicaStores(t, 3) {
		all = append(all, start(t, s, c, core.Settings{MaxWrongAttempts: 4, HasReplicas: true}))
	}
	_, err := all[0].Register(t.Context(), user.RegisterRequest{Name: "Ada", Email: "ada@example.com", Password: "correct horse"})
	require.NoError(t, err)
	login := func(replica int, password, client string) error {
		_, err := all[replica%len(all)].Login(t.Context(), user.LoginRequest{Email: "ada@example.com", Password: password, Client: client})
		return err
	}
	require.NoError(t, login(0, "correct horse", "192.0.2.1"))

	errs := make(chan error, 12)
	for i := range cap(errs) {
		go func() { errs <- login(i, "guess", "198.51.100.1") }()
	}
	answers := map[status.Code]int{}
	for range cap(errs) {
		answers[status.CodeOf(<-errs)]++
	}
	require.Equal(t, map[status.Code]int{status.Unauthenticated: 4, status.Exhausted: 8}, answers)

	modulestest.Refused(t, login(1, "correct horse", "203.0.113.1"), status.Exhausted, "too_many_attempts")
	require.NoError(t, login(2, "correct horse", "192.0.2.1"), "another replica knows the owner's address")
	c.pass(time.Minute)
	modulestest.Refused(t, login(1, "guess", "203.0.113.1"), status.Unauthenticated, "wrong_credentials")
	modulestest.Refused(t, login(2, "guess", "203.0.113.1"), status.Exhausted, "too_many_attempts")
}

// recordingStore records the keys that each transaction writes, in their order.
type recordingStore struct {
	core.Store[core.AttemptRows]
	writes [][]string
}

type recordingRows struct {
	core.AttemptRows
	names *[]string
}

func (s *recordingStore) Update(ctx context.Context, fn func(context.Context, core.AttemptRows) error) error {
	return s.Store.Update(ctx, func(ctx context.Context, rows core.AttemptRows) error {
		var names []string
		err := fn(ctx, recordingRows{rows, &names})
		if len(names) > 0 {
			s.writes = append(s.writes, names)
		}
		return err
	})
}

func (r recordingRows) PutExpiry(ctx context.Context, name string, until time.Time) error {
	*r.names = append(*r.names, name)
	return r.AttemptRows.PutExpiry(ctx, name, until)
}

// TestAttemptsLockRowsInOneOrder guards against deadlocks between replicas. A replica whose write times out counts the attempt only in
// its own memory.
func TestAttemptsLockRowsInOneOrder(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	stores := openStore(t)
	s := &recordingStore{Store: stores.Attempts}
	stores.Attempts = s
	u := start(t, stores, newClock(), core.Settings{MaxWrongAttempts: 8, HasReplicas: true})
	for range 8 {
		_, err := u.Login(t.Context(), user.LoginRequest{Email: "ada@example.com", Password: "guess", Client: "198.51.100.1"})
		modulestest.Refused(t, err, status.Unauthenticated, "wrong_credentials")
	}
	require.Len(t, s.writes, 8)
	for _, names := range s.writes {
		require.Len(t, names, 3)
		require.IsIncreasing(t, names)
	}
}

// onFullDisk returns stores in which Update fails, as it does on a full disk.
func onFullDisk(s core.Stores) core.Stores {
	s.Accounts, s.Attempts = fullDiskStore[core.AccountTables]{s.Accounts}, fullDiskStore[core.AttemptRows]{s.Attempts}
	return s
}

type fullDiskStore[R any] struct{ core.Store[R] }

func (fullDiskStore[R]) Update(context.Context, func(context.Context, R) error) error {
	return status.New(status.StorageFull, "", "the disk is full")
}

// TestAttemptLimitOnAFullDisk checks that attempts are counted in memory when the database rejects writes.
func TestAttemptLimitOnAFullDisk(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	u := start(t, onFullDisk(openStore(t)), newClock(), core.Settings{MaxWrongAttempts: 1, MaxConcurrentHashes: 1, HasReplicas: true})
	guess := user.LoginRequest{Email: "ada@example.com", Password: "guess"}
	_, err := u.Login(t.Context(), guess)
	modulestest.Refused(t, err, status.Unauthenticated, "wrong_credentials")
	_, err = u.Login(t.Context(), guess)
	modulestest.Refused(t, err, status.Exhausted, "too_many_attempts")
}

// TestExpiredAttemptsAreRemoved checks that the table does not grow with every address that was ever tried.
func TestExpiredAttemptsAreRemoved(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s, c := openStore(t), newClock()
	require.NoError(t, s.Attempts.Update(t.Context(), func(ctx context.Context, rows core.AttemptRows) error {
		if err := rows.PutExpiry(ctx, "old", c.now().Add(-time.Second)); err != nil {
			return err
		}
		return rows.PutExpiry(ctx, "new", c.now().Add(time.Second))
	}))
	_, err := start(t, s, c, core.Settings{MaxWrongAttempts: 1, HasReplicas: true}).Login(t.Context(), user.LoginRequest{Email: "ada@example.com", Password: "guess"})
	modulestest.Refused(t, err, status.Unauthenticated, "wrong_credentials")
	require.NoError(t, s.Attempts.View(t.Context(), func(ctx context.Context, rows core.AttemptRows) error {
		left, err := rows.Expiries(ctx, []string{"old", "new"})
		require.Len(t, left, 1)
		require.Contains(t, left, "new")
		return err
	}))
}
