package trust_test

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/peers/trust"
)

// fixedSource always returns the same bundle.
type fixedSource struct{ bundle *trust.Bundle }

func (f fixedSource) Bundle() (*trust.Bundle, error) { return f.bundle, nil }

func authority(t testing.TB, cluster string) *trust.Authority {
	t.Helper()
	a, err := trust.NewAuthority(cluster)
	require.NoError(t, err)
	return a
}

func issue(t testing.TB, a *trust.Authority, s trust.Subject, from time.Time, lifetime time.Duration) fixedSource {
	t.Helper()
	b, err := a.Issue(s, from, lifetime)
	require.NoError(t, err)
	return fixedSource{b}
}

// handshakeResult is the outcome of a connection attempt, as seen by both sides.
type handshakeResult struct {
	dialer, acceptor   net.Conn
	dialErr, acceptErr error
}

// handshake lets one node dial another, and sends data in both directions.
func handshake(t *testing.T, accepts *trust.PeerAuth, dial trust.DialFunc) handshakeResult {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var m handshakeResult
	done := make(chan struct{})
	go func() {
		defer close(done)
		for { // After a failed handshake, the dialer retries without a certificate.
			c, err := ln.Accept()
			if err != nil {
				return
			}
			_ = c.SetDeadline(time.Now().Add(time.Minute))
			if m.acceptor, m.acceptErr = accepts.Accept(c); m.acceptErr != nil {
				_ = c.Close()
				continue
			}
			if _, err := io.ReadFull(m.acceptor, make([]byte, 5)); err == nil {
				_, _ = io.WriteString(m.acceptor, "hello")
			}
			_ = m.acceptor.Close()
		}
	}()
	if m.dialer, m.dialErr = dial(t.Context(), "tcp", ln.Addr().String()); m.dialErr == nil {
		_, m.dialErr = io.WriteString(m.dialer, "hello")
		if m.dialErr == nil {
			_, m.dialErr = io.ReadFull(m.dialer, make([]byte, 5))
		}
		_ = m.dialer.Close()
	}
	require.NoError(t, ln.Close())
	<-done
	return m
}

func newPeerAuth(t testing.TB, s trust.Source, insecure bool) *trust.PeerAuth {
	t.Helper()
	d, err := trust.NewPeerAuth(s, insecure)
	require.NoError(t, err)
	return d
}

func dialer() trust.DialFunc { return new(net.Dialer).DialContext }

var (
	errOther = errors.New("it belongs to user 7")
	order    = trust.Subject{Node: "order-1", Modules: []string{"order"}}
	admin    = trust.Subject{Node: "a", Modules: []string{"gateway", "user"}, Operator: true}
)

func TestPeersWithValidCertificates(t *testing.T) {
	t.Parallel()
	a := authority(t, "shop")
	server := newPeerAuth(t, trust.Issued(a, admin), false).OwnedBy(errOther)
	client := newPeerAuth(t, trust.Issued(a, order), false).OwnedBy(errOther)
	m := handshake(t, server, client.Dial(dialer()))
	require.NoError(t, errors.Join(m.dialErr, m.acceptErr))

	who := trust.PeerOf(m.acceptor)
	require.NoError(t, who.Rejection())
	require.Equal(t, order, who.Subject)
	require.True(t, who.Is("order-1") && who.Runs("order") && who.Runs("node") && who.MayCallAs("order"))
	require.False(t, who.Is("a") || who.Runs("user") || who.MayCallAs("user") || who.MayCallAs("gateway") || who.MayCallAs("node"))

	who = trust.PeerOf(m.dialer)
	require.Equal(t, admin, who.Subject)
	require.True(t, who.MayCallAs("node") && who.MayCallAs("gateway") && !who.MayCallAs("order"))

	m = handshake(t, server, client.DialModule(dialer(), "user"))
	require.NoError(t, m.dialErr)
	m = handshake(t, server, client.DialModule(dialer(), "order"))
	require.ErrorContains(t, m.dialErr, "the certificate of node a at 127.0.0.1:")
	require.ErrorContains(t, m.dialErr, "does not name the module order")
}

// TestPeersWithInvalidCertificates checks that the side which sees an invalid certificate reports it. A dialer with such a certificate
// is accepted as a rejected peer, so that it can be sent the reason.
func TestPeersWithInvalidCertificates(t *testing.T) {
	t.Parallel()
	a, other, namesake := authority(t, "shop"), authority(t, "market"), authority(t, "shop")
	now := time.Now()
	good := issue(t, a, admin, now, time.Hour)
	for _, c := range []struct {
		name string
		dial trust.DialFunc
		// says is the dialer's error, which is empty if only the acceptor can detect the problem. hears is the acceptor's error.
		says, hears string
	}{
		{"ended", newPeerAuth(t, issue(t, a, order, now.Add(-48*time.Hour), time.Hour), false).Dial(dialer()),
			"", "its certificate ended at "},
		{"not yet", newPeerAuth(t, issue(t, a, order, now.Add(48*time.Hour), time.Hour), false).Dial(dialer()),
			"", "is a clock wrong?"},
		{"of another cluster", newPeerAuth(t, issue(t, other, order, now, time.Hour), false).OwnedBy(errOther).Dial(dialer()),
			"it belongs to user 7", ""},
		{"of an authority with the same name", newPeerAuth(t, issue(t, namesake, order, now, time.Hour), false).OwnedBy(errOther).Dial(dialer()),
			"it belongs to user 7", ""},
		{"of another cluster, and careless", dialUnverified(t, issue(t, other, order, now, time.Hour)),
			"", "which this node does not know (a token lets it join"},
		{"TLS 1.2", func(ctx context.Context, network, addr string) (net.Conn, error) {
			d := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12}}
			return d.DialContext(ctx, network, addr)
		}, "protocol version", "supported versions"},
		{"no certificate", func(ctx context.Context, network, addr string) (net.Conn, error) {
			d := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}}
			return d.DialContext(ctx, network, addr)
		}, "certificate required", "didn't provide a certificate"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			m := handshake(t, newPeerAuth(t, good, false).OwnedBy(errOther), c.dial)
			if c.says != "" {
				require.ErrorContains(t, m.dialErr, c.says)
				require.ErrorContains(t, m.acceptErr, c.hears)
				return
			}
			require.NoError(t, errors.Join(m.dialErr, m.acceptErr))
			who := trust.PeerOf(m.acceptor)
			require.ErrorContains(t, who.Rejection(), c.hears)
			require.False(t, who.Is("order-1") || who.Runs("order") || who.MayCallAs("order"))
		})
	}
}

// dialUnverified dials with a certificate, and does not verify the server's.
func dialUnverified(t *testing.T, f fixedSource) trust.DialFunc {
	t.Helper()
	text, err := f.bundle.Encode()
	require.NoError(t, err)
	own, err := tls.X509KeyPair(text, text)
	require.NoError(t, err)
	return (&tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{own}}}).DialContext
}

// TestPlainPeers checks that a peer without a certificate is trusted only on the same machine and as the same user.
func TestPlainPeers(t *testing.T) {
	t.Parallel()
	here := authority(t, "shop")
	node := func(a *trust.Authority, insecure bool, owner error) *trust.PeerAuth {
		return newPeerAuth(t, trust.Issued(a, admin), insecure).OwnedBy(owner)
	}
	for _, c := range []struct {
		name     string
		acceptor *trust.PeerAuth
		dial     trust.DialFunc
		fine     bool
	}{
		{"of this user", node(here, false, nil), dialer(), true},
		{"of another user", node(here, false, errOther), dialer(), false},
		{"of another user where everybody is trusted", node(here, true, errOther), dialer(), true},
		{"another data dir of this user", node(here, false, nil), node(authority(t, "mine"), false, nil).Dial(dialer()), true},
		{"another data dir of another user", node(here, false, errOther), node(authority(t, "mine"), false, nil).Dial(dialer()), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			m := handshake(t, c.acceptor, c.dial)
			require.NoError(t, errors.Join(m.dialErr, m.acceptErr))
			who := trust.PeerOf(m.acceptor)
			require.Equal(t, c.fine, who.Rejection() == nil)
			require.Equal(t, c.fine, who.Is("anybody") && who.MayCallAs("node") && who.Runs("user"))
		})
	}
}

// TestOldPeers covers a node of a release without certificates, which closes a TLS connection. It is dialed without TLS if it runs as
// the same user.
func TestOldPeers(t *testing.T) {
	t.Parallel()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			word := make([]byte, 5)
			if _, err := io.ReadFull(c, word); err == nil && string(word) == "hello" {
				_, _ = c.Write(word)
			}
			_ = c.Close()
		}
	}()
	for _, owner := range []error{nil, errOther} {
		node := newPeerAuth(t, trust.Issued(authority(t, "shop"), admin), false).OwnedBy(owner)
		c, err := node.Dial(dialer())(t.Context(), "tcp", ln.Addr().String())
		require.ErrorIs(t, err, owner)
		if owner != nil {
			continue
		}
		_, err = io.WriteString(c, "hello")
		require.NoError(t, err)
		_, err = io.ReadFull(c, make([]byte, 5))
		require.NoError(t, err)
		require.NoError(t, c.Close())
	}
	require.NoError(t, ln.Close())
	<-done
}
