package rpc

import (
	"errors"

	"holon/transport/balance"
	"holon/transport/wire"
)

// State is what is known of a module's instance on another node.
type State struct {
	balance.State
	// Connected says that there is a connection. Only then is it known which Methods the node has of the module, sorted, and
	// in which Major version: that of this node where it has several.
	Connected bool
	Major     int
	Methods   []string
	// Failed is why no connection could be made last, nil where that went well or was not tried.
	Failed error
}

// States returns what is known of a module's instances on other nodes. It asks nobody.
func (r *Remote) States(module string) []State {
	m := r.modules[module]
	if m == nil {
		return nil
	}
	var out []State
	for _, known := range m.set.States() {
		s := State{State: known}
		if p := r.peers.find(known.Instance); p != nil {
			p.tell(m, &s)
		}
		out = append(out, s)
	}
	return out
}

// Instances returns a module's instances on other nodes, and a channel that is closed when they may have changed.
func (r *Remote) Instances(module string) (_ []balance.Instance, changed <-chan struct{}) {
	m := r.modules[module]
	if m == nil {
		return nil, nil
	}
	changed = m.set.Changed()
	return m.set.Instances(), changed
}

// tell fills in what the connection to a node says of a module there.
func (p *peer) tell(module *elsewhere, s *State) {
	p.mu.Lock()
	conn, failed := p.conn, p.failed
	p.mu.Unlock()
	if unsent, ok := errors.AsType[*wire.NotSentError](failed); ok {
		failed = unsent.Err
	}
	s.Failed = failed
	if conn == nil || !usable(conn) {
		return
	}
	s.Connected = true
	for _, m := range conn.Peer().Modules {
		if m.Name == module.name && (s.Methods == nil || s.Major != module.major) { // the major that is spoken here, else the newest
			s.Major, s.Methods = m.Major, m.Methods
		}
	}
}
