package mesh

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/peers/wire"
)

func TestPeerOfHolon05OrEarlierIsRejected(t *testing.T) {
	t.Parallel()
	n := &Node{params: Params{Cluster: func() string { return "" }}}
	check := func(digest string) error {
		return n.checkPeer(wire.Hello{Node: "early", Modules: []wire.Module{{Name: "user"}, {Name: "node", Digest: digest}}})
	}
	require.ErrorContains(t, check(""), "node early runs holon 0.5 or earlier")
	require.ErrorContains(t, check("a5848b1f84b596aa"), "node early runs holon 0.5 or earlier")
	require.NoError(t, check("4d933df19a170962"), "the digest of 0.6")
}
