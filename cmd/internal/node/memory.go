package node

import (
	"log/slog"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// gcPercent lets the heap grow to three times the live data before a collection. A node has only a few MiB of live data. With Go's
// default of two times, it would collect dozens of times a second under load, and use a tenth of its CPU time for that.
const gcPercent = 200

// NonHeapMemory is the number of bytes reserved for memory that the garbage collector does not count. That is the program's code and
// the databases' page caches (totalPageCache in package kernel), which grow with the data.
const NonHeapMemory = 96 << 20

// A node needs baseMemory bytes, plus memoryPerHash bytes for each concurrent password hash.
const (
	baseMemory    = 64 << 20
	memoryPerHash = 19 << 20
)

// configureGC tunes the garbage collector, except where the variables GOGC and GOMEMLIMIT are set.
//
// If the cgroup has a memory limit, configureGC sets a lower one for the heap. The collector then runs more often near the limit, so
// that the system does not kill the process. passwordHashes is the number of passwords that may be hashed at the same time.
func configureGC(log *slog.Logger, limit memlimit.Provider, passwordHashes int) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
	bytes, err := limit()
	if err != nil {
		log.Debug("no memory limit found", "err", err) // the cgroup has no limit, or there is no cgroup
		return
	}
	warnIfLowMemory(log, limit, passwordHashes)
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	heap := heapLimit(bytes)
	debug.SetMemoryLimit(heap)
	log.Debug("memory limit set", "limit", bytes, "heap", heap)
}

// warnIfLowMemory logs a warning if the memory limit is too low for hashing this many passwords at the same time.
func warnIfLowMemory(log *slog.Logger, limit memlimit.Provider, passwordHashes int) {
	needed := uint64(baseMemory + passwordHashes*memoryPerHash)
	if bytes, err := limit(); err == nil && bytes < needed {
		log.Warn("little memory: the system may kill this node under load", "limit_bytes", bytes, "needs_bytes", needed,
			"hint", "raise the limit, or hash fewer passwords at once with user.hashes, "+strconv.Itoa(memoryPerHash>>20)+" MiB each")
	}
}

// freeStartupMemory gives memory back to the operating system after the node has started. The parser of migrations alone leaves 16 MiB
// in a sync.Pool, and emptying a pool takes two garbage collections.
func freeStartupMemory() {
	runtime.GC()
	debug.FreeOSMemory()
}

// heapLimit returns the Go heap limit for a process with the given memory limit. The result is 90 % of the memory limit, minus
// NonHeapMemory.
//
// The result is never below half of the memory limit. With a heap limit that is too low to meet, the garbage collector would run
// constantly.
func heapLimit(memoryLimit uint64) int64 {
	const noLimit = 1 << 62 // some systems report a huge number instead of no limit
	total := int64(min(memoryLimit, noLimit))
	return max(total/10*9-NonHeapMemory, total/2)
}
