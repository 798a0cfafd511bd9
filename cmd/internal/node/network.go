package node

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/go-kit/kit/sd"
	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/fx"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/node/credentials"
	"holon/cmd/internal/node/homecheck"
	"holon/cmd/internal/node/ports"
	"holon/cmd/internal/settings"
	"holon/modules"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/peers/mesh"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/wake"
)

// clusterNetwork has a node's connections to other nodes: gossip (cluster), incoming calls (mesh) and outgoing calls (remote).
type clusterNetwork struct {
	cluster *cluster.Cluster
	mesh    *mesh.Node
	remote  *dispatch.Remote
	// peerAuth authenticates the other end of each connection between nodes.
	peerAuth *trust.PeerAuth

	self modules.Node
	// gatewayConns limits the connections on which other nodes' gateways forward requests to a plain http.Handler of a module. The limit is
	// 0 if the program has no such module. A module that runs elsewhere counts too, because it may move here.
	gatewayConns int
}

// provideNetwork returns the option that adds the network and its components to the fx graph.
func provideNetwork() fx.Option {
	return wiring.Export(newNetwork, newCanaryGuards,
		func(w *clusterNetwork) *dispatch.Remote { return w.remote }, func(w *clusterNetwork) *cluster.Cluster { return w.cluster },
		func(w *clusterNetwork) *trust.PeerAuth { return w.peerAuth }, func(w *clusterNetwork) *mesh.Node { return w.mesh })
}

// newCanaryGuards creates the node's canary guards, which take traffic away from a failing version of a module. Calls between modules and
// the gateway share the guards.
func newCanaryGuards(s *settings.Settings, log *slog.Logger, r prometheus.Registerer) (*balance.Guards, error) {
	guards := balance.NewGuards(log, s.Config.GuardedModules...)
	if err := r.Register(guards); err != nil {
		return nil, fmt.Errorf("register metrics of the canary guards: %w", err)
	}
	return guards, nil
}

// newNetwork creates the node's gossip, and its server and client for calls between nodes. It opens no port.
func newNetwork(
	s *settings.Settings, self modules.Node, creds credentials.Credentials, restored *homecheck.RestoredStores, guards *balance.Guards,
	log *slog.Logger, r prometheus.Registerer,
) (*clusterNetwork, error) {
	net := &clusterNetwork{self: self}
	metrics, err := cluster.NewMetrics(r)
	if err != nil {
		return nil, fmt.Errorf("register metrics of the cluster: %w", err)
	}
	if net.peerAuth, err = creds.NewPeerAuth(s.Config.InsecureNetwork, s.NetworkFaults); err != nil {
		return nil, err
	}
	net.mesh, err = mesh.New(mesh.Params{
		Name: self.Name, Boot: self.Boot, Release: self.Version, Contracts: admin.AllContracts(s.Program), Trust: net.peerAuth, Log: log, Metrics: r,
		Cluster:   func() string { return net.cluster.View().Cluster },
		Instancer: func(module string) sd.Instancer { return net.cluster.Instancer(module) }, Version: net.moduleVersion, Guards: guards,
	})
	if err != nil {
		return nil, err
	}
	net.remote = net.mesh.Remote()
	p := cluster.Params{
		Trust: net.peerAuth,
		Node:  self.Name, Boot: self.Boot, Version: self.Version, Advertise: s.AdvertisedGossipAddr(), StartAlone: s.Config.StartAlone, Nearby: ports.FallbackLocalPeerAddrs(s),
		Seeds: s.Config.Join, Known: append(s.Program.ModuleNames(), admin.NodeContract.Module), Folder: self.Dir, Others: datadir.OtherNodeDirs(self), ID: creds.ClusterIDStore(s), Probe: net.mesh.Probe, Log: log, Metrics: metrics,
		// List the node's built-in admin service before the real modules. Gossip splits a long list of modules into pages, and older
		// releases read only the first page.
		Modules: []cluster.Module{{Name: admin.NodeContract.Module, Major: admin.NodeContract.Major}},
	}
	if len(p.Seeds) == 0 { // with seeds, the node may be joining a different cluster than the backup's
		p.Nearby = append(p.Nearby, restored.PeerAddrsFromBackups()...)
	}
	for _, m := range s.Placement().All {
		if s.RunsModule(m.Name) {
			p.Modules = append(p.Modules, describeModuleForGossip(m, self))
		}
	}
	if net.cluster, err = cluster.New(p); err != nil {
		return nil, fmt.Errorf("invalid cluster settings: %w", err)
	}
	if slices.ContainsFunc(s.Program.Modules, func(m kernel.Module) bool { return m.HTTP != nil }) {
		net.gatewayConns, err = ports.GatewayConnLimit()
	}
	return net, err
}

// describeModuleForGossip returns the description of a local module that gossip sends to other nodes.
func describeModuleForGossip(m kernel.Module, n modules.Node) cluster.Module {
	out := cluster.Module{Name: m.Name, Major: m.Contract.Major, Shared: n.Server != nil && n.Server(m.Name) != nil}
	if m.HTTP != nil {
		out.Version = m.HTTP.Version
	}
	return out
}

// moduleVersion returns the version of a module on another node, or "" if that node has left. A module made from an http.Handler may
// declare its own version. All other modules have the version of their node.
func (n *clusterNetwork) moduleVersion(module string, in balance.Instance) string {
	v := n.cluster.View()
	for _, node := range slices.Concat(v.Nodes, v.Stale) {
		if node.Name == in.Node() && node.Boot == in.Boot() {
			m, _ := node.Module(module)
			return cmp.Or(m.Version, node.Version)
		}
	}
	return ""
}

// closeUntrustedConns closes the connections of nodes whose certificates are no longer trusted.
func (n *clusterNetwork) closeUntrustedConns(ctx context.Context) {
	n.peerAuth.Recheck(func() { n.probeAllPeers(ctx) })
	n.mesh.CloseUntrusted()
}

// probeAllTimeout limits how long the node tries to reconnect to its peers to recheck their certificates. The recheck follows the
// removal of a cluster secret.
const probeAllTimeout = 5 * time.Second

// probeAllPeers opens a new connection to each peer, so that the peer presents its current certificates. It retries a failed
// connection every second, for up to probeAllTimeout.
func (n *clusterNetwork) probeAllPeers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, probeAllTimeout)
	defer cancel()
	var probes sync.WaitGroup
	for _, m := range n.cluster.View().Nodes {
		if m.Name == n.self.Name {
			continue
		}
		probes.Go(func() {
			for !n.mesh.Probe(ctx, m.Addr, m.Name, m.Boot) {
				if wake.Sleep(ctx, time.Second) != nil {
					return
				}
			}
		})
	}
	probes.Wait()
}
