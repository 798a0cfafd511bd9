package edge

import (
	"net/url"
	"sync/atomic"

	"holon/cluster"
	"holon/modules/gateway"
	"holon/modules/gateway/internal/proxy"
	"holon/modules/gateway/internal/routes"
	"holon/transport/mesh"
)

// gatewayCounter counts those that are alive; each view is counted once.
func gatewayCounter(c *cluster.Cluster) func() int {
	if c == nil {
		return nil
	}
	type counted struct {
		view *cluster.View
		n    int
	}
	var last atomic.Pointer[counted]
	return func() int {
		v := c.View()
		if l := last.Load(); l != nil && l.view == v {
			return l.n
		}
		n := len(v.Instances(gateway.Contract.Module))
		last.Store(&counted{v, n})
		return n
	}
}

// PeerGateways returns the other gateways that run, and whether clients reach this one.
func PeerGateways(c *cluster.Cluster) func() ([]string, bool) {
	return func() (names []string, serving bool) {
		if c == nil {
			return nil, true
		}
		v := c.View()
		for _, n := range v.Nodes { // those that are lost are nobody to wait for
			if _, runs := n.Module(gateway.Contract.Module); runs && n.Name != v.Self.Name && n.State != cluster.Starting {
				names = append(names, n.Name)
			}
		}
		// A node may be ready while it still looks for its cluster, and would order what the others have.
		return names, v.Self.State != cluster.Starting && (c.Joined() || c.Tried())
	}
}

// handlerFollower tells a door where handler modules run on other nodes.
type handlerFollower struct {
	// mesh is nil where a node is by itself.
	mesh      *mesh.Node
	router    *proxy.Router
	unfollows []func()
}

func (f *handlerFollower) start(handlers []routes.Route) {
	if f.mesh == nil {
		return
	}
	for _, handler := range handlers {
		f.unfollows = append(f.unfollows, f.mesh.Follow(handler.Service, func(instances []mesh.Instance) {
			var targets []routes.Target
			for _, in := range instances {
				targets = append(targets, routes.Target{ID: in.ID, URL: &url.URL{Scheme: "http", Host: in.Addr}, Version: in.Version, LastResort: in.Draining})
			}
			f.router.SetModuleInstances(handler.Service, targets)
		}))
	}
}

func (f *handlerFollower) stop() {
	for _, stop := range f.unfollows {
		stop()
	}
}
