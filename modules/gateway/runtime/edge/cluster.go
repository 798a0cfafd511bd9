package edge

import (
	"net/url"
	"sync/atomic"

	"holon/cluster"
	"holon/modules/gateway"
	"holon/modules/gateway/internal/proxy"
	"holon/modules/gateway/internal/routes"
	"holon/transport/runtime/peers/mesh"
)

// newGatewayCounter returns a function that counts the live gateways, and caches the count for each view of the cluster. It returns nil
// without a cluster.
func newGatewayCounter(c *cluster.Cluster) func() int {
	if c == nil {
		return nil
	}
	type cachedCount struct {
		view *cluster.View
		n    int
	}
	var last atomic.Pointer[cachedCount]
	return func() int {
		v := c.View()
		if l := last.Load(); l != nil && l.view == v {
			return l.n
		}
		n := len(v.Instances(gateway.Contract.Module))
		last.Store(&cachedCount{v, n})
		return n
	}
}

// NewPeerGatewayLister returns a function that lists the other running gateways, and reports whether clients can reach this one.
func NewPeerGatewayLister(c *cluster.Cluster) func() ([]string, bool) {
	return func() (names []string, serving bool) {
		if c == nil {
			return nil, true
		}
		v := c.View()
		for _, n := range v.Nodes { // lost nodes are not listed, so no order waits for them
			if _, runs := n.Module(gateway.Contract.Module); runs && n.Name != v.Self.Name && n.State != cluster.Starting {
				names = append(names, n.Name)
			}
		}
		// A node may be ready before it has found its cluster. It would then order certificates that the other gateways already have.
		return names, v.Self.State != cluster.Starting && (c.Joined() || c.JoinAttempted())
	}
}

// remoteHandlerWatcher watches which other nodes run the modules that are an http.Handler, and passes each change to the router.
type remoteHandlerWatcher struct {
	// mesh is this node's connection to the other nodes. It is nil on a node without a cluster.
	mesh      *mesh.Node
	router    *proxy.Router
	unfollows []func()
}

func (f *remoteHandlerWatcher) start(handlers []routes.Route) {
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

func (f *remoteHandlerWatcher) stop() {
	for _, stop := range f.unfollows {
		stop()
	}
}
