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
	// door proves who is at the other end of connections between nodes.
	door *trust.PeerAuth

	node modules.Node
	// gatewayConns is how many connections of gateways it takes: 0 unless a module of the program is a handler, which may move here.
	gatewayConns int
}

// networked gives the graph a way to other nodes.
func networked() fx.Option {
	return fx.Provide(newNetwork, newGuards,
		func(w *network) *rpc.Remote { return w.remote }, func(w *network) *cluster.Cluster { return w.cluster },
		func(w *network) *trust.PeerAuth { return w.door }, func(w *network) *mesh.Node { return w.mesh })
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
	s *settings.Settings, n modules.Node, own credentials.Credentials, restored *homecheck.Restored, guards *balance.Guards,
	log *slog.Logger, r prometheus.Registerer,
) (*network, error) {
	w := &network{node: n}
	metrics, err := cluster.NewMetrics(r)
	if err != nil {
		return nil, fmt.Errorf("register metrics of the cluster: %w", err)
	}
	if w.door, err = own.NewPeerAuth(s.Config.InsecureNetwork, s.Links); err != nil {
		return nil, err
	}
	w.mesh, err = mesh.New(mesh.Params{
		Name: n.Name, Boot: n.Boot, Release: n.Version, Contracts: admin.AllContracts(s.Program), Trust: w.door, Log: log, Metrics: r,
		Cluster:   func() string { return w.cluster.View().Cluster },
		Instancer: func(module string) sd.Instancer { return w.cluster.Instancer(module) }, Version: w.version, Guards: guards,
	})
	if err != nil {
		return nil, err
	}
	w.remote = w.mesh.Remote()
	p := cluster.Params{
		Trust: w.door,
		Node:  n.Name, Boot: n.Boot, Version: n.Version, Advertise: s.AdvertisedGossip(), StartAlone: s.Config.StartAlone, Nearby: ports.Nearby(s),
		Seeds: s.Config.Join, Known: append(s.Program.ModuleNames(), admin.NodeContract.Module), Folder: n.Dir, Others: datadir.OtherNodeDirs(n), ID: own.ClusterIDStore(s), Probe: w.mesh.Probe, Log: log, Metrics: metrics,
		// First, for the first ones are those that releases see which know of no pages.
		Modules: []cluster.Module{{Name: admin.NodeContract.Module, Major: admin.NodeContract.Major}},
	}
	if len(p.Seeds) == 0 { // seeds may lead to another cluster than the backup's
		p.Nearby = append(p.Nearby, restored.Peers()...)
	}
	for _, m := range s.Placement().All {
		if s.Runs(m.Name) {
			p.Modules = append(p.Modules, placedModule(m, n))
		}
	}
	if w.cluster, err = cluster.New(p); err != nil {
		return nil, fmt.Errorf("take part in the cluster: %w", err)
	}
	if slices.ContainsFunc(s.Program.Modules, func(m modules.Module) bool { return m.HTTP != nil }) {
		w.gatewayConns, err = ports.RoomForGateways()
	}
	return w, err
}

// placedModule is what others are told of a module of this node.
func placedModule(m modules.Module, n modules.Node) cluster.Module {
	out := cluster.Module{Name: m.Name, Major: m.Contract.Major, Shared: n.Server != nil && n.Server(m.Name) != nil}
	if m.HTTP != nil {
		out.Version = m.HTTP.Version
	}
	return out
}

// version is that of a module on another node: a handler's own, else the node's release. It is "" where the node has gone.
func (w *network) version(module string, in balance.Instance) string {
	v := w.cluster.View()
	for _, n := range slices.Concat(v.Nodes, v.Stale) {
		if n.Name == in.Node() && n.Boot == in.Boot() {
			m, _ := n.Module(module)
			return cmp.Or(m.Version, n.Version)
		}
	}
	return ""
}

// review ends the connections of nodes that are not trusted any more.
func (w *network) review(ctx context.Context) {
	w.door.Recheck(func() { w.greetAll(ctx) })
	w.mesh.CloseUntrusted()
}

// greetFor is how long members have to show their certificates again after a secret was dropped.
const greetFor = 5 * time.Second

// greetAll connects to each member once, so that it shows the certificates that it has now. One that is busy is tried again.
func (w *network) greetAll(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, greetFor)
	defer cancel()
	var all sync.WaitGroup
	for _, m := range w.cluster.View().Nodes {
		if m.Name == w.node.Name {
			continue
		}
		all.Go(func() {
			for !w.mesh.Probe(ctx, m.Addr, m.Name, m.Boot) {
				if wake.Sleep(ctx, time.Second) != nil {
					return
				}
			}
		})
	}
	all.Wait()
}
