package balance

import (
	"fmt"
	"strings"
)

// Instance is a process that runs a module or service, as service discovery reports it.
type Instance struct {
	// ID is "<node>~<boot>", where boot identifies one start of the node's process. A restarted process is thus a new instance.
	ID string
	// Addr is the host:port at which the instance is reached.
	Addr string
	// Draining is true if the instance still works but is shutting down. It is picked only if no instance is ready.
	Draining bool
}

// The states that service discovery reports. It omits instances that are still starting.
const (
	stateReady    = "ready"
	stateDraining = "draining"
)

// String returns the form that Parse reads: "<node>~<boot>@<addr>;<state>".
func (i Instance) String() string {
	state := stateReady
	if i.Draining {
		state = stateDraining
	}
	return i.ID + "@" + i.Addr + ";" + state
}

// Parse parses an instance in the form that String returns.
func Parse(text string) (Instance, error) {
	rest, state, ok := strings.Cut(text, ";")
	id, addr, found := strings.Cut(rest, "@")
	switch {
	case !ok || !found || id == "" || addr == "":
		return Instance{}, fmt.Errorf("instance %q does not have the form node~boot@addr;state", text)
	case state != stateReady && state != stateDraining:
		return Instance{}, fmt.Errorf("instance %q has the unknown state %q", text, state)
	}
	return Instance{ID: id, Addr: addr, Draining: state == stateDraining}, nil
}

// Boot returns the ID of one start of the node's process. In an instance ID "<node>~<boot>", it is the part after the tilde.
func (i Instance) Boot() string {
	_, boot, _ := strings.Cut(i.ID, "~")
	return boot
}

// Node returns the node's name, which is the part of the ID before the tilde.
func (i Instance) Node() string {
	node, _, _ := strings.Cut(i.ID, "~")
	return node
}
