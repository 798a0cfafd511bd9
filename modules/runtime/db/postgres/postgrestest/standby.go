package postgrestest

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/pgserver"
	"holon/transport/runtime/wake"
)

// Pair is a primary server and a synchronous standby, for which the primary's commits wait.
type Pair struct {
	Primary, Standby *Server
	// Database is the address of a new, empty database, with both servers as its hosts.
	Database string
}

// StartPair starts a primary and a standby for this test alone. settings apply to the primary, as in Start.
func StartPair(t testing.TB, settings ...string) *Pair {
	t.Helper()
	primary := Start(t, append(settings, "synchronous_standby_names=*")...)
	standby := pgserver.Start(t, primary.process.BinDir,
		[]string{"pg_basebackup", "-d", primary.process.URL("postgres"), "--write-recovery-conf", "--checkpoint=fast"}, "wal_retrieve_retry_interval=100ms")
	p := &Pair{Primary: primary, Standby: &Server{standby}}
	host := fmt.Sprintf("127.0.0.1:%d", primary.process.Port)
	p.Database = strings.Replace(primary.Database(t), host, fmt.Sprintf("%s,127.0.0.1:%d", host, standby.Port), 1)
	return p
}

// CancelWaits keeps cancelling all commits that wait for the standby, as a client does when it times out. It runs until stop is called
// or the test ends.
func (p *Pair) CancelWaits(t testing.TB) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			// Ignore the error: the statement fails only while the primary is down, and then no commit is waiting.
			_ = p.Primary.process.Exec(`SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'`)
			_ = wake.Sleep(ctx, 50*time.Millisecond) // the loop checks ctx
		}
	})
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return stop
}

// MakeAsynchronous restarts the primary, whose commits then no longer wait for the standby.
func (p *Pair) MakeAsynchronous(t testing.TB) {
	t.Helper()
	require.NoError(t, p.Primary.Kill())
	p.Primary.process.AddSetting("synchronous_standby_names=")
	require.NoError(t, p.Primary.Run())
}

// FailOver crashes the primary and promotes the standby. If the standby was killed, FailOver restarts it after the crash.
func (p *Pair) FailOver(t testing.TB) {
	t.Helper()
	require.NoError(t, p.Primary.Kill())
	if !p.Standby.process.Running() {
		require.NoError(t, p.Standby.Run())
	}
	require.NoError(t, p.Standby.process.Exec(`SELECT pg_promote()`))
}
