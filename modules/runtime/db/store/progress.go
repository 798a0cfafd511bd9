package store

import (
	"fmt"
	"os"
	"sync/atomic"

	"github.com/dustin/go-humanize"
)

// Progress records which step moduledb.DB.Open is running, so that other goroutines can report it.
type Progress struct {
	// step is nil while Open is not running.
	step atomic.Pointer[progressStep]
}

// progressStep is one step of opening a database, such as a migration. A step is often a single SQL statement that reports no progress. So
// progress is estimated from the bytes that the process has read and written since the step began.
type progressStep struct {
	name string
	// bytesToCheck is the size of the file and its journal if the step is an integrity check, and 0 otherwise.
	bytesToCheck int64
	ioAtStart    ioCounters
}

// SetStep records that Open begins a new step.
func (o *Progress) SetStep(step string, bytesToCheck int64) {
	before, _ := readIOCounters() // without counters, String reports only the step
	o.step.Store(&progressStep{name: step, bytesToCheck: bytesToCheck, ioAtStart: before})
}

// Clear records that no step is running.
func (o *Progress) Clear() { o.step.Store(nil) }

// String describes the running step of Open and how many bytes it has processed. It returns "" if no step is running.
func (o *Progress) String() string {
	p := o.step.Load()
	if p == nil {
		return ""
	}
	now, available := readIOCounters()
	read, written := uint64(now.read-p.ioAtStart.read), uint64(now.written-p.ioAtStart.written)
	switch {
	case p.bytesToCheck > 0 && available:
		// Halve the bytes read, because SQLite's integrity check reads the file nearly twice: once for the pages and once for the
		// rows.
		return fmt.Sprintf("%s %s of %s", p.name, humanize.IBytes(min(read/2, uint64(p.bytesToCheck))), humanize.IBytes(uint64(p.bytesToCheck)))
	case p.bytesToCheck > 0:
		return p.name + " " + humanize.IBytes(uint64(p.bytesToCheck))
	case available:
		return fmt.Sprintf("%s, %s read and %s written", p.name, humanize.IBytes(read), humanize.IBytes(written))
	default:
		return p.name
	}
}

// ioCounters counts all bytes that this process has read and written, on any file or socket.
type ioCounters struct{ read, written int64 }

// readIOCounters returns the process's counters. They are available only on Linux.
func readIOCounters() (counters ioCounters, available bool) {
	raw, err := os.ReadFile("/proc/self/io")
	if err != nil {
		return counters, false
	}
	n, _ := fmt.Sscanf(string(raw), "rchar: %d\nwchar: %d\n", &counters.read, &counters.written)
	return counters, n == 2
}
