package proxy

import (
	"holon/transport/balance"

	"holon/modules/gateway"
)

// ServiceState is a route's service as people see it.
type ServiceState struct {
	Route string `json:"route"`
	// Retried counts requests that were made again, Ejected how often an instance was left alone.
	Retried   uint64             `json:"retried"`
	Ejected   uint64             `json:"ejected"`
	Instances []gateway.Instance `json:"instances"`
	// Why says why there is no instance.
	Why string `json:"why,omitempty"`
}

// Services are those of the routes that have one outside.
func (rt *Router) Services() []ServiceState {
	out := []ServiceState{}
	for _, s := range rt.now.Load().services {
		if s != nil {
			state := ServiceState{Route: s.name, Retried: s.retried.Load(), Ejected: s.ejected.Load(), Instances: s.Instances()}
			if len(state.Instances) == 0 {
				state.Why = s.none()
			}
			out = append(out, state)
		}
	}
	return out
}

// Loads returns how many requests went to each node by the routes of modules that are handlers, by route. Those that stayed in this process
// are not among them.
func (rt *Router) Loads() map[string][]balance.Load {
	out := make(map[string][]balance.Load)
	for _, s := range rt.now.Load().services {
		if s == nil || s.adapted == nil {
			continue
		}
		var loads []balance.Load
		for _, v := range s.members.Load().versions {
			loads = v.Set.AppendLoads(loads)
		}
		out[s.name] = loads
	}
	return out
}
