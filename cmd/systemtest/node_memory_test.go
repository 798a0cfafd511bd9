//go:build linux

package systemtest

import (
	"database/sql"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/node"
	"holon/modules/runtime/db/sqlite"
	"holon/transport/runtime/testkit/testenv"
)

// TestNonHeapMemory checks that a node's memory outside Go's accounting and its open files stay within their reserves. The node reads
// a large store with 64 threads.
func TestNonHeapMemory(t *testing.T) {
	testenv.LongProof(t)
	const rows = 30_000
	dir := t.TempDir()
	one := start(t, dir)
	ada := &apiClient{t: t, url: one.URL}
	ada.register("ada@example.com")
	ada.expect(201, "POST", "/orders", oneBookOrder)
	one.Stop()
	db, err := sql.Open("sqlite", filepath.Join(dir, "order.db"))
	require.NoError(t, err)
	_, err = db.ExecContext(t.Context(), `INSERT INTO orders WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT $1)
		SELECT printf('01a20000-%04x-7%03x-8000-%012x', i >> 4, i & 15, i), user_id, status, currency, items || printf('%1500s', ''),
		total, version, created_at, updated_at FROM n, orders`, rows)
	require.NoError(t, err)
	require.NoError(t, db.Close())

	one = startWithEnv(t, []string{"GOMAXPROCS=64"}, dir)
	ada.url = one.URL
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 128}}
	var readers sync.WaitGroup
	for r := range 128 {
		readers.Go(func() {
			for i := r + 1; i <= rows; i += 128 {
				ada.sendOnce(client, "GET", fmt.Sprintf("/orders/01a20000-%04x-7%03x-8000-%012x", i>>4, i&15, i), "", 200)
			}
		})
	}
	readers.Wait()
	t.Logf("%d MiB outside of the heap and %d files", one.nonHeapMemory()>>20, one.openFiles())
	require.Less(t, one.nonHeapMemory(), int64(node.NonHeapMemory))
	require.LessOrEqual(t, one.openFiles(), 2*sqlite.MaxOpenFiles)
}

// nonHeapMemory returns the resident memory of the process minus what Go counts toward its own limit, in bytes.
func (p *process) nonHeapMemory() int64 {
	p.t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID()))
	require.NoError(p.t, err)
	_, resident, _ := strings.Cut(string(status), "VmRSS:")
	var kib int64
	_, err = fmt.Sscan(resident, &kib)
	require.NoError(p.t, err)
	return kib<<10 - p.metric("go_memstats_sys_bytes") + p.metric("go_memstats_heap_released_bytes")
}

// openFiles returns how many files the process has open, without sockets.
func (p *process) openFiles() int {
	p.t.Helper()
	open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", p.PID()))
	require.NoError(p.t, err)
	n := 0
	for _, f := range open {
		to, err := os.Readlink(fmt.Sprintf("/proc/%d/fd/%s", p.PID(), f.Name()))
		if err == nil && strings.HasPrefix(to, "/") {
			n++
		}
	}
	return n
}

// metric returns the value of a metric without labels.
func (p *process) metric(name string) int64 {
	p.t.Helper()
	admin := &apiClient{t: p.t, url: "http://" + p.Admin}
	_, after, found := strings.Cut(string(admin.expect(200, "GET", "/metrics", "").body), "\n"+name+" ")
	require.True(p.t, found, name)
	text, _, _ := strings.Cut(after, "\n")
	value, err := strconv.ParseFloat(text, 64)
	require.NoError(p.t, err)
	return int64(value)
}
