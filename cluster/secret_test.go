package cluster_test

import (
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cluster"
	"holon/cluster/runtime/clustertest"
	"holon/transport/runtime/peers/trust"
)

// newSecretAuth returns the authentication of a node with cluster secrets, and a function that replaces those secrets.
func newSecretAuth(t *testing.T, node, list string) (*trust.PeerAuth, func(string)) {
	t.Helper()
	var now atomic.Value
	now.Store(list)
	source, err := trust.FromSecrets(func() (string, error) { return now.Load().(string), nil }, trust.Subject{Node: node}, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	d, err := trust.NewPeerAuth(source, false)
	require.NoError(t, err)
	return d, func(list string) { now.Store(list) }
}

// TestRetiredKeyIsForMembers checks that packets from a node which has only the dropped secret are refused. That node receives
// nothing, and would report all others as dead.
func TestRetiredKeyIsForMembers(t *testing.T) {
	t.Parallel()
	old, next := trust.NewSecret(), trust.NewSecret()
	auth, set := newSecretAuth(t, "n", old+","+next)
	n := startReal(t, func(p *cluster.Params) { p.Node, p.Trust = "n", auth })
	set(next)
	behind, _ := newSecretAuth(t, "behind", old)
	packet, _ := behind.Seal([]byte("rumour"), behind.Key())
	c, err := net.Dial("udp", n.Cluster.Addr())
	require.NoError(t, err)
	defer c.Close()
	_, err = c.Write(packet)
	require.NoError(t, err)
	clustertest.Await(t, time.Minute, "a refusal", func() bool { return n.Metrics().Refused("unproved") == 1 })
}

// TestHomeUnderASecretHasNoProof checks that homes are unsigned under a cluster secret. No peer would verify the proof, and it is
// large, because its certificate names all modules of the program.
func TestHomeUnderASecretHasNoProof(t *testing.T) {
	t.Parallel()
	auth, _ := newSecretAuth(t, "n", trust.NewSecret())
	n := startReal(t, func(p *cluster.Params) { p.Node, p.Trust = "n", auth })
	_, err := n.ClaimHome(t.Context(), orderClaim("s1"))
	require.NoError(t, err)
	require.Empty(t, n.Cluster.Homes()[0].Proof)
}
