package trust_test

import (
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/testkit/testenv"
)

var (
	front = trust.Subject{Node: "gw-1", Modules: []string{"gateway", "registry"}}
	users = trust.Subject{Node: "user-1", Modules: []string{"user"}}
	ada   = contract.Principal{Subject: "ada", Roles: []string{"clerk"}, Scopes: []string{"module:order", "*"}, Key: "k1"}
)

// forwardPrincipal sends a principal from one node to another over a new connection, and returns the result of Admit.
func forwardPrincipal(t *testing.T, from, to *trust.PeerAuth, who contract.Principal) (contract.Principal, string, error) {
	t.Helper()
	m := handshake(t, to, from.Dial(dialer()))
	require.NoError(t, errors.Join(m.dialErr, m.acceptErr))
	return trust.PeerOf(m.acceptor).Admit(who.WithSignature(contract.Signature{}), trust.PeerOf(m.dialer).Vouch(who, time.Now().Add(10*time.Second)))
}

// newRemoteAuth returns the PeerAuth of a node on a machine of its own.
func newRemoteAuth(t testing.TB, s trust.Source) *trust.PeerAuth {
	return newPeerAuth(t, s, false).OwnedBy(errOther)
}

// TestSignedPrincipal checks that a gateway's signature can be forwarded from node to node, and is valid only for its own principal.
func TestSignedPrincipal(t *testing.T) {
	t.Parallel()
	a := authority(t, "shop")
	gw, middle, last := newRemoteAuth(t, trust.Issued(a, front)), newRemoteAuth(t, trust.Issued(a, order)), newRemoteAuth(t, trust.Issued(a, users))
	got, proved, err := forwardPrincipal(t, gw, middle, ada)
	require.NoError(t, err)
	require.Empty(t, proved, "a gateway needs no proof")
	require.Equal(t, ada, got.WithSignature(contract.Signature{}))
	for range 2 { // The second verification comes from the cache.
		again, proved, err := forwardPrincipal(t, middle, last, got)
		require.NoError(t, err)
		require.Equal(t, trust.Signed, proved)
		require.Equal(t, got, again)
	}
	nobody, proved, err := forwardPrincipal(t, middle, last, contract.Principal{})
	require.NoError(t, err)
	require.Empty(t, proved)
	require.Equal(t, contract.Principal{}, nobody)

	own := middle.Vouch(ada, time.Time{})
	foreign := newRemoteAuth(t, trust.Issued(authority(t, "shop"), front)).Vouch(ada, time.Time{})
	for name, c := range map[string]struct {
		change func(p *contract.Principal, w *contract.Signature)
		why    string
	}{
		"no signature":          {func(p *contract.Principal, w *contract.Signature) { *w = contract.Signature{} }, "the principal has no signature of a gateway"},
		"the certificate alone": {func(p *contract.Principal, w *contract.Signature) { w.Text = "" }, "the principal has no signature of a gateway"},
		"the signature as a certificate": {func(p *contract.Principal, w *contract.Signature) {
			w.Text, w.By = "", trust.VerifiedCacheKey(*p, *w)
			p.Roles = []string{"admin"}
		}, "the principal has no signature of a gateway"},
		"the signature alone":         {func(p *contract.Principal, w *contract.Signature) { w.By = "" }, "cannot be read"},
		"a raised role":               {func(p *contract.Principal, w *contract.Signature) { p.Roles = []string{"admin"} }, "the signature of gateway gw-1 is not valid"},
		"another role":                {func(p *contract.Principal, w *contract.Signature) { p.Roles = append(slices.Clone(p.Roles), "admin") }, "the signature of gateway gw-1 is not valid"},
		"somebody else":               {func(p *contract.Principal, w *contract.Signature) { p.Subject = "bob" }, "the signature of gateway gw-1 is not valid"},
		"no key":                      {func(p *contract.Principal, w *contract.Signature) { p.Key = "" }, "the signature of gateway gw-1 is not valid"},
		"a scope as a role":           {func(p *contract.Principal, w *contract.Signature) { p.Roles, p.Scopes = p.Scopes, p.Roles }, "the signature of gateway gw-1 is not valid"},
		"a later end":                 {func(p *contract.Principal, w *contract.Signature) { w.Text = "\x00\x00\x00\x01" + w.Text[4:] }, "the signature of gateway gw-1 is not valid"},
		"half a signature":            {func(p *contract.Principal, w *contract.Signature) { w.Text = w.Text[:5] }, "the gateway's signature cannot be read"},
		"the signature of no gateway": {func(p *contract.Principal, w *contract.Signature) { *w = own }, "signed by node order-1, whose certificate does not name the module gateway"},
		"under another certificate":   {func(p *contract.Principal, w *contract.Signature) { w.Text = own.Text }, "the signature of gateway gw-1 is not valid"},
		"of another cluster":          {func(p *contract.Principal, w *contract.Signature) { *w = foreign }, "not of this cluster"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			who, w := got, got.Signature()
			c.change(&who, &w)
			_, _, err := forwardPrincipal(t, middle, last, who.WithSignature(w))
			require.ErrorContains(t, err, c.why)
		})
	}
}

// signedIn is a user whose principal has the facts of a sign-in.
var signedIn = contract.Principal{Subject: "ada", SignedInAt: time.Unix(1_800_000_000, 0).UTC(), HasSecondFactor: true}

func TestSignedSignIn(t *testing.T) {
	t.Parallel()
	a := authority(t, "shop")
	gw := newRemoteAuth(t, trust.Issued(a, front))
	peer := newRemoteAuth(t, trust.Issued(a, users)).VerifiedPeer(order)
	admit := func(p contract.Principal, signature contract.Signature) error {
		_, _, err := peer.Admit(p, signature)
		return err
	}
	// The first has what a node of release 0.6 keeps of the others.
	variants := []contract.Principal{
		{Subject: "ada"},
		{Subject: "ada", HasSecondFactor: true},
		{Subject: "ada", SignedInAt: signedIn.SignedInAt},
		{Subject: "ada", SignedInAt: signedIn.SignedInAt.Add(time.Second), HasSecondFactor: true},
		signedIn,
	}
	for i, signed := range variants {
		signature := gw.Vouch(signed, time.Time{})
		require.NoError(t, admit(signed, signature))
		require.NoError(t, admit(variants[0], contract.Signature{Text: signature.Text, By: signature.By}))
		for j, claimed := range variants {
			if j != 0 && j != i {
				require.ErrorContains(t, admit(claimed, signature), "is not valid", "signed %d, claimed %d", i, j)
			}
		}
	}

	bob := contract.Principal{Subject: "bob"}
	borrowed := gw.Vouch(bob, time.Time{})
	borrowed.WithSignIn = gw.Vouch(signedIn, time.Time{}).WithSignIn
	bob.SignedInAt = signedIn.SignedInAt
	bob.HasSecondFactor = true
	require.ErrorContains(t, admit(bob, borrowed), "is not valid")
}

// TestSignaturesExpire checks that a signature lasts as long as its call and at least a minute, and that clocks may differ.
func TestSignaturesExpire(t *testing.T) {
	t.Parallel()
	a, now := authority(t, "shop"), time.Now().Truncate(time.Second)
	gw, middle := newRemoteAuth(t, trust.Issued(a, front)).WithClock(func() time.Time { return now }), newRemoteAuth(t, trust.Issued(a, order))
	for _, c := range []struct {
		call, good, ended time.Duration
	}{
		{10 * time.Second, 6 * time.Minute, 6*time.Minute + time.Second},
		{time.Hour, time.Hour + time.Minute, 3 * time.Hour},
		{0, 24 * time.Hour, 25 * time.Hour},
	} {
		var deadline time.Time
		if c.call > 0 {
			deadline = now.Add(c.call)
		}
		who := ada.WithSignature(gw.Vouch(ada, deadline))
		later := func(by time.Duration) *trust.PeerAuth {
			return newRemoteAuth(t, trust.Issued(a, users)).WithClock(func() time.Time { return now.Add(by) })
		}
		for _, fine := range []time.Duration{-time.Hour, 0, c.good} {
			_, proved, err := forwardPrincipal(t, middle, later(fine), who)
			require.NoError(t, err, "%s after %s", c.call, fine)
			require.Equal(t, trust.Signed, proved)
		}
		_, _, err := forwardPrincipal(t, middle, later(c.ended), who)
		require.ErrorContains(t, err, "the gateway's signature expired at ")
		require.ErrorContains(t, err, "is a clock wrong?")
	}
}

// TestSignaturesAreCached checks that a signature is reused for half a minute, and then made again.
func TestSignaturesAreCached(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	now := time.Now()
	gw := newRemoteAuth(t, trust.Issued(authority(t, "shop"), front)).WithClock(func() time.Time { return now })
	first := gw.Vouch(ada, now.Add(time.Second))
	require.Equal(t, first, gw.Vouch(ada, now.Add(20*time.Second)))
	require.NotEqual(t, first, gw.Vouch(ada, now.Add(time.Minute)), "it has to last for longer")
	now = now.Add(31 * time.Second)
	require.NotEqual(t, first, gw.Vouch(ada, now.Add(time.Second)))
	for i := range trust.MaxCacheEntries + 10 {
		who := ada
		who.Subject = strconv.Itoa(i)
		require.NotEmpty(t, gw.Vouch(who, now.Add(time.Second)))
	}
	require.LessOrEqual(t, gw.CachedSignatures(), trust.MaxCacheEntries)
}

// TestWhoNeedsASignature checks that the certificates of early releases go on working, and free no node from signatures.
func TestWhoNeedsASignature(t *testing.T) {
	t.Parallel()
	a := authority(t, "shop")
	withOldCertificate := func(s trust.Subject) *trust.PeerAuth {
		b, err := trust.IssueWithoutMarker(a, s)
		require.NoError(t, err)
		return newRemoteAuth(t, fixedSource{b})
	}
	middle := withOldCertificate(order)
	last := newRemoteAuth(t, trust.Issued(a, users))
	_, _, err := forwardPrincipal(t, middle, last, ada)
	require.ErrorContains(t, err, "the principal has no signature of a gateway")
	_, proved, err := forwardPrincipal(t, middle, last, ada.WithSignature(withOldCertificate(front).Vouch(ada, time.Time{})))
	require.NoError(t, err)
	require.Equal(t, trust.Signed, proved)

	// A process that could read the node's keys needs no signature.
	_, proved, err = forwardPrincipal(t, middle, newRemoteAuth(t, trust.Issued(a, users)).OwnedBy(nil), ada)
	require.NoError(t, err)
	require.Equal(t, trust.Unsigned, proved)
	_, proved, err = forwardPrincipal(t, middle, newPeerAuth(t, trust.Issued(a, users), true).OwnedBy(errOther), ada)
	require.NoError(t, err)
	require.Equal(t, trust.Unsigned, proved)
}

// changingSource is the source of a node whose bundle is replaced while it runs.
type changingSource struct{ now *trust.Bundle }

func (c *changingSource) Bundle() (*trust.Bundle, error) { return c.now, nil }

// TestSignaturesAcrossRenewal covers connections that outlive the certificate of their handshake, while nodes get a new authority one
// by one.
func TestSignaturesAcrossRenewal(t *testing.T) {
	t.Parallel()
	a := authority(t, "shop")
	source := &changingSource{issue(t, a, front, time.Now(), time.Hour).bundle}
	gw, middle, last := newRemoteAuth(t, source), newRemoteAuth(t, trust.Issued(a, order)), newRemoteAuth(t, trust.Issued(a, users))
	m := handshake(t, middle, gw.Dial(dialer()))
	require.NoError(t, errors.Join(m.dialErr, m.acceptErr))
	next, err := a.Next(time.Now(), time.Now().Add(time.Hour))
	require.NoError(t, err)
	source.now = issue(t, next, front, time.Now(), time.Hour).bundle
	who, _, err := trust.PeerOf(m.acceptor).Admit(ada, trust.PeerOf(m.dialer).Vouch(ada, time.Now()))
	require.NoError(t, err)
	_, proved, err := forwardPrincipal(t, middle, last, who)
	require.NoError(t, err)
	require.Equal(t, trust.Signed, proved)
}

// TestRenewalAddsTheMarker checks the name for which release 0.6 demands signatures from a node.
func TestRenewalAddsTheMarker(t *testing.T) {
	t.Parallel()
	a := authority(t, "shop")
	old, err := trust.IssueWithoutMarker(a, order)
	require.NoError(t, err)
	require.NotContains(t, old.DNSNames(), "signs.holon")
	renewed, err := old.Renew(t.Context(), dialer(), startIssuer(t, a, trust.InvitationsIn(t.TempDir())))
	require.NoError(t, err)
	require.Contains(t, renewed.DNSNames(), "signs.holon")
}

// FuzzSignedPrincipal checks that a forwarded principal is accepted only if a gateway has signed exactly that principal.
func FuzzSignedPrincipal(f *testing.F) {
	a := authority(f, "shop")
	gw, middle := newRemoteAuth(f, trust.Issued(a, front)), newRemoteAuth(f, trust.Issued(a, order))
	last := newRemoteAuth(f, trust.Issued(a, users))
	good := gw.Vouch(ada, time.Time{})
	f.Add("ada", "clerk", good.Text, good.By)
	f.Add("ada", "admin", good.Text, good.By)
	f.Add("bob", "admin", "12345678", middle.Vouch(ada, time.Time{}).By)
	f.Add("", "", "", "")
	peer := last.VerifiedPeer(order)
	f.Fuzz(func(t *testing.T, subject, role, text, by string) {
		who := ada
		who.Subject, who.Roles = subject, []string{role}
		_, _, err := peer.Admit(who, contract.Signature{Text: text, By: by})
		said := subject == "ada" && role == "clerk"
		require.True(t, said || err != nil, "%q is believed as %q", subject, role)
		if said && text == good.Text && by == good.By {
			require.NoError(t, err)
		}
	})
}

// BenchmarkSignedPrincipals measures signing and verifying without the caches. Each user costs that once in half a minute.
func BenchmarkSignedPrincipals(b *testing.B) {
	a := authority(b, "shop")
	now := time.Now()
	gw, last := newRemoteAuth(b, trust.Issued(a, front)), newRemoteAuth(b, trust.Issued(a, users))
	peer := last.VerifiedPeer(order)
	for name, who := range map[string]contract.Principal{"key": ada, "sign-in": signedIn} {
		b.Run(name+"/give", func(b *testing.B) {
			for b.Loop() {
				gw.ClearCaches()
				gw.Vouch(who, now)
			}
		})
		w := gw.Vouch(who, now)
		b.Run(name+"/check", func(b *testing.B) {
			for b.Loop() {
				last.ClearCaches()
				if _, _, err := peer.Admit(who, w); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
