package mesh_test

import (
	"log/slog"
	"net"
	"testing"

	"github.com/go-kit/kit/sd"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/http/adapter"
	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/peers/mesh"
	"holon/transport/runtime/peers/trust"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// params returns the Params of a node whose boot id is "boot".
func params(name, cluster string) mesh.Params {
	return mesh.Params{
		Name: name, Boot: "boot", Cluster: func() string { return cluster }, Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry(),
	}
}

func TestProbeFindsOnlyThatProcessOfTheSameCluster(t *testing.T) {
	t.Parallel()
	authority, err := trust.NewAuthority("test")
	require.NoError(t, err)
	start := func(name, cluster string) (*mesh.Node, string) {
		p := params(name, cluster)
		p.Trust, err = trust.NewPeerAuth(trust.Issued(authority, trust.Subject{Node: name}), false)
		require.NoError(t, err)
		n, err := mesh.New(p)
		require.NoError(t, err)
		d, err := dispatch.New(dispatch.Params{Log: p.Log, Metrics: p.Metrics, Remote: n.Remote()})
		require.NoError(t, err)
		require.NoError(t, n.Attach(d, adapter.New(adapter.Params{Log: p.Log}), 1))
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		n.Listen(ln, func(error) {})
		t.Cleanup(func() { require.NoError(t, n.Close()) })
		return n, ln.Addr().String()
	}
	a, addr := start("a", "one")
	member, _ := start("member", "one")
	newcomer, _ := start("newcomer", "")
	stranger, _ := start("stranger", "two")

	require.True(t, member.Probe(t.Context(), addr, "a", "boot"))
	require.True(t, newcomer.Probe(t.Context(), addr, "a", "boot"))
	require.False(t, stranger.Probe(t.Context(), addr, "a", "boot"))
	require.False(t, member.Probe(t.Context(), addr, "a", "earlier"))
	require.NoError(t, a.Drain(t.Context()))
	require.False(t, member.Probe(t.Context(), addr, "a", "boot"))
}

func TestFollowReportsOtherNodesWithTheirVersions(t *testing.T) {
	t.Parallel()
	p := params("a", "one")
	p.Instancer = func(string) sd.Instancer { return sd.FixedInstancer{"a~boot@a:1;ready", "b~boot@b:1;draining"} }
	p.Version = func(module string, in balance.Instance) string { return module + " on " + in.Node() }
	n, err := mesh.New(p)
	require.NoError(t, err)
	told := make(chan []mesh.Instance, 1)
	stop := n.Follow("shop", func(found []mesh.Instance) { told <- found })
	defer stop()
	require.Equal(t, []mesh.Instance{{Instance: balance.Instance{ID: "b~boot", Addr: "b:1", Draining: true}, Version: "shop on b"}}, <-told)
}
