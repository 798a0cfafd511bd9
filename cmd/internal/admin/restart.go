package admin

import "time"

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
