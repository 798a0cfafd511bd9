package scheduler

import (
	"context"
	"database/sql"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/storage/schedule"
	"holon/transport/runtime/testkit/testenv"
)

const nightly = "shop.nightly"

// sharedDatabase returns the address of a new database, and a connection to it.
func sharedDatabase(t *testing.T) (string, *sql.DB) {
	t.Helper()
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	database, err := postgres.Parse(address)
	require.NoError(t, err)
	_, err = postgres.Prepare(t.Context(), database, database, []string{"shop"})
	require.NoError(t, err)
	direct, err := sql.Open("pgx", address)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, direct.Close()) })
	return address, direct
}

// startNode starts a scheduler with one schedule, whose clock is ahead by the given duration.
func startNode(t *testing.T, address string, ahead time.Duration, run func(context.Context) error) *Scheduler {
	t.Helper()
	database, err := postgres.Parse(address)
	require.NoError(t, err)
	log := slog.New(slog.DiscardHandler)
	db, err := moduledb.New(moduledb.Params{Module: "shop", Dir: t.TempDir(), Log: log, Server: &moduledb.Server{Database: database},
		Migrations: fstest.MapFS{"00001_x.sql": {Data: []byte("-- +goose Up\nCREATE TABLE x (id text PRIMARY KEY);\n")}}})
	require.NoError(t, err)
	b, err := New(db, []schedule.Schedule{{Name: nightly, Cron: "@every 240h", Run: run}}, log, func() time.Time { return time.Now().Add(ahead) })
	require.NoError(t, err)
	require.NoError(t, db.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, db.Close(context.WithoutCancel(t.Context()))) })
	require.NoError(t, b.Start(t.Context()))
	t.Cleanup(b.Stop)
	return b
}

// startGatedProxy forwards connections to a database. While silent is locked, it forwards no data and closes no connection.
func startGatedProxy(t *testing.T, address string, silent *sync.RWMutex) string {
	t.Helper()
	u, err := url.Parse(address)
	require.NoError(t, err)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var all sync.WaitGroup
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(gatedWriter{to, silent}, from) // either side may close
		_ = to.Close()
	}
	server := u.Host
	all.Go(func() {
		for {
			location, err := ln.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", server)
			if err != nil {
				t.Error(errors.Join(err, location.Close()))
				return
			}
			all.Go(func() { pass(location, out) })
			all.Go(func() { pass(out, location) })
		}
	})
	t.Cleanup(func() {
		require.NoError(t, ln.Close())
		all.Wait()
	})
	u.Host = ln.Addr().String()
	return u.String()
}

type gatedWriter struct {
	to     io.Writer
	silent *sync.RWMutex
}

func (w gatedWriter) Write(p []byte) (int, error) {
	w.silent.RLock()
	defer w.silent.RUnlock()
	return w.to.Write(p)
}

// startBlockedRun starts a run that ignores its context until finish is called, and returns that context.
func startBlockedRun(t *testing.T, address string) (b *Scheduler, run context.Context, finish func()) {
	t.Helper()
	began, done := make(chan context.Context, 8), make(chan struct{})
	b = startNode(t, address, 0, func(ctx context.Context) error {
		began <- ctx
		<-done
		return nil
	})
	finish = sync.OnceFunc(func() { close(done) })
	t.Cleanup(finish)
	require.True(t, b.Run(nightly))
	return b, <-began, finish
}

func claimEnd(t *testing.T, direct *sql.DB) (end time.Time) {
	t.Helper()
	require.NoError(t, direct.QueryRowContext(t.Context(), "SELECT until FROM shop.schedule_keepers").Scan(&end))
	return end
}

// requireRenewed waits until the claim has been renewed twice: one renewal may have been under way.
func requireRenewed(t *testing.T, direct *sql.DB) {
	t.Helper()
	for range 2 {
		before := claimEnd(t, direct)
		require.Eventually(t, func() bool { return claimEnd(t, direct).After(before) }, claimDuration, 20*time.Millisecond, "the claim is not renewed")
	}
}

// TestSilentDatabase: a run's context ends before another node begins it again, whatever the clock of that node says. When the
// connection is back and the run has still not returned, its result does not replace that of the other node.
func TestSilentDatabase(t *testing.T) {
	testenv.Deep(t)
	address, _ := sharedDatabase(t)
	var silent sync.RWMutex
	first, run, finish := startBlockedRun(t, startGatedProxy(t, address, &silent))
	found := make(chan error, 8)
	second := startNode(t, address, time.Hour, func(context.Context) error {
		found <- run.Err()
		return errors.New("of the second node")
	})
	func() {
		silent.Lock()
		defer silent.Unlock()
		require.Error(t, <-found, "two runs at once")
	}()
	fault := func() string {
		states, err := second.States(t.Context())
		require.NoError(t, err)
		return states[0].Fault
	}
	require.Eventually(t, func() bool { return fault() != "" }, time.Minute, 20*time.Millisecond)
	finish()
	first.Stop()
	require.Equal(t, "of the second node", fault())
}

// A node was frozen. When it resumes, another node holds the claim and has restarted the run.
func TestResultAfterTheClaimIsLost(t *testing.T) {
	address, direct := sharedDatabase(t)
	b, run, finish := startBlockedRun(t, address)
	_, err := direct.ExecContext(t.Context(), "UPDATE shop.schedule_keepers SET node = 'other', until = now() + interval '1 hour'")
	require.NoError(t, err)
	<-run.Done()
	finish()
	b.Stop()
	states, err := b.States(t.Context())
	require.NoError(t, err)
	require.Zero(t, states[0].Ended, "the run of the other node has not ended")
}

// A node renews its claim until the run returns, even while the node stops.
func TestClaimLastsUntilTheRunReturns(t *testing.T) {
	address, direct := sharedDatabase(t)
	b, run, finish := startBlockedRun(t, address)
	var stopping sync.WaitGroup
	defer stopping.Wait()
	defer finish()
	stopping.Go(b.Stop)
	<-run.Done()
	requireRenewed(t, direct)
	finish()
	stopping.Wait()
	require.False(t, claimEnd(t, direct).After(time.Now()), "the claim is given up")
}

// An error that is not valid text must still be stored. Otherwise the run would count as interrupted, and restart for ever.
func TestErrorThatIsNotText(t *testing.T) {
	address, _ := sharedDatabase(t)
	b := startNode(t, address, 0, func(context.Context) error { return errors.New("read a\x00b\xffc") })
	require.True(t, b.Run(nightly))
	require.Eventually(t, func() bool {
		states, err := b.States(t.Context())
		return err == nil && states[0].Fault == "read a\uFFFDb\uFFFDc"
	}, claimDuration, 20*time.Millisecond)
}

// Three nodes with one database share a schedule. A run starts on one of them, whichever node got the request. If that node stops
// during the run or before its retry, another node goes on.
func TestNodesShareASchedule(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	database, err := postgres.Parse(postgrestest.Database(t))
	require.NoError(t, err)
	_, err = postgres.Prepare(t.Context(), database, database, []string{"shop"})
	require.NoError(t, err)

	var working atomic.Int32
	began, finish := make(chan int, 8), make(chan error)
	books := make([]*Scheduler, 3)
	for i := range books {
		db, err := moduledb.New(moduledb.Params{Module: "shop", Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Server: &moduledb.Server{Database: database},
			Migrations: fstest.MapFS{"00001_x.sql": {Data: []byte("-- +goose Up\nCREATE TABLE x (id text PRIMARY KEY);\n")}}})
		require.NoError(t, err)
		run := func(ctx context.Context) error {
			if working.Add(1) > 1 {
				t.Error("two runs at once")
			}
			defer working.Add(-1)
			began <- i
			select {
			case err := <-finish:
				return err
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		books[i], err = New(db, []schedule.Schedule{{Name: "shop.nightly", Cron: "30 2 1 1 *", Run: run}}, slog.New(slog.DiscardHandler), time.Now)
		require.NoError(t, err)
		require.NoError(t, db.Open(t.Context()))
		t.Cleanup(func() { require.NoError(t, db.Close(context.WithoutCancel(t.Context()))) })
		require.NoError(t, books[i].Start(t.Context()))
		t.Cleanup(books[i].Stop)
	}
	ended := func(i int) {
		t.Helper()
		finish <- nil
		require.Eventually(t, func() bool {
			states, err := books[i].States(t.Context())
			return err == nil && !states[0].Ended.IsZero()
		}, time.Minute, 5*time.Millisecond)
	}
	keeper := -1
	for i, b := range books {
		require.True(t, b.Run("shop.nightly"))
		at := <-began
		if keeper < 0 {
			keeper = at
		}
		require.Equal(t, keeper, at, "asked on node %d", i)
		ended(i)
	}

	require.True(t, books[keeper].Run("shop.nightly"))
	require.Equal(t, keeper, <-began)
	books[keeper].Stop()
	second := <-began
	require.NotEqual(t, keeper, second, "it was interrupted, and is begun again elsewhere")

	finish <- errModuleIsDown
	books[second].Stop()
	third := <-began
	for third == second { // the retry has begun before the stop
		third = <-began
	}
	require.NotEqual(t, keeper, third)
	ended(third)
}

// While another node holds the claim, a node only reads. An attempt to take the claim would lock the row, which would show in xmax.
func TestWaitingNodeOnlyReads(t *testing.T) {
	address, direct := sharedDatabase(t)
	nothing := func(context.Context) error { return nil }
	startNode(t, address, 0, nothing).Stop()
	_, err := direct.ExecContext(t.Context(), "DELETE FROM shop.schedule_keepers")
	require.NoError(t, err)
	_, err = direct.ExecContext(t.Context(),
		"INSERT INTO shop.schedule_keepers (name, node, until, asked) VALUES ($1, 'other', now() + interval '1 hour', 0)", nightly)
	require.NoError(t, err)

	link := postgrestest.StartLink(t, address, 0)
	startNode(t, link.Address, 0, nothing)
	started := link.RoundTrips()
	require.Eventually(t, func() bool { return link.RoundTrips() >= started+3 }, time.Minute, 10*time.Millisecond)
	var locked bool
	require.NoError(t, direct.QueryRowContext(t.Context(), "SELECT xmax::text <> '0' FROM shop.schedule_keepers").Scan(&locked))
	require.False(t, locked)
}
