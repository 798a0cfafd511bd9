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

	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/transport/contract"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/peers/mesh"
	"holon/transport/runtime/peers/trust"
)

// networkedNode connects one test node to the others, in tests where each module has its own node. The nodes use real sockets and TLS,
// but fixed addresses instead of gossip.
type networkedNode struct {
	name     string
	listener net.Listener
	// instances maps each module to its only instance. All nodes share this map.
	instances map[string][]string
	// auth holds the certificate that names this node's module, and verifies the certificates of other nodes.
	auth *trust.PeerAuth
	mesh *mesh.Node
	unit *holonNode
}

// instanceWaitTimeout is how long a call waits for an unavailable module. It is short, because tests call such modules on purpose.
const instanceWaitTimeout = 500 * time.Millisecond

const (
	// bootID identifies one start of a node's process. Test nodes all use the same value.
	bootID = "boot"
	// maxGatewayConns limits the connections from the gateway that a test node accepts.
	maxGatewayConns = 4096
)

// addNetworkedNodes creates one node for each module, with network connections to the others. It adds an extra node without modules,
// from which the test makes its calls. Each node is recorded as soon as it exists, so that Stop closes it even if creating a later
// node fails.
func (n *Node) addNetworkedNodes(c *config) {
	t, modulesToRun := n.t, n.placed
	t.Helper()
	var peers []*networkedNode
	instances := make(map[string][]string)
	secret := trust.NewSecret()
	add := func(subject trust.Subject) *networkedNode {
		listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
		require.NoError(t, err)
		p := &networkedNode{name: subject.Node, listener: listener, instances: instances}
		// Nodes with a secret do not trust each other for sharing a machine.
		credentials, err := trust.FromSecrets(func() (string, error) { return secret, nil }, subject, c.log)
		require.NoError(t, err)
		p.auth, err = trust.NewPeerAuth(credentials, false)
		require.NoError(t, err)
		peers = append(peers, p)
		return p
	}
	names := kernel.Names(modulesToRun)
	for _, name := range names {
		p := add(trust.Subject{Node: name, Modules: []string{name}})
		instances[name] = []string{balance.Instance{ID: name + "~" + bootID, Addr: p.listener.Addr().String()}.String()}
	}
	add(trust.Subject{Node: "outside", Modules: callerNames(modulesToRun), Operator: true})
	for i, p := range peers {
		var unitModules []string
		if i < len(names) {
			unitModules = []string{names[i]}
		}
		p.unit = newHolonNode(t, c, modulesToRun, unitModules, false, p.peerConnectionsOption(c, slices.Concat(modulesToRun, c.elsewhere)))
		require.NoError(t, p.mesh.Attach(p.unit.dispatcher, p.unit.adapter, maxGatewayConns))
		n.peers, n.holonNodes = append(n.peers, p), append(n.holonNodes, p.unit)
	}
}

// callerNames returns the names under which a test may call the modules. They are the gateway, the modules themselves, and any other
// caller that the modules permit.
func callerNames(modulesToRun []kernel.Module) []string {
	names := []string{string(contract.Gateway)}
	for _, m := range modulesToRun {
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

// peerConnectionsOption returns the fx option that gives this node its connections to the other nodes. It sets p.mesh when fx
// constructs the node.
func (p *networkedNode) peerConnectionsOption(c *config, all []kernel.Module) fx.Option {
	params := mesh.Params{
		Name: p.name, Boot: bootID, Contracts: kernel.Contracts(all), Trust: p.auth, Wait: instanceWaitTimeout, Log: c.log,
		Cluster:   func() string { return "test" },
		Instancer: func(module string) sd.Instancer { return sd.FixedInstancer(p.instances[module]) },
		Version: func(module string, _ balance.Instance) string {
			return all[slices.IndexFunc(all, func(m kernel.Module) bool { return m.Name == module })].HTTP.Version
		},
	}
	return wiring.Group(wiring.ExportValues(p.auth), wiring.Export((*mesh.Node).Remote, func(r prometheus.Registerer) (_ *mesh.Node, err error) {
		params.Metrics = r
		p.mesh, err = mesh.New(params)
		return p.mesh, err
	}))
}

func (p *networkedNode) listen() {
	p.mesh.Listen(p.listener, func(error) {})
	p.mesh.Remote().Start()
}

// connect opens the connections to the given modules before the test starts, because on a busy machine a TLS handshake can take longer
// than instanceWaitTimeout.
func (p *networkedNode) connect(t *testing.T, callees []string) {
	t.Helper()
	for _, module := range callees {
		if module == p.name || p.instances[module] == nil {
			continue
		}
		require.Eventually(t, func() bool {
			_ = p.unit.dispatcher.SendRaw(t.Context(), "", "", module+".", nil, nil) // the method does not exist; the call only triggers a dial
			return slices.ContainsFunc(p.mesh.Remote().States(module), func(s dispatch.State) bool { return s.Connected })
		}, waitTimeout, time.Millisecond, "test node %s cannot connect to module %s", p.name, module)
	}
}

func (p *networkedNode) close() error {
	p.mesh.Remote().Stop()
	return p.mesh.Close()
}
