package acme_test

import (
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
)

const testHost = "shop.example.com"

// TestGatewaysShareAccountAndCertificate runs two gateways for one host name. The first orders the certificate, and the second serves
// the issuer's challenge. After the first is killed, the second replaces a revoked certificate, using the same account.
func TestGatewaysShareAccountAndCertificate(t *testing.T) {
	t.Parallel()
	proxy := startHostProxy(t)
	i := startIssuer(t, 90*24*60*60, proxy.port(), false)
	data, config := t.TempDir(), filepath.Join(t.TempDir(), "holon.yaml")
	require.NoError(t, os.WriteFile(config, fmt.Appendf(nil, `
ca_file: %s
gateway: {acme: {hosts: [%s], accept_terms: true, email: ops@example.com, directory: "%s"}}
`, i.caFile, testHost, i.directoryURL), 0o600))
	one := nodetest.HolonProgram(t).Start(t, data, "--config", config, "--name", "gw-1")
	two := nodetest.HolonProgram(t).Start(t, data, "--config", config, "--name", "gw-2", "--modules", "gateway", "--join", one.GossipAddr())
	two.AwaitReady() // until then it does not know the first gateway, which has the challenge
	proxy.target <- two.HTTPAddr()

	var first *x509.Certificate
	require.Eventually(t, func() bool {
		first = i.servedCertificate(one, testHost)
		return first != nil && first.Equal(i.servedCertificate(two, testHost))
	}, time.Minute, 100*time.Millisecond)
	require.Nil(t, i.servedCertificate(two, "other.example.com"))

	one.Kill()
	i.revoke(first)
	require.Eventually(t, func() bool {
		sendSIGHUP(two) // otherwise the gateway checks only every ten seconds
		next := i.servedCertificate(two, testHost)
		return next != nil && !next.Equal(first)
	}, 2*time.Minute, 250*time.Millisecond)
	require.Equal(t, 1, i.countResponses("sign-me-up 201"), "accounts")
}

// hostProxy stands in for port 443 of the host name. It forwards each connection to one gateway.
type hostProxy struct {
	net.Listener
	// target holds the gateway's address. Connections wait while it is empty.
	target chan string
}

func startHostProxy(t *testing.T) *hostProxy {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	n := &hostProxy{Listener: ln, target: make(chan string, 1)}
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			go n.forward(c)
		}
	}()
	t.Cleanup(func() { _ = ln.Close() })
	return n
}

func (n *hostProxy) port() int { return n.Addr().(*net.TCPAddr).Port }

func (n *hostProxy) forward(from net.Conn) {
	defer from.Close()
	at := <-n.target
	n.target <- at
	to, err := net.Dial("tcp", at)
	if err != nil {
		return
	}
	defer to.Close()
	go func() {
		_, _ = io.Copy(from, to)
		_ = from.Close()
	}()
	_, _ = io.Copy(to, from)
}

// TestNoOrderWhileJoining checks that a new gateway orders no certificate while it joins its cluster, which may already have one.
func TestNoOrderWhileJoining(t *testing.T) {
	t.Parallel()
	seed, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := newSite(t, false)
	s.replaceNode("", "--modules", "gateway", "--join", seed.Addr().String())
	require.Never(t, func() bool { return s.issuer.countResponses("order-plz 201") > 0 }, 2*time.Second, 100*time.Millisecond)
	require.NoError(t, seed.Close())
	s.awaitNewCertificate(nil)
}
