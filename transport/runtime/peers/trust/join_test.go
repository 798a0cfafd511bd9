package trust_test

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/peers/trust"
)

// startIssuer starts a node that issues certificates, and returns its address.
func startIssuer(t *testing.T, a *trust.Authority, i trust.Invitations) string {
	t.Helper()
	d := newPeerAuth(t, trust.Issued(a, admin), false)
	d.SetCertIssuer(trust.NewCertIssuer(func() (*trust.Authority, error) { return a, nil }, i, slog.New(slog.DiscardHandler)))
	return listen(t, d)
}

// listen accepts connections with the PeerAuth until the test ends.
func listen(t *testing.T, d *trust.PeerAuth) string {
	t.Helper()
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
			_ = c.SetDeadline(time.Now().Add(time.Minute))
			_, _ = d.Accept(c) // Accept serves the join request itself.
			_ = c.Close()
		}
	}()
	t.Cleanup(func() {
		_ = ln.Close()
		<-done
	})
	return ln.Addr().String()
}

func TestJoin(t *testing.T) {
	t.Parallel()
	a, now := authority(t, "shop"), time.Now()
	tokens := trust.InvitationsIn(t.TempDir())
	at := startIssuer(t, a, tokens)
	invite := func(i trust.Invitation) trust.Token {
		token := a.NewToken()
		require.NoError(t, tokens.Add(token, i, now))
		again, err := trust.ParseToken("  " + strings.ToUpper(token.String()[:50]) + "\n" + token.String()[50:])
		require.NoError(t, err)
		require.Equal(t, token, again)
		return again
	}
	key, err := trust.NewKey()
	require.NoError(t, err)
	join := func(token trust.Token, who trust.Subject, addr string) (*trust.Bundle, error) {
		return token.Join(t.Context(), dialer(), addr, "", who, key)
	}
	token := invite(trust.Invitation{Modules: []string{"order", "user"}, Until: now.Add(time.Hour), Uses: 1})
	admitted := trust.Subject{Node: order.Node, Modules: []string{"order", "user"}}
	b, err := join(token, order, at)
	require.NoError(t, err)
	require.Equal(t, admitted, b.Subject, "user may move to it")
	require.Equal(t, "shop", b.Cluster)
	_, err = join(token, order, at)
	require.NoError(t, err, "whoever has not heard the answer asks again")

	// The node works like any other, also after its bundle was encoded and parsed.
	b, err = trust.ParseBundle([]byte(encode(t, b)))
	require.NoError(t, err)
	own, other := newPeerAuth(t, fixedSource{b}, false).OwnedBy(errOther), newPeerAuth(t, trust.Issued(a, admin), false).OwnedBy(errOther)
	m := handshake(t, other, own.Dial(dialer()))
	require.NoError(t, m.dialErr)
	require.Equal(t, admitted, trust.PeerOf(m.acceptor).Subject)
	require.Equal(t, other.Key(), own.Key())

	key, err = trust.NewKey()
	require.NoError(t, err)
	_, err = join(token, trust.Subject{Node: "order-2", Modules: []string{"order"}}, at)
	require.ErrorContains(t, err, "the token was used by order-1")
	_, err = join(invite(trust.Invitation{Modules: []string{"user"}, Until: now.Add(time.Hour), Uses: 1}), order, at)
	require.ErrorContains(t, err, "the token is for a node with user, and node order-1 runs order")
	_, err = join(invite(trust.Invitation{Modules: []string{"order"}, Until: now.Add(-time.Hour), Uses: 1}), order, at)
	require.ErrorContains(t, err, "the token ended at ")
	_, err = join(a.NewToken(), order, at)
	require.ErrorContains(t, err, "unknown token")
	_, err = join(authority(t, "shop").NewToken(), order, at)
	require.ErrorContains(t, err, "it is of another cluster than the token")
	_, err = token.Join(t.Context(), dialer(), at, "market", order, key)
	require.ErrorContains(t, err, "the token is for cluster shop, and this data dir belongs to market")
	_, err = join(token, order, listen(t, other))
	require.ErrorContains(t, err, "does not have the key of the cluster's authority")
	refused := new(trust.RefusedError)
	require.ErrorAs(t, err, &refused)

	three := invite(trust.Invitation{Modules: []string{"order"}, Until: now.Add(time.Hour), Uses: 3, Operator: true})
	for _, name := range []string{"a", "b", "c"} {
		key, err = trust.NewKey()
		require.NoError(t, err)
		b, err := join(three, trust.Subject{Node: name, Modules: []string{"order"}}, at)
		require.NoError(t, err)
		require.True(t, b.Operator)
	}
}

// TestRenew: a node that was off for longer than its certificate lasts gets a new one, for a year.
func TestRenew(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	a := authority(t, "shop")
	at := startIssuer(t, a, trust.InvitationsIn(t.TempDir()))
	ended := func(ago time.Duration, by *trust.Authority) *trust.Bundle {
		return issue(t, by, order, time.Now().Add(-ago-day), day).bundle
	}
	b, err := ended(200*day, a).Renew(t.Context(), dialer(), at)
	require.NoError(t, err)
	require.Equal(t, order, b.Subject)
	require.WithinDuration(t, time.Now().Add(trust.Lifetime), b.Until, time.Minute)
	_, err = ended(366*day, a).Renew(t.Context(), dialer(), at)
	require.ErrorContains(t, err, "its certificate ended at ")
	_, err = ended(0, authority(t, "shop")).Renew(t.Context(), dialer(), at)
	require.Error(t, err)
}

// TestRefusedNode checks that both sides get the reason for a refusal, and that a node cannot flood the log with its request.
func TestRefusedNode(t *testing.T) {
	t.Parallel()
	a := authority(t, "shop")
	porter := newPeerAuth(t, trust.Issued(a, admin), false)
	porter.SetCertIssuer(trust.NewCertIssuer(func() (*trust.Authority, error) { return a, nil }, trust.InvitationsIn(t.TempDir()), slog.New(slog.DiscardHandler)))
	key, err := trust.NewKey()
	require.NoError(t, err)
	for _, c := range []struct{ node, why string }{
		{"order-1", "unknown token"}, {strings.Repeat("x", 60000), "a certificate cannot name the node"},
	} {
		m := handshake(t, porter, func(ctx context.Context, _, addr string) (net.Conn, error) {
			_, err := a.NewToken().Join(ctx, dialer(), addr, "", trust.Subject{Node: c.node, Modules: []string{"order"}}, key)
			return nil, err
		})
		require.ErrorContains(t, m.dialErr, c.why)
		require.ErrorContains(t, m.acceptErr, "gets no certificate: "+c.why)
		require.NotErrorIs(t, m.acceptErr, net.ErrClosed, "which nobody logs")
		require.Less(t, len(m.acceptErr.Error()), 500)
	}
}

// TestJoinTimesOut checks that Join gives up on a node that hangs.
func TestJoinTimesOut(t *testing.T) {
	t.Parallel()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()
	key, err := trust.NewKey()
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err = authority(t, "shop").NewToken().Join(ctx, dialer(), ln.Addr().String(), "", order, key)
	require.Error(t, err)
}

func FuzzParseToken(f *testing.F) {
	f.Add(authority(f, "shop").NewToken().String())
	f.Add("hln1.a.b")
	f.Fuzz(func(t *testing.T, text string) {
		token, err := trust.ParseToken(text)
		if err != nil {
			return
		}
		again, err := trust.ParseToken(token.String())
		require.NoError(t, err)
		require.Equal(t, token, again)
	})
}

// TestCertificateNamesWhatMayMove checks that a node gets all modules of its token, also at a renewal, but not a gateway that it does
// not run.
func TestCertificateNamesWhatMayMove(t *testing.T) {
	t.Parallel()
	a, now := authority(t, "shop"), time.Now()
	tokens, token := trust.InvitationsIn(t.TempDir()), a.NewToken()
	at := startIssuer(t, a, tokens)
	require.NoError(t, tokens.Add(token, trust.Invitation{Modules: []string{"gateway", "order"}, Until: now.Add(time.Hour), Uses: 2}, now))
	for _, c := range []struct{ runs, want []string }{{nil, []string{"order"}}, {[]string{"gateway"}, []string{"gateway", "order"}}} {
		key, err := trust.NewKey()
		require.NoError(t, err)
		b, err := token.Join(t.Context(), dialer(), at, "", trust.Subject{Node: "b", Modules: c.runs}, key)
		require.NoError(t, err)
		require.Equal(t, c.want, b.Modules)
		b, err = b.Renew(t.Context(), dialer(), at)
		require.NoError(t, err)
		require.Equal(t, c.want, b.Modules)
	}
}
