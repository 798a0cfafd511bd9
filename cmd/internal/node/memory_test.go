package node

import (
	"bytes"
	"errors"
	"log/slog"
	"runtime/debug"
	"testing"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/stretchr/testify/require"
)

// TestMemoryLimit changes settings of the whole process, so it must not run in parallel.
func TestMemoryLimit(t *testing.T) {
	t.Setenv("GOGC", "100")
	t.Setenv("GOMEMLIMIT", "")
	before := debug.SetMemoryLimit(-1)
	t.Cleanup(func() { debug.SetMemoryLimit(before) })
	log := slog.New(slog.DiscardHandler)

	const gib = 1 << 30
	configureGC(log, memlimit.Limit(gib), 1)
	require.Equal(t, int64(gib/10*9-NonHeapMemory), debug.SetMemoryLimit(-1))
	configureGC(log, func() (uint64, error) { return 0, memlimit.ErrNoLimit }, 1)
	configureGC(log, func() (uint64, error) { return 0, errors.New("no cgroup") }, 1)
	require.Equal(t, int64(gib/10*9-NonHeapMemory), debug.SetMemoryLimit(-1), "without a limit all stays as it is")
	t.Setenv("GOMEMLIMIT", "1GiB")
	configureGC(log, memlimit.Limit(2*gib), 1)
	require.Equal(t, int64(gib/10*9-NonHeapMemory), debug.SetMemoryLimit(-1), "what the operator says holds")

	require.Equal(t, int64(64<<20), heapLimit(128<<20), "half of a small one")
	require.Positive(t, heapLimit(1<<63))

	var output bytes.Buffer
	small := slog.New(slog.NewTextHandler(&output, nil))
	configureGC(small, memlimit.Limit(102<<20), 2)
	require.Empty(t, output.String())
	configureGC(small, memlimit.Limit(101<<20), 2)
	require.Contains(t, output.String(), "little memory")
}
