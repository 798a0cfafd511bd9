package admin

// LivenessReply is the answer of /livez.
type LivenessReply struct {
	Status string `json:"status"`
	// Node is the name by which verbs recognise the node they look for.
	Node string `json:"node"`
}

// ReadinessReply is the answer of /readyz, with what keeps the node from being ready by module.
type ReadinessReply struct {
	Status string            `json:"status"`
	Faults map[string]string `json:"faults,omitempty"`
}
