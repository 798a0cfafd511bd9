package node

import (
	"log/slog"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// gcPercent lets the heap grow to three times what is alive before it is collected. A node keeps little alive, some MiB,
// so that Go's default, twice, collects dozens of times a second under load, for a tenth of all CPU time.
const gcPercent = 200

// NonHeapMemory is memory, in bytes, that the collector knows nothing of: the program's text and the page caches of the
// databases (totalPageCache in package modules), which grow with the data.
const NonHeapMemory = 96 << 20

// baseMemory is what a node needs beside the passwords it hashes, and memoryPerHash what each of those takes, in bytes.
const (
	baseMemory    = 64 << 20
	memoryPerHash = 19 << 20
)

// configureGC sets how the collector works, unless GOGC and GOMEMLIMIT do: below a limit of the cgroup it collects more
// as the limit comes near, instead of being killed beyond it.
//
// hashes is how many passwords may be hashed at once.
func configureGC(log *slog.Logger, limit memlimit.Provider, hashes int) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
	bytes, err := limit()
	if err != nil {
		log.Debug("no memory limit found", "err", err) // none, or no cgroup to ask
		return
	}
	warnIfLowMemory(log, limit, hashes)
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	heap := heapLimit(bytes)
	debug.SetMemoryLimit(heap)
	log.Debug("memory limit set", "limit", bytes, "heap", heap)
}

// warnIfLowMemory warns if the limit is too low for a node that hashes so many passwords at once.
func warnIfLowMemory(log *slog.Logger, limit memlimit.Provider, hashes int) {
	needed := uint64(baseMemory + hashes*memoryPerHash)
	if bytes, err := limit(); err == nil && bytes < needed {
		log.Warn("little memory: the system may kill this node under load", "limit_bytes", bytes, "needs_bytes", needed,
			"hint", "raise the limit, or hash fewer passwords at once with user.hashes, "+strconv.Itoa(memoryPerHash>>20)+" MiB each")
	}
}

// freeStartupMemory gives back what only the start needed: the parser of migrations alone keeps 16 MiB in a pool, which two
// collections empty.
func freeStartupMemory() {
	runtime.GC()
	debug.FreeOSMemory()
}

// heapLimit leaves of a limit nine tenths less what is outside of the heap, and half of it at the least: a limit that
// cannot be kept has the collector run without end.
func heapLimit(limit uint64) int64 {
	const noLimit = 1 << 62 // what some systems say for no limit
	total := int64(min(limit, noLimit))
	return max(total/10*9-NonHeapMemory, total/2)
}
