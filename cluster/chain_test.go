package cluster_test

import (
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cluster"
	"holon/cluster/runtime/clustertest"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/testkit/testenv"
)

// signer is a certificate of a company's PKI, with its key and its chain up to the root.
type signer struct {
	cert  *x509.Certificate
	key   crypto.Signer
	chain []byte
}

func (by *signer) sign(t *testing.T, c *x509.Certificate) *signer {
	t.Helper()
	key, err := trust.NewKey()
	require.NoError(t, err)
	c.NotBefore, c.NotAfter, c.BasicConstraintsValid = time.Now().Add(-time.Minute), time.Now().Add(time.Hour), true
	if by == nil {
		by = &signer{cert: c, key: key}
	}
	raw, err := x509.CreateCertificate(rand.Reader, c, by.cert, key.Public(), by.key)
	require.NoError(t, err)
	c, err = x509.ParseCertificate(raw)
	require.NoError(t, err)
	return &signer{c, key, append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: raw}), by.chain...)}
}

func (by *signer) authority(t *testing.T, name string) *signer {
	t.Helper()
	return by.sign(t, &x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true, KeyUsage: x509.KeyUsageCertSign})
}

// peerAuth returns the authentication of a node or group that may run the module order.
func (by *signer) peerAuth(t *testing.T, path, gossipKey string) *trust.PeerAuth {
	t.Helper()
	own := by.sign(t, &x509.Certificate{URIs: []*url.URL{{Scheme: "spiffe", Host: "shop", Path: path}}, DNSNames: []string{"order.module.holon"}})
	key, err := trust.EncodeKey(own.key)
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "bundle.pem")
	secret := pem.EncodeToMemory(&pem.Block{Type: "HOLON GOSSIP SECRET", Bytes: []byte(gossipKey)})
	require.NoError(t, os.WriteFile(file, append(append(own.chain, key...), secret...), 0o600))
	source, err := trust.File(file, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	d, err := trust.NewPeerAuth(source, false)
	require.NoError(t, err)
	return d
}

// TestHomeUnderAnotherIntermediate checks that a home is accepted if it was signed under the same root. It must arrive at once, even
// if its certificates are too large for a packet.
func TestHomeUnderAnotherIntermediate(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	root, key := (*signer)(nil).authority(t, "root"), strings.Repeat("k", 32)
	for size, name := range map[string]string{"small": "east", "large": strings.Repeat("east", 250)} {
		t.Run(size, func(t *testing.T) {
			t.Parallel()
			east := startReal(t, func(p *cluster.Params) {
				p.Node, p.Addr, p.Trust = "east", "10.0.0.5:7947", root.authority(t, name).peerAuth(t, "/node/east", key)
			})
			west := startReal(t, func(p *cluster.Params) {
				p.Node, p.Addr, p.Trust = "west", "10.0.0.6:7947", root.authority(t, "west").peerAuth(t, "/node/west", key)
				p.Seeds = []string{east.Cluster.Addr()}
			})
			clustertest.Await(t, time.Minute, "each other", func() bool { return hasNodes(2)(east.View()) && hasNodes(2)(west.View()) })
			_, err := east.ClaimHome(t.Context(), orderClaim("s1"))
			require.NoError(t, err)
			clustertest.Await(t, time.Minute, "the home", func() bool { return len(west.Homes()) == 1 })
			require.Zero(t, west.Metrics().Refused("unproved"))
			require.Zero(t, east.OversizedBroadcasts(), "it would wait for ever for a packet with room")
		})
	}
}

// TestHomeOfAGroup checks that a group's certificate can sign homes only for node names of that group.
func TestHomeOfAGroup(t *testing.T) {
	t.Parallel()
	root, key := (*signer)(nil).authority(t, "root"), strings.Repeat("k", 32)
	n := startReal(t, func(p *cluster.Params) {
		p.Node, p.Addr, p.Trust = "n", "10.0.0.5:7947", root.peerAuth(t, "/node/n", key)
	})
	boot := clustertest.Boot()
	hear := func(node string, by *trust.PeerAuth) []cluster.Home {
		home := cluster.Home{Module: "order", StoreID: "s1", Settled: time.UnixMicro(1), Node: node, Boot: boot, Mark: boot, Addr: "10.0.0.6:7947"}
		n.Receive(cluster.NewHomeMessage(n.View().Cluster, node+"~"+boot, cluster.SignHome(by, home)))
		return n.Homes()
	}
	group := root.peerAuth(t, "/group/order", key)
	require.Empty(t, hear("order-1", group))
	require.Empty(t, hear("order-eu+1", group))
	require.Empty(t, hear("order+1", (*signer)(nil).authority(t, "root").authority(t, "east").peerAuth(t, "/group/order", key)), "another root")
	require.Len(t, hear("order+1", group), 1)
}
