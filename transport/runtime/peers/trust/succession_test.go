package trust_test

import (
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/testkit/testenv"
)

// TestSuccession replaces the authority while nodes have its certificates, and removes one of those nodes.
func TestSuccession(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	first := authority(t, "shop")
	var current atomic.Pointer[trust.Authority]
	current.Store(first)
	now := func() (*trust.Authority, error) { return current.Load(), nil }
	holder := newPeerAuth(t, trust.IssuedBy(now, admin), false).OwnedBy(errOther)
	holder.SetCertIssuer(trust.NewCertIssuer(now, trust.InvitationsIn(t.TempDir()), slog.New(slog.DiscardHandler)))
	at := listen(t, holder)
	old := issue(t, first, order, time.Now(), time.Hour)
	gone := issue(t, first, trust.Subject{Node: "gone", Modules: []string{"order"}}, time.Now(), time.Hour)
	node := newPeerAuth(t, old, false).OwnedBy(errOther)
	require.NoError(t, handshake(t, holder, node.Dial(dialer())).dialErr)
	require.False(t, node.SawUnknownAuthority())
	key := node.Key()

	// Both sides keep working, and the node with the old certificate detects the new authority.
	next, err := first.Next(time.Now(), time.Now().Add(2*time.Second), "gone")
	require.NoError(t, err)
	text, err := next.Encode()
	require.NoError(t, err)
	next, err = trust.ParseAuthority(text)
	require.NoError(t, err)
	current.Store(next)
	m := handshake(t, holder, node.Dial(dialer()))
	require.NoError(t, m.dialErr)
	require.True(t, holder.Trusts(m.acceptor) && node.Trusts(m.dialer))
	require.True(t, node.SawUnknownAuthority())
	require.False(t, node.SawUnknownAuthority(), "it was said")
	require.NoError(t, handshake(t, node, holder.Dial(dialer())).dialErr)
	far := &net.UDPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 7946}
	packet, ok := holder.Seal([]byte("hello"), key)
	require.True(t, ok, "it has the former key")
	_, err = node.Open(packet, far)
	require.NoError(t, err)

	renewed, err := old.bundle.Renew(t.Context(), dialer(), at)
	require.NoError(t, err)
	node = newPeerAuth(t, fixedSource{renewed}, false).OwnedBy(errOther)
	require.True(t, node.HasGossipKey(key) && node.HasGossipKey(holder.Key()))
	_, err = gone.bundle.Renew(t.Context(), dialer(), at)
	require.ErrorContains(t, err, "node gone was removed at")
	back, err := next.Issue(trust.Subject{Node: "gone", Modules: []string{"order"}}, time.Now().Add(time.Second), time.Hour)
	require.NoError(t, err)
	_, err = back.Renew(t.Context(), dialer(), at)
	require.NoError(t, err, "it has come back with a token")

	// Later, certificates of the old authority are valid only for renewal.
	require.Eventually(t, func() bool { return !holder.Trusts(m.acceptor) }, time.Minute, 10*time.Millisecond)
	removed := newPeerAuth(t, gone, false).OwnedBy(errOther)
	require.Error(t, trust.PeerOf(handshake(t, holder, removed.Dial(dialer())).acceptor).Rejection())
	packet, ok = removed.Seal([]byte("hello"), key)
	require.True(t, ok)
	_, err = node.Open(packet, far)
	require.ErrorContains(t, err, "which this node does not have")
	require.NoError(t, handshake(t, holder, node.Dial(dialer())).dialErr)
	late, err := old.bundle.Renew(t.Context(), dialer(), at)
	require.NoError(t, err)
	require.Equal(t, order, late.Subject)

	// A third authority still renews certificates of the first.
	third, err := next.Next(time.Now(), time.Now().Add(2*time.Second))
	require.NoError(t, err)
	current.Store(third)
	m = handshake(t, holder, node.Dial(dialer()))
	require.NoError(t, m.dialErr)
	require.True(t, holder.Trusts(m.acceptor))
	require.Eventually(t, func() bool { return !holder.Trusts(m.acceptor) }, time.Minute, 10*time.Millisecond, "the second ends as the first did")
	late, err = old.bundle.Renew(t.Context(), dialer(), at)
	require.NoError(t, err)
	require.Equal(t, order, late.Subject)
}
