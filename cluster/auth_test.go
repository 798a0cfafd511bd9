package cluster_test

import (
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/cluster"
	"holon/cluster/internal/gossipnet"
	"holon/cluster/runtime/clustertest"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/testkit/testenv"
)

// newPeerAuth returns the authentication of a node whose certificate is signed by the authority a.
func newPeerAuth(t *testing.T, a *trust.Authority, node string) *trust.PeerAuth {
	t.Helper()
	d, err := trust.NewPeerAuth(trust.Issued(a, trust.Subject{Node: node}), false)
	require.NoError(t, err)
	return d
}

// TestProbeOfThePortIsNoRefusal checks that a connection which sends nothing, like a platform's port check, is not counted as a
// refusal.
func TestProbeOfThePortIsNoRefusal(t *testing.T) {
	t.Parallel()
	registry := prometheus.NewRegistry()
	metrics, err := cluster.NewMetrics(registry)
	require.NoError(t, err)
	node := startReal(t, func(p *cluster.Params) {
		p.Node, p.Trust, p.Metrics = "a", newPeerAuth(t, newAuthority(t), "a"), metrics
	})
	for _, says := range []string{"", "", "\x16 is no handshake"} {
		c, err := net.Dial("tcp", node.Cluster.Addr())
		require.NoError(t, err)
		_, err = io.WriteString(c, says)
		require.NoError(t, errors.Join(err, c.(*net.TCPConn).CloseWrite()))
		_, _ = io.Copy(io.Discard, c) // read until the node closes the connection
		require.NoError(t, c.Close())
	}
	refused := func() (n float64) {
		families, err := registry.Gather()
		require.NoError(t, err)
		for _, f := range families {
			for _, m := range f.GetMetric() {
				if f.GetName() == "holon_cluster_refused_total" {
					n += m.GetCounter().GetValue()
				}
			}
		}
		return n
	}
	clustertest.Await(t, time.Minute, "a refusal", func() bool { return refused() > 0 })
	require.Equal(t, 1, int(refused()))
}

// TestMixedTrust forms one cluster on one machine, in any start order, from nodes of two data dirs and of a release without
// certificates. The nodes must still detect a crash, which requires packets to arrive in every direction.
func TestMixedTrust(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	here, there := newAuthority(t), newAuthority(t)
	doors := map[string]*trust.PeerAuth{
		"a": newPeerAuth(t, here, "a"), "b": newPeerAuth(t, here, "b"), "other": newPeerAuth(t, there, "other"), "old": nil,
	}
	for _, first := range []string{"a", "old"} {
		t.Run(first+" is first", func(t *testing.T) {
			t.Parallel()
			seed := startReal(t, func(p *cluster.Params) { p.Node, p.Trust = first, doors[first] })
			nodes := []*clustertest.Node{seed}
			for name, auth := range doors {
				if name != first {
					nodes = append(nodes, startReal(t, func(p *cluster.Params) { p.Node, p.Trust, p.Seeds = name, auth, []string{seed.Cluster.Addr()} }))
				}
			}
			all := func(n int, of []*clustertest.Node) func() bool {
				return func() bool {
					for _, node := range of {
						if !hasNodes(n)(node.View()) {
							return false
						}
					}
					return true
				}
			}
			clustertest.Await(t, time.Minute, "all four", all(4, nodes))
			nodes[3].Crash()
			clustertest.Await(t, time.Minute, "the three that are left", all(3, nodes[:3]))
			nodes[2].MustLeave() // while the other nodes are still sending to it
			clustertest.Await(t, time.Minute, "the two that are left", all(2, nodes[:2]))
		})
	}
}

func newAuthority(t *testing.T) *trust.Authority {
	t.Helper()
	a, err := trust.NewAuthority("shop")
	require.NoError(t, err)
	return a
}

// TestHomesOfOthers checks that a node which other machines can reach accepts a home only if a node that may run the module has signed
// it, whichever node forwards it. One forged home would stop the real one.
func TestHomesOfOthers(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	auth := func(node string, modules ...string) *trust.PeerAuth {
		d, err := trust.NewPeerAuth(trust.Issued(a, trust.Subject{Node: node, Modules: modules}), false)
		require.NoError(t, err)
		return d
	}
	n := startReal(t, func(p *cluster.Params) { p.Node, p.Trust, p.Addr = "n", auth("n", "order"), "10.0.0.5:7947" }) // not a loopback address
	home, err := n.ClaimHome(t.Context(), orderClaim("s1"))
	require.NoError(t, err)
	require.NotEmpty(t, home.Module)

	forged := home
	forged.StoreID, forged.Epoch, forged.Node, forged.Boot, forged.Proof = "s0", home.Epoch+1, "evil", clustertest.Boot(), ""
	n.Receive(cluster.NewHomeMessage(n.View().Cluster, "evil~"+forged.Boot, forged))
	n.Receive(cluster.NewHomeMessage(n.View().Cluster, "evil~"+forged.Boot, cluster.SignHome(auth("evil", "user"), forged)))
	n.Receive(cluster.NewHomeMessage(n.View().Cluster, "evil~"+forged.Boot, cluster.SignHome(auth("other", "order"), forged)))
	require.Equal(t, "s1", n.Homes()[0].StoreID)

	remembered := forged
	remembered.Module = "user"
	n.Receive(cluster.NewHomeMessage(n.View().Cluster, "old~"+forged.Boot, remembered))
	require.Len(t, n.Homes(), 2, "others may remember what nobody signed, where nothing else is known")
	remembered.StoreID, remembered.Epoch = "s2", remembered.Epoch+1
	n.Receive(cluster.NewHomeMessage(n.View().Cluster, "old~"+forged.Boot, remembered))
	require.Equal(t, "s0", n.Homes()[1].StoreID)

	n.Receive(cluster.NewHomeMessage(n.View().Cluster, "m~"+forged.Boot, cluster.SignHome(auth("evil", "order"), forged)))
	require.Equal(t, "s0", n.Homes()[0].StoreID, "who may have the module may replace its data")
}

// TestIdleUnauthenticatedConnections checks that idle connections are limited in number, and do not keep a node from joining.
func TestIdleUnauthenticatedConnections(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	n := startReal(t, func(p *cluster.Params) { p.Node, p.Trust = "n", newPeerAuth(t, a, "n") })
	strangers := func(number int) {
		for range number {
			c, err := net.Dial("tcp", n.Cluster.Addr())
			require.NoError(t, err)
			t.Cleanup(func() { _ = c.Close() })
		}
	}
	strangers(gossipnet.MaxHandshakes)
	m := startReal(t, func(p *cluster.Params) {
		p.Node, p.Trust, p.Seeds = "m", newPeerAuth(t, a, "m"), []string{n.Cluster.Addr()}
	})
	clustertest.Await(t, time.Minute, "each other", func() bool {
		strangers(8)
		return hasNodes(2)(n.View()) && hasNodes(2)(m.View())
	})
	clustertest.Await(t, time.Minute, "a refusal", func() bool {
		strangers(8) // on a busy machine, the first handshakes have timed out by now
		return n.Metrics().Refused("crowded") > 0
	})
}
