package systemtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// BenchmarkNode reports the cost of an idle node: the time from exec to READY=1 with 2,000 stored orders, its memory a few seconds
// later, and the size of the released binary.
func BenchmarkNode(b *testing.B) {
	released := filepath.Join(b.TempDir(), "holon")
	build := exec.CommandContext(b.Context(), "go", "build", "-trimpath", "-ldflags", "-s -w -buildid=", "-o", released, "../holon")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	out, err := build.CombinedOutput()
	require.NoError(b, err, "%s", out)
	info, err := os.Stat(released)
	require.NoError(b, err)

	dir := b.TempDir()
	node := start(b, dir)
	ada := &apiClient{t: b, url: node.URL}
	ada.register("ada@example.com")
	for n := range 2000 {
		ada.expect(201, "POST", "/orders", oneBookOrder, "Idempotency-Key", fmt.Sprint("bench-", n))
	}
	node.AwaitEventsDelivered()
	node.Stop()

	m := startServiceManager(b)
	hear := func(c *exec.Cmd) {
		m.attach(c)
		c.Path = released
	}
	var took time.Duration
	var memory int64
	for range b.N {
		began := time.Now()
		p := launchWith(b, dir, hear)
		require.Equal(b, "READY=1", m.nextMessage(b))
		took += time.Since(began)
		<-time.After(idleAfter)
		memory += residentMemory(b, p.PID())
		p.Stop()
		require.Equal(b, "STOPPING=1", m.nextMessage(b))
	}
	b.ReportMetric(took.Seconds()*1000/float64(b.N), "ms-to-ready")
	b.ReportMetric(float64(memory)/float64(b.N)/1e6, "idle-MB")
	b.ReportMetric(float64(info.Size())/1e6, "binary-MB")
	b.ReportMetric(0, "ns/op")
}

// idleAfter is how long after its start a node counts as idle.
const idleAfter = 3 * time.Second

// residentMemory returns the resident memory of a process, in bytes.
func residentMemory(b testing.TB, pid int) int64 {
	b.Helper()
	raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	require.NoError(b, err)
	pages, err := strconv.ParseInt(strings.Fields(string(raw))[1], 10, 64)
	require.NoError(b, err)
	return pages * int64(os.Getpagesize())
}
