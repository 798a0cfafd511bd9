package cluster

// State is the lifecycle state of a node, or of a module on a node.
type State uint8

// The numbers of the states are part of the wire format.
const (
	// Starting means that the node or module accepts no calls yet.
	Starting State = 0
	// Ready means that the node or module serves calls.
	Ready State = 1
	// Draining means that the node or module is about to stop. It still serves, but callers choose it last.
	Draining State = 2
	// Failing means that a module's own health checks fail, or that a later release has locked it out of its database. It still serves, but
	// callers choose it last. Nodes never have this state.
	Failing State = 3
)

// String returns the name of the state, such as "ready".
func (s State) String() string {
	switch s {
	case Ready:
		return "ready"
	case Draining:
		return "draining"
	case Failing:
		return "failing"
	default:
		return "starting"
	}
}

// knownStateOrStarting returns s, or Starting if this release does not know the value. A node or module in an unknown state therefore
// receives no calls.
func knownStateOrStarting(s State) State {
	if s > Failing {
		return Starting
	}
	return s
}
