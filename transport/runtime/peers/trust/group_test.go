package trust_test

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/peers/trust"
)

var orders = trust.Subject{Node: trust.AnyOf("order"), Modules: []string{"order"}}

// TestGroupCertificate: a holder may have any name of its group, and no other name or module.
func TestGroupCertificate(t *testing.T) {
	t.Parallel()
	a := authority(t, "shop")
	written, err := trust.ParseBundle([]byte(encode(t, issue(t, a, orders, time.Now(), time.Hour).bundle)))
	require.NoError(t, err)
	require.Equal(t, "order", written.Group())
	m := handshake(t, newRemoteAuth(t, trust.Issued(a, admin)), newRemoteAuth(t, fixedSource{written}).Dial(dialer()))
	require.NoError(t, errors.Join(m.dialErr, m.acceptErr))

	who := trust.PeerOf(m.acceptor)
	require.True(t, who.Is("order+3f9c2a71d4be") && who.Runs("order") && who.MayCallAs("order"))
	require.False(t, who.Runs("user") || who.MayCallAs("gateway") || who.MayCallAs("node"))
	for _, other := range []string{"order", "order+", "order-1", "order-eu+1", "user+1", "a"} {
		require.False(t, who.Is(other), other)
	}
	require.False(t, trust.PeerOf(m.dialer).Is("a+1"), "a node is no group")
}

func TestNamesOfGroups(t *testing.T) {
	t.Parallel()
	a := authority(t, "shop")
	for _, name := range []string{"order+1", "order-*", trust.AnyOf(""), trust.AnyOf("order+eu"), trust.AnyOf(".."), trust.AnyOf("a/b")} {
		_, err := a.Issue(trust.Subject{Node: name}, time.Now(), time.Hour)
		require.ErrorContains(t, err, "a certificate cannot name the ", name)
	}
}

// TestTokenIsForOneNode: it gives neither a group's certificate nor a name in a group.
func TestTokenIsForOneNode(t *testing.T) {
	t.Parallel()
	a := authority(t, "shop")
	invitations, token := trust.InvitationsIn(t.TempDir()), a.NewToken()
	require.NoError(t, invitations.Add(token, trust.Invitation{Modules: orders.Modules, Uses: 2, Until: time.Now().Add(time.Hour)}, time.Now()))
	server := newPeerAuth(t, trust.Issued(a, admin), false)
	server.SetCertIssuer(trust.NewCertIssuer(func() (*trust.Authority, error) { return a, nil }, invitations, slog.New(slog.DiscardHandler)))
	for _, name := range []string{orders.Node, "order+1"} {
		key, err := trust.NewKey()
		require.NoError(t, err)
		m := handshake(t, server, func(ctx context.Context, _, addr string) (net.Conn, error) {
			_, err := token.Join(ctx, dialer(), addr, "", trust.Subject{Node: name, Modules: orders.Modules}, key)
			return nil, cmp.Or(err, errors.New("admitted"))
		})
		require.ErrorContains(t, m.dialErr, "a certificate cannot name the node")
	}
}

// TestGossipKeysFromAFile: nodes with one key in common read each other, and the bundle's own key still counts.
func TestGossipKeysFromAFile(t *testing.T) {
	t.Parallel()
	old, next := trust.NewSecret(), trust.NewSecret()
	keyed := func(a *trust.Authority, list ...string) (*trust.PeerAuth, *secrets) {
		s := new(secrets)
		s.set(list...)
		source, err := trust.WithGossipKeys(trust.Issued(a, order), s.read, slog.New(slog.DiscardHandler))
		require.NoError(t, err)
		return newPeerAuth(t, source, false), s
	}
	common := func(a, b *trust.PeerAuth) bool { return slices.ContainsFunc(a.Keys(), b.HasGossipKey) }
	a := authority(t, "shop")
	one, its := keyed(a, old)
	other, _ := keyed(authority(t, "shop"), next)
	require.True(t, common(one, newPeerAuth(t, trust.Issued(a, admin), false)))
	require.False(t, common(one, other))
	its.set(old, next)
	require.True(t, common(one, other) && common(other, one))
	its.set("short")
	require.True(t, common(one, other))
}

// TestFirstGroup reads the bundle of a group as the first release that had them wrote it.
func TestFirstGroup(t *testing.T) {
	t.Parallel()
	source, err := trust.File("testdata/bf0921e/order.group.pem", slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	require.Equal(t, orders, bundleOf(t, source).Subject)
}

// TestGroupHintsAtNoToken checks that a group's node does not suggest a token, because its cluster may have no node that accepts one.
func TestGroupHintsAtNoToken(t *testing.T) {
	t.Parallel()
	here, there := net.Pipe() // which is not loopback
	var sent sync.WaitGroup
	defer sent.Wait()
	sent.Go(func() { _, _ = there.Write([]byte("H")) })
	c, err := newRemoteAuth(t, trust.Issued(authority(t, "shop"), orders)).Accept(here)
	require.NoError(t, err)
	require.ErrorContains(t, trust.PeerOf(c).Rejection(), "it needs a bundle from the authority of this node")
}
