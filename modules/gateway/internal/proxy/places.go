package proxy

import (
	"net/http"
	"reflect"

	"holon/modules/gateway"
	"holon/modules/gateway/internal/routes"
	"holon/transport/adapter"
	"holon/transport/balance"
	"holon/transport/trust"
)

// adapted is a module that is a handler: it may run in this process, and on other nodes.
type adapted struct {
	// version is that of the handler in this process.
	module, version string
	handlers        *adapter.Adapter
	// trust has other nodes believe who asks; nil where nobody wants proof.
	trust *trust.PeerAuth
	// leaving is for instances that are chosen last: what meets a connection that is being closed may have run.
	leaving *http.Transport
}

// here reports whether requests are for this process: it takes them, and it is well or nobody else is.
func (s *Service) here() bool {
	live, well := s.serves()
	return live && (well || !s.othersAreWell())
}

// serves reports whether this process takes requests that go by the route, and whether it is well.
func (s *Service) serves() (live, well bool) {
	if s.adapted == nil || s.adapted.handlers == nil || !s.members.Load().here {
		return false, false
	}
	return s.adapted.handlers.Serves(s.adapted.module)
}

// live reports whether this process could be asked, well or not.
func (s *Service) live() bool {
	live, _ := s.serves()
	return live
}

// ownInstance is this process as an instance, where it takes requests.
func (s *Service) ownInstance() []gateway.Instance {
	live, well := s.serves()
	if !live {
		return nil
	}
	return []gateway.Instance{{Address: "this node", Version: s.adapted.version, Here: true, Weight: 1, Last: !well, Breaker: gateway.Closed}}
}

// othersAreWell reports whether another node would be chosen gladly.
func (s *Service) othersAreWell() bool {
	return s.members.Load().anyServing(func(st balance.State) bool { return !st.Instance.Draining && st.Until.IsZero() })
}

// SetModuleInstances says where a handler that has become a module runs on other nodes.
func (rt *Router) SetModuleInstances(module string, at []routes.Target) {
	rt.loading.Lock()
	defer rt.loading.Unlock()
	if !reflect.DeepEqual(rt.places[module], at) {
		rt.places[module] = at
		rt.refresh(func(c *routes.Compiled) bool { return c.ToHandler && c.Service == module })
	}
}
