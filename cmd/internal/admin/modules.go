package admin

import (
	"time"

	"holon/modules/storage/schedule"
	"holon/transport/status"
	"holon/transport/wire"
)

// RestartRequest is the body of POST /restart, which restarts one module.
type RestartRequest struct {
	Module string `json:"module"`
}

// RestartReply is sent once the restarted module is serving again.
type RestartReply struct {
	Node   string  `json:"node"`
	Module string  `json:"module"`
	TookMS float64 `json:"took_ms"`
	// StopError is set if the module did not stop cleanly.
	StopError string `json:"stop_error,omitempty"`
}

// RestartTimeout is how long a command waits for a restart. If the restart takes longer, the node still completes it.
const RestartTimeout = 10 * time.Minute

// ScheduleList is the reply of GET /schedules.
type ScheduleList struct {
	Items []schedule.State `json:"items"`
}

// RunScheduleRequest is the body of POST /schedules/run, which runs a schedule now.
type RunScheduleRequest struct {
	Name string `json:"name"`
}

// MaxCallBytes limits CallRequest.Request to the size that one node can pass to another.
const MaxCallBytes = wire.MaxMessage

// CallRequest is the body of POST /call. The node calls the module's method as the caller "node".
type CallRequest struct {
	Method string `json:"method"`
	// Request is in the encoding that nodes use between each other.
	Request []byte `json:"request"`
}

// CallReply has the encoded reply, or the method's error with its code, reason and details.
type CallReply struct {
	Reply []byte        `json:"reply,omitempty"`
	Error *status.Error `json:"error,omitempty"`
}
