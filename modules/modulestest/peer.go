package modulestest

import (
	"net"
	"slices"
	"testing"
	"time"

	"github.com/go-kit/kit/sd"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/transport/balance"
	"holon/transport/contract"
	"holon/transport/mesh"
	"holon/transport/rpc"
	"holon/transport/trust"
)

// peer connects one unit to the others: real sockets, and addresses that are known beforehand instead of gossip.
type peer struct {
	name string
	ln   net.Listener
	// where has the instance of each module, for all parts.
	where map[string][]string
	// door has each part prove that it is its module.
	door *trust.PeerAuth
	mesh *mesh.Node
	unit *unit
}

// patience is how long a call waits for a module. It is short, because tests ask for some that nobody serves.
const patience = 500 * time.Millisecond

const (
	// boot is that of every part.
	boot = "boot"
	// gatewayConns is how many connections of the gateway a part takes.
	gatewayConns = 4096
)

// newPeers makes a peer for each module, and a last one without any, from which tests call.
func newPeers(t *testing.T, c *config, placed []modules.Module) (peers []*peer) {
	t.Helper()
	where := make(map[string][]string)
	authority, err := trust.NewAuthority("test")
	require.NoError(t, err)
	add := func(who trust.Subject) *peer {
		w := &peer{name: who.Node, where: where}
		w.ln, err = new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
		require.NoError(t, err)
		w.door, err = trust.NewPeerAuth(trust.Issued(authority, who), false)
		require.NoError(t, err)
		peers = append(peers, w)
		return w
	}
	names := modules.Names(placed)
	for _, name := range names {
		w := add(trust.Subject{Node: name, Modules: []string{name}})
		where[name] = []string{balance.Instance{ID: name + "~" + boot, Addr: w.ln.Addr().String()}.String()}
	}
	add(trust.Subject{Node: "outside", Modules: callers(placed), Operator: true})
	for i, w := range peers {
		var own []string
		if i < len(names) {
			own = []string{names[i]}
		}
		w.unit = newUnit(t, c, placed, own, false, w.option(c, slices.Concat(placed, c.elsewhere)))
		require.NoError(t, w.mesh.Attach(w.unit.dispatcher, w.unit.adapter, gatewayConns))
	}
	return peers
}

// callers are all in whose name a test may call.
func callers(placed []modules.Module) []string {
	names := []string{string(contract.Gateway)}
	for _, m := range placed {
		names = append(names, m.Name)
		for _, g := range slices.Concat(m.Grants, m.Allows) {
			names = append(names, g.To...)
		}
		for _, method := range m.Contract.Infos() {
			for _, c := range method.Callers {
				names = append(names, string(c))
			}
		}
	}
	return names
}

// option gives the graph its way to other parts. A part by itself has none.
func (w *peer) option(c *config, all []modules.Module) fx.Option {
	p := mesh.Params{
		Name: w.name, Boot: boot, Contracts: modules.Contracts(all), Trust: w.door, Wait: patience, Log: c.log,
		Cluster:   func() string { return "test" },
		Instancer: func(module string) sd.Instancer { return sd.FixedInstancer(w.where[module]) },
		Version: func(module string, _ balance.Instance) string {
			return all[slices.IndexFunc(all, func(m modules.Module) bool { return m.Name == module })].HTTP.Version
		},
	}
	return fx.Options(fx.Supply(w.door), fx.Provide((*mesh.Node).Remote, func(r prometheus.Registerer) (_ *mesh.Node, err error) {
		p.Metrics = r
		w.mesh, err = mesh.New(p)
		return w.mesh, err
	}))
}

func (w *peer) listen() {
	w.mesh.Listen(w.ln, func(error) {})
	w.mesh.Remote().Start()
}

// connect opens the connections to these modules in advance. On a busy machine a TLS handshake can outlast the patience of a call.
func (w *peer) connect(t *testing.T, callees []string) {
	t.Helper()
	for _, module := range callees {
		if module == w.name || w.where[module] == nil {
			continue
		}
		require.Eventually(t, func() bool {
			_ = w.unit.dispatcher.SendRaw(t.Context(), "", module+".", nil, nil) // it dials, and then finds that there is no such method
			return slices.ContainsFunc(w.mesh.Remote().States(module), func(s rpc.State) bool { return s.Connected })
		}, settledWithin, time.Millisecond, "%s cannot connect to module %s", w.name, module)
	}
}

func (w *peer) hangUp() error {
	w.mesh.Remote().Stop()
	return w.mesh.Close()
}
