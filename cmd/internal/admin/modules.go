package admin

import (
	"time"

	"holon/modules/storage/schedule"
	"holon/transport/status"
	"holon/transport/wire"
)

// RestartRequest names the module that a node is to restart.
type RestartRequest struct {
	Module string `json:"module"`
}

// RestartReply is the reply once the module serves again.
type RestartReply struct {
	Node   string  `json:"node"`
	Module string  `json:"module"`
	TookMS float64 `json:"took_ms"`
	// StopError is why the earlier run did not stop cleanly, empty if it did.
	StopError string `json:"stop_error,omitempty"`
}

// RestartTimeout is how long a command waits for a restart. The node goes on with one that takes longer.
const RestartTimeout = 10 * time.Minute

// ScheduleList is the answer of /schedules.
type ScheduleList struct {
	Items []schedule.State `json:"items"`
}

// RunScheduleRequest has a schedule run now.
type RunScheduleRequest struct {
	Name string `json:"name"`
}

// MaxCallBytes is the size of the largest encoded request of a command, in bytes: what one node can pass to another.
const MaxCallBytes = wire.MaxMessage

// CallRequest asks a node to call a module's method as the caller "node".
type CallRequest struct {
	Method string `json:"method"`
	// Request is encoded as between nodes.
	Request []byte `json:"request"`
}

// CallReply has the encoded reply, or the method's error with its code, reason and details.
type CallReply struct {
	Reply []byte        `json:"reply,omitempty"`
	Error *status.Error `json:"error,omitempty"`
}
