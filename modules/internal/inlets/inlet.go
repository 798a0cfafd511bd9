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
	stateConnecting = "connecting"
	stateReceiving  = "receiving"
	stateStandby    = "standby"
	statePaused     = "paused"
	stateFailing    = "failing"
)

const reasonNotRunning = "the module is not running"

const (
	// blockedStateTTL is how long a failure to store counts if nothing is tried after it. A hook tries only when a request comes.
	blockedStateTTL = time.Minute
	// maxReasonBytes bounds the reason of a state, in bytes.
	maxReasonBytes = 1024
)

// inlet is a configured inlet with its state and its counts.
type inlet struct {
	broker.Inlet

	stored, repeated, parked, ignored, unverified atomic.Int64

	mu sync.Mutex
	// connection is the state of the connection. blocked, which counts until blockedUntil, says that nothing can be stored.
	connection, blocked condition
	blockedUntil        time.Time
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
	reason = strings.ReplaceAll(reason[:min(len(reason), maxReasonBytes)], "\n", "; ")
	c.state, c.reason = state, strings.ToValidUTF8(reason, "")
}

func (in *inlet) setState(state, reason string) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.connection.set(state, reason)
}

// markBlocked notes that messages cannot be stored, and reports whether that is new.
func (in *inlet) markBlocked(reason string) (isNew bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	isNew = in.blocked.state == ""
	in.blocked.set(stateFailing, reason)
	in.blockedUntil = time.Now().Add(blockedStateTTL)
	return isNew
}

// clearBlocked notes that messages were stored, and returns since when that had failed; zero if it had not.
func (in *inlet) clearBlocked() (since time.Time) {
	in.mu.Lock()
	defer in.mu.Unlock()
	since, in.blocked, in.blockedUntil = in.blocked.since, condition{}, time.Time{}
	return since
}

func (in *inlet) state() State {
	s := State{
		Name: in.Name, Module: in.Module, Kind: in.Kind, From: in.describeSource(),
		Stored: in.stored.Load(), Repeated: in.repeated.Load(), Parked: in.parked.Load(), Ignored: in.ignored.Load(),
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	c := in.connection
	if (c.state == stateReceiving || c.state == stateConnecting) && time.Now().Before(in.blockedUntil) {
		c = in.blocked
	}
	s.State, s.Since, s.Reason = c.state, c.since, c.reason
	return s
}

func (in *inlet) describeSource() string {
	if in.Hook != nil {
		return "POST " + hookPath(in.Name) + " (" + in.Hook.String() + ")"
	}
	return in.Source.String()
}
