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
	"holon/transport/balance"
	"holon/transport/mesh"
	"holon/transport/rpc"
	"holon/transport/trust"
	"holon/transport/wake"
)

// network is a node's part in the cluster: who is there, the calls it makes to others and those it answers.
type network struct {
	cluster *cluster.Cluster
	mesh    *mesh.Node
	remote  *rpc.Remote
	// peerAuth proves who is at the other end of connections between nodes.
	peerAuth *trust.PeerAuth

	self modules.Node
	// gatewayConns is how many connections of gateways it takes: 0 unless a module of the program is a handler, which may move here.
	gatewayConns int
}

// provideNetwork gives the graph a way to other nodes.
func provideNetwork() fx.Option {
	return fx.Provide(newNetwork, newGuards,
		func(w *network) *rpc.Remote { return w.remote }, func(w *network) *cluster.Cluster { return w.cluster },
		func(w *network) *trust.PeerAuth { return w.peerAuth }, func(w *network) *mesh.Node { return w.mesh })
}

// newGuards returns the canary guards of the node, for its calls and for its gateway.
func newGuards(s *settings.Settings, log *slog.Logger, r prometheus.Registerer) (*balance.Guards, error) {
	guards := balance.NewGuards(log, s.Config.GuardedModules...)
	if err := r.Register(guards); err != nil {
		return nil, fmt.Errorf("register metrics of the canary guards: %w", err)
	}
	return guards, nil
}

// newNetwork makes it without opening anything.
func newNetwork(
	s *settings.Settings, self modules.Node, creds credentials.Credentials, restored *homecheck.Restored, guards *balance.Guards,
	log *slog.Logger, r prometheus.Registerer,
) (*network, error) {
	net := &network{self: self}
	metrics, err := cluster.NewMetrics(r)
	if err != nil {
		return nil, fmt.Errorf("register metrics of the cluster: %w", err)
	}
	if net.peerAuth, err = creds.NewPeerAuth(s.Config.InsecureNetwork, s.Links); err != nil {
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
		Node:  self.Name, Boot: self.Boot, Version: self.Version, Advertise: s.AdvertisedGossip(), StartAlone: s.Config.StartAlone, Nearby: ports.NearbySeeds(s),
		Seeds: s.Config.Join, Known: append(s.Program.ModuleNames(), admin.NodeContract.Module), Folder: self.Dir, Others: datadir.OtherNodeDirs(self), ID: creds.ClusterIDStore(s), Probe: net.mesh.Probe, Log: log, Metrics: metrics,
		// First, for the first ones are those that releases see which know of no pages.
		Modules: []cluster.Module{{Name: admin.NodeContract.Module, Major: admin.NodeContract.Major}},
	}
	if len(p.Seeds) == 0 { // seeds may lead to another cluster than the backup's
		p.Nearby = append(p.Nearby, restored.Peers()...)
	}
	for _, m := range s.Placement().All {
		if s.Runs(m.Name) {
			p.Modules = append(p.Modules, clusterModule(m, self))
		}
	}
	if net.cluster, err = cluster.New(p); err != nil {
		return nil, fmt.Errorf("invalid cluster settings: %w", err)
	}
	if slices.ContainsFunc(s.Program.Modules, func(m modules.Module) bool { return m.HTTP != nil }) {
		net.gatewayConns, err = ports.GatewayConnLimit()
	}
	return net, err
}

// clusterModule is what others are told of a module of this node.
func clusterModule(m modules.Module, n modules.Node) cluster.Module {
	out := cluster.Module{Name: m.Name, Major: m.Contract.Major, Shared: n.Server != nil && n.Server(m.Name) != nil}
	if m.HTTP != nil {
		out.Version = m.HTTP.Version
	}
	return out
}

// moduleVersion is that of a module on another node: a handler's own, else the node's release. It is "" where the node has gone.
func (n *network) moduleVersion(module string, in balance.Instance) string {
	v := n.cluster.View()
	for _, node := range slices.Concat(v.Nodes, v.Stale) {
		if node.Name == in.Node() && node.Boot == in.Boot() {
			m, _ := node.Module(module)
			return cmp.Or(m.Version, node.Version)
		}
	}
	return ""
}

// closeUntrusted ends the connections of nodes that are not trusted any more.
func (n *network) closeUntrusted(ctx context.Context) {
	n.peerAuth.Recheck(func() { n.probeAllPeers(ctx) })
	n.mesh.CloseUntrusted()
}

// probeAllTimeout is how long members have to show their certificates again after a secret was dropped.
const probeAllTimeout = 5 * time.Second

// probeAllPeers connects to each member once, so that it shows the certificates that it has now. One that is busy is tried again.
func (n *network) probeAllPeers(ctx context.Context) {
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
