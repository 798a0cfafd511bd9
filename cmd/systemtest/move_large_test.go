//go:build linux

package systemtest

import (
	"crypto/sha256"
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
)

// TestMoveOfAGigabyte moves a store of 1 GB to another machine and back under load, and compares all rows.
func TestMoveOfAGigabyte(t *testing.T) {
	testenv.LongProof(t)
	const rows, rowSize, memoryLimit = 1 << 20, 1000, 256 << 20
	s := newSites(t)
	s.lan = newLAN(t)
	g, a, b := s.add("g", "gateway,registry,user"), s.add("a", "order"), s.add("b", "none")
	s.agreed("order")
	load := newMoveLoad(t, moveRate(), g)

	var want string
	s.inStore(a, func(db *sql.DB) {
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
	for _, nodes := range [][2]*site{{a, b}, {b, a}} {
		from, to := nodes[0], nodes[1]
		file, err := os.Stat(filepath.Join(from.Dir, "order.db"))
		require.NoError(t, err)
		s.agreed("order")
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
		s.inStore(to, func(db *sql.DB) {
			require.Equal(t, "ok", queryValue[string](t, db, "PRAGMA integrity_check"))
			require.Equal(t, want, hashOfFiller(t, db))
		})
	}
}

// inStore stops a node while do has the file of order open.
func (s *sites) inStore(n *site, do func(*sql.DB)) {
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
