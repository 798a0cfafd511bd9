package rpc

import (
	"slices"
	"time"

	"holon/transport/balance"
	"holon/transport/contract"
)

// Traffic is what one caller has asked of one module since the dispatcher was made.
type Traffic struct {
	Caller contract.Caller
	Module string
	// Remote calls went to other nodes.
	Remote bool
	// Calls are those that were answered. Failed counts those that were not refused for a good reason, whoever could not answer them.
	Calls, Failed uint64
	// Took is the time of all calls together.
	Took time.Duration
	// Waiting are those that wait at this moment for an instance that can be reached.
	Waiting int
}

// Traffic returns what callers asked of modules, those without any calls left out. It is made to be asked every second.
func (d *Dispatcher) Traffic() []Traffic {
	var out []Traffic
	for _, t := range d.metrics.duration.bound() {
		if t.background.Load() {
			continue
		}
		one := Traffic{
			Caller: t.caller, Module: moduleOf(t.method), Remote: t.place == placeRemote,
			Calls: t.calls(), Failed: t.broken.Load(), Took: time.Duration(t.sum.Load()), Waiting: int(t.waiting.Load()),
		}
		if one.Calls == 0 && one.Failed == 0 && one.Waiting == 0 {
			continue
		}
		at := slices.IndexFunc(out, func(o Traffic) bool {
			return o.Caller == one.Caller && o.Module == one.Module && o.Remote == one.Remote
		})
		if at < 0 {
			out = append(out, one)
			continue
		}
		sum := &out[at]
		sum.Calls, sum.Failed, sum.Took, sum.Waiting = sum.Calls+one.Calls, sum.Failed+one.Failed, sum.Took+one.Took, sum.Waiting+one.Waiting
	}
	return out
}

// Load is how many calls an instance on another node has had of this one.
type Load struct {
	Module, Node  string
	Calls, Failed uint64
}

// Loads returns how many calls the instances on other nodes have had, those without any left out.
func (d *Dispatcher) Loads() []Load {
	if d.remote == nil {
		return nil
	}
	var out []Load
	var some [8]balance.Load
	for name, m := range d.remote.modules {
		for _, l := range m.set.AppendLoads(some[:0]) {
			out = append(out, Load{Module: name, Node: l.Node, Calls: l.Calls, Failed: l.Failed})
		}
	}
	return out
}
