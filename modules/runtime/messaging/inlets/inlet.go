package inlets

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holon/modules/broker"
)

// State is this node's status report for one broker or webhook from which a module receives messages. Its fields must match those of
// kernel.InletState, to which it is converted. That type documents the fields.
type State struct {
	Name, Module, Kind, From          string
	State                             string
	Since                             time.Time
	Reason                            string
	Stored, Repeated, Parked, Ignored int64
}

// These are the states of a broker connection or a webhook, as the field State.State reports them.
const (
	stateConnecting = "connecting"
	stateReceiving  = "receiving"
	stateStandby    = "standby"
	statePaused     = "paused"
	stateFailing    = "failing"
)

const reasonNotRunning = "the module is not running"

const (
	// blockedStateTTL is how long a broker or webhook is reported as "failing" after its messages could not be stored. The state must
	// expire by itself: a webhook that gets no further request has no chance to succeed again.
	blockedStateTTL = time.Minute
	// maxReasonBytes limits the length of error texts, both in the status of a broker or webhook and in the dead letter for an invalid
	// message.
	maxReasonBytes = 1024
)

// inlet is one configured source of messages, a broker or a webhook, with its state and its message counters. The mutex guards the
// fields below it.
type inlet struct {
	broker.Inlet

	stored, repeated, parked, ignored, unverified, refused atomic.Int64

	mu sync.Mutex
	// connection is the state of the connection to the broker. blocked holds the state "failing" while incoming messages cannot be
	// stored. Until the time blockedUntil, that failure is reported even if the connection is "connecting" or "receiving".
	connection, blocked timedState
	blockedUntil        time.Time
}

// timedState is a state, its reason, and the time at which the state began.
type timedState struct {
	state, reason string
	since         time.Time
}

// set changes the state and the reason. It shortens the reason to one line of valid UTF-8. The time in c.since is reset only if the
// state changes.
func (c *timedState) set(state, reason string) {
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

// markStoreFailing records that messages cannot be stored, or that a webhook cannot verify any request. It returns true for the first
// failure in a row, so that the caller logs only once.
func (in *inlet) markStoreFailing(reason string) (isNew bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	isNew = in.blocked.state == ""
	in.blocked.set(stateFailing, reason)
	in.blockedUntil = time.Now().Add(blockedStateTTL)
	return isNew
}

// clearStoreFailure records that messages were stored. It returns when the preceding failures began, or the zero time if there were
// none.
func (in *inlet) clearStoreFailure() (since time.Time) {
	in.mu.Lock()
	defer in.mu.Unlock()
	since, in.blocked, in.blockedUntil = in.blocked.since, timedState{}, time.Time{}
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

// describeSource returns a text for operators that says where the inlet's messages come from.
func (in *inlet) describeSource() string {
	if in.Hook != nil {
		return "POST " + webhookPath(in.Name) + " (" + in.Hook.String() + ")"
	}
	return in.Source.String()
}
