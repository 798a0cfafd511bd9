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
	step atomic.Pointer[progress]
}

// progress is a step of Open. What the database does in it is one statement that tells nothing until it has ended, so how far
// it is shows in what the process has read and written since.
type progress struct {
	step string
	// checks is how many bytes a check goes through, 0 for other steps.
	checks int64
	before traffic
}

// doing notes the step that Open begins.
func (o *openProgress) doing(step string, checks int64) {
	before, _ := moved() // without it Progress does without, too
	o.step.Store(&progress{step: step, checks: checks, before: before})
}

// String implements DB.Progress.
func (o *openProgress) String() string {
	p := o.step.Load()
	if p == nil {
		return ""
	}
	now, known := moved()
	read, written := uint64(now.read-p.before.read), uint64(now.written-p.before.written)
	switch {
	case p.checks > 0 && known:
		// It reads all pages, and then nearly all of them again for their rows.
		return fmt.Sprintf("%s %s of %s", p.step, humanize.IBytes(min(read/2, uint64(p.checks))), humanize.IBytes(uint64(p.checks)))
	case p.checks > 0:
		return p.step + " " + humanize.IBytes(uint64(p.checks))
	case known:
		return fmt.Sprintf("%s, %s read and %s written", p.step, humanize.IBytes(read), humanize.IBytes(written))
	default:
		return p.step
	}
}

// traffic is how many bytes this process has read and written, from and to anything.
type traffic struct{ read, written int64 }

// moved asks Linux; others do not tell.
func moved() (t traffic, known bool) {
	raw, err := os.ReadFile("/proc/self/io")
	if err != nil {
		return t, false
	}
	n, _ := fmt.Sscanf(string(raw), "rchar: %d\nwchar: %d\n", &t.read, &t.written)
	return t, n == 2
}
