package admin

import (
	"time"

	"holon/modules/runtime/work/scheduler"
	"holon/transport/runtime/peers/wire"
	"holon/transport/status"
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
	Items []scheduler.State `json:"items"`
}

// RunScheduleRequest is the body of POST /schedules/run, which runs a schedule now.
type RunScheduleRequest struct {
	Name string `json:"name"`
}

// MaxCallBytes limits CallRequest.Request to the size that one node can pass to another.
const MaxCallBytes = wire.MaxMessage

// CallRequest is the body of POST /call, which calls a module's method for an operator. The method sees "node" as the name of its
// caller.
type CallRequest struct {
	Method string `json:"method"`
	// Request is the method's argument, already encoded as for a call between nodes.
	Request []byte `json:"request"`
	// Values are the encoded values of contract.ContextValue.
	Values string `json:"values,omitempty"`
}

// CallReply has the encoded reply, or the method's error with its code, reason and details.
type CallReply struct {
	Reply []byte        `json:"reply,omitempty"`
	Error *status.Error `json:"error,omitempty"`
}
