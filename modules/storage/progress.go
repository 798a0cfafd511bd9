package storage

import (
	"fmt"
	"os"
	"sync/atomic"

	"github.com/dustin/go-humanize"
)

// openProgress records which step DB.Open is running, so that other goroutines can report it.
type openProgress struct {
	// step is nil while Open is not running.
	step atomic.Pointer[openStep]
}

// openStep is a step of Open. What the database does in it is one statement that tells nothing until it has ended, so how far
// it is shows in what the process has read and written since.
type openStep struct {
	name string
	// bytesToCheck is how many bytes a check goes through, 0 for other steps.
	bytesToCheck int64
	ioAtStart    ioCounters
}

// setStep notes the step that Open begins.
func (o *openProgress) setStep(step string, bytesToCheck int64) {
	before, _ := readIOCounters() // without it Progress does without, too
	o.step.Store(&openStep{name: step, bytesToCheck: bytesToCheck, ioAtStart: before})
}

// String implements DB.Progress.
func (o *openProgress) String() string {
	p := o.step.Load()
	if p == nil {
		return ""
	}
	now, available := readIOCounters()
	read, written := uint64(now.read-p.ioAtStart.read), uint64(now.written-p.ioAtStart.written)
	switch {
	case p.bytesToCheck > 0 && available:
		// It reads all pages, and then nearly all of them again for their rows.
		return fmt.Sprintf("%s %s of %s", p.name, humanize.IBytes(min(read/2, uint64(p.bytesToCheck))), humanize.IBytes(uint64(p.bytesToCheck)))
	case p.bytesToCheck > 0:
		return p.name + " " + humanize.IBytes(uint64(p.bytesToCheck))
	case available:
		return fmt.Sprintf("%s, %s read and %s written", p.name, humanize.IBytes(read), humanize.IBytes(written))
	default:
		return p.name
	}
}

// ioCounters is how many bytes this process has read and written, from and to anything.
type ioCounters struct{ read, written int64 }

// readIOCounters asks Linux; others do not tell.
func readIOCounters() (t ioCounters, available bool) {
	raw, err := os.ReadFile("/proc/self/io")
	if err != nil {
		return t, false
	}
	n, _ := fmt.Sscanf(string(raw), "rchar: %d\nwchar: %d\n", &t.read, &t.written)
	return t, n == 2
}
