package modules

import "time"

// InletState describes an inlet on one node. Its counts begin when the node starts.
type InletState struct {
	// Kind is the name of the broker's Kind, and From the place that the inlet reads.
	Name, Module, Kind, From string
	// State is connecting, receiving, standby, paused or failing. It has been so since Since, and Reason says why.
	State  string
	Since  time.Time
	Reason string
	// Each message counts as one of these.
	Stored, Repeated, Parked, Ignored int64
}

// Inlets returns the inlets of this node's modules, sorted by name.
func (h *Host) Inlets() []InletState { return nil }
