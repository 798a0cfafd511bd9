package inlets

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holon/modules/broker"
)

// State is modules.InletState.
type State struct {
	Name, Module, Kind, From          string
	State                             string
	Since                             time.Time
	Reason                            string
	Stored, Repeated, Parked, Ignored int64
}

// The states of an inlet.
const (
	connecting = "connecting"
	receiving  = "receiving"
	standby    = "standby"
	paused     = "paused"
	failing    = "failing"
)

const notRunning = "the module is not running"

const (
	// blockedFor is how long a failure to store counts if nothing is tried after it. A hook tries only when a request comes.
	blockedFor = time.Minute
	// maxReason bounds the reason of a state, in bytes.
	maxReason = 1024
)

// inlet is a configured inlet with its state and its counts.
type inlet struct {
	broker.Inlet

	stored, repeated, parked, ignored, unverified atomic.Int64

	mu sync.Mutex
	// current is the state of the connection. blocked, which counts until blockedUntil, says that nothing can be stored.
	current, blocked condition
	blockedUntil     time.Time
}

type condition struct {
	state, reason string
	since         time.Time
}

// set keeps the time if only the reason changes.
func (c *condition) set(state, reason string) {
	if c.state != state {
		c.since = time.Now()
	}
	reason = strings.ReplaceAll(reason[:min(len(reason), maxReason)], "\n", "; ")
	c.state, c.reason = state, strings.ToValidUTF8(reason, "")
}

func (in *inlet) set(state, reason string) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.current.set(state, reason)
}

// block notes that messages cannot be stored, and reports whether that is new.
func (in *inlet) block(reason string) (began bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	began = in.blocked.state == ""
	in.blocked.set(failing, reason)
	in.blockedUntil = time.Now().Add(blockedFor)
	return began
}

// unblock notes that messages were stored, and returns since when that had failed; zero if it had not.
func (in *inlet) unblock() (since time.Time) {
	in.mu.Lock()
	defer in.mu.Unlock()
	since, in.blocked, in.blockedUntil = in.blocked.since, condition{}, time.Time{}
	return since
}

func (in *inlet) state() State {
	s := State{
		Name: in.Name, Module: in.Module, Kind: in.Kind, From: in.from(),
		Stored: in.stored.Load(), Repeated: in.repeated.Load(), Parked: in.parked.Load(), Ignored: in.ignored.Load(),
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	c := in.current
	if (c.state == receiving || c.state == connecting) && time.Now().Before(in.blockedUntil) {
		c = in.blocked
	}
	s.State, s.Since, s.Reason = c.state, c.since, c.reason
	return s
}

func (in *inlet) from() string {
	if in.Hook != nil {
		return "POST " + hookPath(in.Name) + " (" + in.Hook.String() + ")"
	}
	return in.Source.String()
}
