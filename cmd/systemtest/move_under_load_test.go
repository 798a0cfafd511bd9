//go:build linux

package systemtest

import (
	"crypto/sha256"
	"database/sql"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/systemtest/testdata/reminder"
	"holon/transport/runtime/testkit/testenv"
)

// roundTrips returns how often a module moves there and back: long under make prove, and otherwise once.
func roundTrips(long int) int {
	if testenv.Proving() {
		return long
	}
	return 1
}

// moveBackAndForth moves a module from a to b and back under load. No request may fail, and nothing may be lost or doubled.
func (s *moveCluster) moveBackAndForth(load *orderLoad, module string, a, b *moveNode, times int) {
	s.t.Helper()
	s.awaitHome(module)
	load.start()
	for range times {
		for _, to := range []*moveNode{b, a} {
			load.awaitOrders(moveRate() / 4)
			s.move(module, to)
		}
	}
	load.awaitOrders(moveRate() / 4)
	s.t.Logf("%s moved there and back %d times", module, times)
	load.requireExact(s.processes()...)
	load.requireNoFailures()
}

// restart stops these nodes, and starts them in that order with their old flags.
func (s *moveCluster) restart(nodes ...*moveNode) {
	s.t.Helper()
	for _, n := range nodes {
		n.Stop()
	}
	for _, n := range nodes {
		s.start(n)
	}
}

// TestMoveOutOfOneProcess checks that order moves between an all-in-one node and another machine without a failed request, and stays
// there after restarts.
//
// The figure in docs/performance.md is from one run of the long form, which moves order there and back 20 times. Both data dirs are on
// one disk, and the gateway runs on the source.
func TestMoveOutOfOneProcess(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := newMoveCluster(t)
	s.lan = newLAN(t)
	a, b := s.add("a", "all"), s.add("b", "none")
	load := newMoveLoad(t, moveRate(), a)
	s.moveBackAndForth(load, "order", a, b, roundTrips(20))

	for _, home := range []*moveNode{b, a}[:roundTrips(2)] {
		s.move("order", home)
		s.restart(a, b)
		require.Same(t, home, s.awaitHome("order"), "after both nodes have started with their old flags")
		load.start()
		load.awaitOrders(moveRate() / 10)
		load.requireExact(a.process, b.process)
	}
}

// TestMoveBehindAGateway checks that a gateway on a third node follows the moves of every module without a failed request.
func TestMoveBehindAGateway(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	s := newMoveCluster(t)
	g, a, b := s.add("g", "gateway"), s.add("a", "order,registry,reminder,user"), s.add("b", "none")
	s.awaitHome("order")
	load := newMoveLoad(t, moveRate(), g)
	s.moveBackAndForth(load, "order", a, b, roundTrips(20))
	s.moveBackAndForth(load, "user", a, b, roundTrips(5))

	service := &apiClient{t: t, url: g.URL, token: createLeaseKeyFor(t, a.Dir, load.accounts[0].email, "leases")}
	service.expect(200, "PUT", instancePath("load", "one"), leaseBody("one", 600))
	for _, to := range []*moveNode{b, a} {
		s.move("registry", to)
		require.Contains(t, string(service.expect(200, "GET", "/registry/services/load", "").body), `"rack":"one"`, "the lease has moved to %s", to.Name)
	}
	s.moveTimers(&apiClient{t: t, url: g.URL}, a, b)

	for _, module := range []string{"order", "registry", "reminder", "user"} {
		s.move(module, b)
	}
	s.restart(b, a)
	for _, module := range []string{"order", "registry", "reminder", "user"} {
		require.Same(t, b, s.awaitHome(module), "%s, after both nodes have started with their old flags", module)
	}
	load.requireExact(a.process, b.process)
}

// moveTimers moves reminder while 50 timers a second come due. Each timer must fire once, and the schedule must go on at each node.
func (s *moveCluster) moveTimers(client *apiClient, a, b *moveNode) {
	t := s.t
	t.Helper()
	notes := func() (timers []string, sweeps int) {
		all := strings.Fields(string(client.expect(200, "GET", "/reminders/", "").body))
		timers = slices.DeleteFunc(slices.Clone(all), func(note string) bool { return note == reminder.Sweep })
		return timers, len(all) - len(timers)
	}
	began := time.Now()
	_, before := notes()

	var set []string
	var setter sync.WaitGroup
	stop := make(chan struct{})
	leave := sync.OnceFunc(func() { close(stop); setter.Wait() })
	defer leave()
	setter.Go(func() {
		for tick := time.Tick(20 * time.Millisecond); ; <-tick {
			select {
			case <-stop:
				return
			default:
			}
			set = append(set, fmt.Sprint("timer-", len(set)))
			// a text and a time always marshal
			body, _ := json.Marshal(reminder.Reminder{Text: set[len(set)-1], At: time.Now().Add(300 * time.Millisecond)})
			if got, err := client.send("POST", "/reminders/", string(body)); err != nil || got.code != 200 {
				t.Errorf("set a timer: %v %d %s", err, got.code, got.body)
			}
		}
	})
	require.Eventually(t, func() bool { fired, _ := notes(); return len(fired) > 0 }, 30*time.Second, 20*time.Millisecond)
	moves := 2 * roundTrips(5)
	for i := range moves {
		s.move("reminder", []*moveNode{b, a}[i%2])
		_, was := notes()
		require.Eventually(t, func() bool { _, sweeps := notes(); return sweeps > was }, 30*time.Second, 20*time.Millisecond, "the schedule has stopped")
	}
	leave()
	require.Eventually(t, func() bool { fired, _ := notes(); return len(fired) >= len(set) }, 30*time.Second, 20*time.Millisecond)
	fired, sweeps := notes()
	require.ElementsMatch(t, set, fired)
	// A run that a move interrupts starts again on the other node.
	require.LessOrEqual(t, sweeps-before, int(time.Since(began).Seconds())+1+moves, "the schedule has run twice at a time")
	t.Logf("reminder moved %d times in %.1f s: %d timers fired once each, and the schedule ran %d times", moves, time.Since(began).Seconds(), len(set), sweeps-before)
}

// TestMoveWithoutACopy checks moves under load that copy no data: within one data dir, and on PostgreSQL.
func TestMoveWithoutACopy(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	prove := func(s *moveCluster, flags ...string) {
		g, a, b := s.add("g", "gateway,registry,user", flags...), s.add("a", "order", flags...), s.add("b", "none", flags...)
		s.awaitHome("order")
		load := newMoveLoad(s.t, moveRate(), g)
		s.moveBackAndForth(load, "order", a, b, roundTrips(5))
		s.move("order", b)
		s.restart(a, b)
		require.Same(s.t, b, s.awaitHome("order"), "after both nodes have started with their old flags")
		load.requireExact(b.process)
	}
	t.Run("one data dir", func(t *testing.T) {
		t.Parallel()
		s := newMoveCluster(t)
		s.dataDir = t.TempDir()
		prove(s)
	})
	t.Run("PostgreSQL", func(t *testing.T) {
		t.Parallel()
		prove(newMoveCluster(t), "--database", newDatabase(t))
	})
}

// TestMoveWithoutCertificates checks that order moves between nodes that trust each other only as processes of the same user.
func TestMoveWithoutCertificates(t *testing.T) {
	testenv.LongProof(t)
	s := newMoveCluster(t)
	s.noTokens = true
	g, a, b := s.add("g", "gateway,registry,user"), s.add("a", "order"), s.add("b", "none")
	s.moveBackAndForth(newMoveLoad(t, moveRate(), g), "order", a, b, 2)
}

// TestMoveOfAGigabyte checks that a store of 1 GB moves to another machine and back under load, with all rows and in bounded memory.
func TestMoveOfAGigabyte(t *testing.T) {
	testenv.LongProof(t)
	const rows, rowSize, memoryLimit = 1 << 20, 1000, 256 << 20
	s := newMoveCluster(t)
	s.lan = newLAN(t)
	g, a, b := s.add("g", "gateway,registry,user"), s.add("a", "order"), s.add("b", "none")
	s.awaitHome("order")
	load := newMoveLoad(t, moveRate(), g)

	var want string
	s.withOrderDB(a, func(db *sql.DB) {
		_, err := db.ExecContext(t.Context(), `CREATE TABLE filler (id bigint PRIMARY KEY, pad bytea NOT NULL)`)
		require.NoError(t, err)
		const batch = 1 << 15 // keeps the journal small
		for from := 0; from < rows; from += batch {
			_, err = db.ExecContext(t.Context(), `WITH RECURSIVE n(i) AS (SELECT ? UNION ALL SELECT i+1 FROM n LIMIT ?)
				INSERT INTO filler SELECT i, randomblob(?) FROM n`, from, batch, rowSize)
			require.NoError(t, err)
		}
		want = hashOfFiller(t, db)
	})
	for _, nodes := range [][2]*moveNode{{a, b}, {b, a}} {
		from, to := nodes[0], nodes[1]
		file, err := os.Stat(filepath.Join(from.Dir, "order.db"))
		require.NoError(t, err)
		s.awaitHome("order")
		load.start()
		load.awaitOrders(moveRate())
		began := time.Now()
		s.move("order", to)
		took := time.Since(began)
		load.awaitOrders(3 * moveRate())
		load.stop()
		source, target := peakMemory(t, from.process), peakMemory(t, to.process)
		t.Logf("%d MiB moved from %s to %s in %.1f s: %s; peak memory of the source %d MiB, of the target %d MiB",
			file.Size()>>20, from.Name, to.Name, took.Seconds(), load, source>>20, target>>20)
		require.Less(t, max(source, target), memoryLimit)
		load.requireNoFailures()
		load.requireExact(s.processes()...)
		s.withOrderDB(to, func(db *sql.DB) {
			require.Equal(t, "ok", queryValue[string](t, db, "PRAGMA integrity_check"))
			require.Equal(t, want, hashOfFiller(t, db))
		})
	}
}

// withOrderDB stops a node, calls do with its order.db, and starts the node again.
func (s *moveCluster) withOrderDB(n *moveNode, do func(*sql.DB)) {
	s.t.Helper()
	n.Stop()
	db, err := sql.Open("sqlite", filepath.Join(n.Dir, "order.db"))
	require.NoError(s.t, err)
	defer db.Close()
	do(db)
	require.NoError(s.t, db.Close())
	s.start(n)
}

func hashOfFiller(t *testing.T, db *sql.DB) string {
	t.Helper()
	rows, err := db.QueryContext(t.Context(), "SELECT id, pad FROM filler ORDER BY id")
	require.NoError(t, err)
	defer rows.Close()
	sum, count := sha256.New(), 0
	for ; rows.Next(); count++ {
		var id, pad sql.RawBytes
		require.NoError(t, rows.Scan(&id, &pad))
		sum.Write(id)
		sum.Write(pad)
	}
	require.NoError(t, rows.Err())
	return fmt.Sprintf("%d rows, %x", count, sum.Sum(nil))
}

// peakMemory is the most resident memory that a process has had, in bytes.
func peakMemory(t *testing.T, p *process) int {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID()))
	require.NoError(t, err)
	peak := regexp.MustCompile(`VmHWM:\s*(\d+) kB`).FindSubmatch(status)
	require.NotNil(t, peak, "%s", status)
	kB, err := strconv.Atoi(string(peak[1]))
	require.NoError(t, err)
	return kB << 10
}
