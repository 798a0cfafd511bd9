package modulestest

import (
	stdnet "net"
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

// net is a part's way to the others: real sockets, and addresses that are known beforehand instead of gossip.
type net struct {
	name string
	ln   stdnet.Listener
	// where has the instance of each module, for all parts.
	where map[string][]string
	// door has each part prove that it is its module.
	door *trust.PeerAuth
	mesh *mesh.Node
}

// patience is how long a call waits for a module. It is short, because tests ask for some that nobody serves.
const patience = 500 * time.Millisecond

const (
	// boot is that of every part.
	boot = "boot"
	// gatewayConns is how many connections of the gateway a part takes.
	gatewayConns = 4096
)

// apart makes a part for each module, and one without any, from which tests call.
func (n *Node) apart(c *config) {
	n.t.Helper()
	where := make(map[string][]string)
	authority, err := trust.NewAuthority("test")
	require.NoError(n.t, err)
	var nets []*net
	for i := range len(n.placed) + 1 {
		var lc stdnet.ListenConfig
		ln, err := lc.Listen(n.t.Context(), "tcp", "127.0.0.1:0")
		require.NoError(n.t, err)
		who := trust.Subject{Node: "outside", Modules: callers(n.placed), Operator: true}
		if i < len(n.placed) {
			who = trust.Subject{Node: n.placed[i].Name, Modules: []string{n.placed[i].Name}}
			where[who.Node] = []string{balance.Instance{ID: who.Node + "~" + boot, Addr: ln.Addr().String()}.String()}
		}
		w := &net{name: who.Node, ln: ln, where: where}
		w.door, err = trust.NewPeerAuth(trust.Issued(authority, who), false)
		require.NoError(n.t, err)
		nets = append(nets, w)
	}
	for i, w := range nets {
		var placed []string
		if i < len(n.placed) {
			placed = []string{n.placed[i].Name}
		}
		n.units = append(n.units, newUnit(n.t, c, n.placed, placed, false, w))
	}
	n.caller = n.units[len(n.placed)].dispatcher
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
func (w *net) option(c *config, all []modules.Module) fx.Option {
	if w == nil {
		return fx.Options()
	}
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

// attach has the part answer the others.
func (w *net) attach(t *testing.T, u *unit) {
	t.Helper()
	if w != nil {
		require.NoError(t, w.mesh.Attach(u.dispatcher, u.adapter, gatewayConns))
	}
}

func (w *net) listen() error {
	if w == nil {
		return nil
	}
	w.mesh.Listen(w.ln, func(error) {})
	w.mesh.Remote().Start()
	return nil
}

// connect opens the connections to these modules in advance. On a busy machine a TLS handshake can outlast the patience of a call.
func (w *net) connect(t *testing.T, d *rpc.Dispatcher, callees []string) {
	t.Helper()
	for _, module := range callees {
		if w == nil || module == w.name || w.where[module] == nil {
			continue
		}
		require.Eventually(t, func() bool {
			_ = d.SendRaw(t.Context(), "", module+".", nil, nil) // it dials, and then finds that there is no such method
			return slices.ContainsFunc(w.mesh.Remote().States(module), func(s rpc.State) bool { return s.Connected })
		}, settledWithin, time.Millisecond, "%s cannot connect to module %s", w.name, module)
	}
}

func (w *net) hangUp() error {
	if w == nil {
		return nil
	}
	w.mesh.Remote().Stop()
	return w.mesh.Close()
}
