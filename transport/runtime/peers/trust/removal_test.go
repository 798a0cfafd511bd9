package trust_test

import (
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/testkit/testenv"
)

var stolen = trust.Subject{Node: "stolen", Modules: []string{"order"}}

// nextAuthority returns the next authority as a node reads it from the file.
func nextAuthority(t *testing.T, a *trust.Authority, now time.Time, ttl time.Duration, removed ...string) *trust.Authority {
	t.Helper()
	next, err := a.Next(now, now.Add(ttl), removed...)
	require.NoError(t, err)
	text, err := next.Encode()
	require.NoError(t, err)
	next, err = trust.ParseAuthority(text)
	require.NoError(t, err)
	return next
}

// startIssuerOf returns a node that has the key of an authority, and the address at which it gives certificates.
func startIssuerOf(t *testing.T, a *trust.Authority) (*trust.PeerAuth, string) {
	t.Helper()
	holder := newPeerAuth(t, trust.Issued(a, admin), false).OwnedBy(errOther)
	holder.SetCertIssuer(trust.NewCertIssuer(func() (*trust.Authority, error) { return a, nil }, trust.InvitationsIn(t.TempDir()), slog.New(slog.DiscardHandler)))
	return holder, listen(t, holder)
}

// requireOut checks that a node refuses the connections and the gossip of another.
func requireOut(t *testing.T, by *trust.PeerAuth, s trust.Source) {
	t.Helper()
	out := newPeerAuth(t, s, false).OwnedBy(errOther)
	require.ErrorContains(t, trust.PeerOf(handshake(t, by, out.Dial(dialer())).acceptor).Rejection(), "not of this cluster")
	packet, ok := out.Seal([]byte("hello"), out.Key())
	require.True(t, ok)
	_, err := by.Open(packet, &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 7946})
	require.ErrorContains(t, err, "which this node does not have")
}

// requireRenews checks that a node notices the new authority and gets a certificate that the holder takes, and returns it with that.
func requireRenews(t *testing.T, holder *trust.PeerAuth, at string, s trust.Source) *trust.PeerAuth {
	t.Helper()
	node := newPeerAuth(t, s, false).OwnedBy(errOther)
	require.NoError(t, handshake(t, holder, node.Dial(dialer())).dialErr)
	require.True(t, node.SawUnknownAuthority())
	old, err := s.Bundle()
	require.NoError(t, err)
	renewed, err := old.Renew(t.Context(), dialer(), at)
	require.NoError(t, err)
	node = newPeerAuth(t, fixedSource{renewed}, false).OwnedBy(errOther)
	m := handshake(t, holder, node.Dial(dialer()))
	require.NoError(t, m.dialErr)
	require.NoError(t, trust.PeerOf(m.acceptor).Rejection())
	return node
}

// TestRemovalEndsAllFormerAuthorities removes a node during the day that a rotation gives, before and after it has renewed its certificate.
func TestRemovalEndsAllFormerAuthorities(t *testing.T) {
	t.Parallel()
	began := time.Now().Add(-time.Hour)
	first := authority(t, "shop")
	rotated := nextAuthority(t, first, began.Add(time.Minute), 24*time.Hour)
	holder, at := startIssuerOf(t, nextAuthority(t, rotated, began.Add(3*time.Minute), 10*time.Minute, stolen.Node))
	good := requireRenews(t, holder, at, issue(t, first, order, began, trust.Lifetime))
	for name, gone := range map[string]fixedSource{
		"missed the rotation": issue(t, first, stolen, began, trust.Lifetime),
		"took part in it":     issue(t, rotated, stolen, began.Add(2*time.Minute), trust.Lifetime),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			requireOut(t, holder, gone)
			requireOut(t, good, gone)
			_, err := gone.bundle.Renew(t.Context(), dialer(), at)
			require.ErrorContains(t, err, "node stolen was removed at")
		})
	}
}

// TestChangesWithinOneSecond must not cut off the nodes that stay. Each name is a removal, and an empty one a rotation.
func TestChangesWithinOneSecond(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	var fleet []string
	for i := range 60 {
		fleet = append(fleet, fmt.Sprint("gateway-", i))
	}
	for name, changes := range map[string][]string{
		"two removals": {"x", "y"}, "remove after rotate": {"", "x"}, "rotate after remove": {"x", ""}, "two rotations": {"", ""},
		"one name twice": {"x", "x"}, "a loop over a fleet": fleet,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			now := time.Now()
			a := authority(t, "shop")
			good := issue(t, a, order, now, time.Hour)
			names := make(map[string]bool)
			for _, node := range changes {
				if node == "" {
					a = nextAuthority(t, a, now, time.Hour)
				} else {
					a = nextAuthority(t, a, now, time.Hour, node)
				}
				names[trust.NameOf(a)] = true
			}
			holder, at := startIssuerOf(t, a)
			requireRenews(t, holder, at, good)
			word := holder.Vouch(contract.Principal{Subject: "ada"}, time.Time{})
			require.NotEmpty(t, word.By)
			require.Less(t, len(word.By), 8<<10, "it travels in the header of a call, which has 16 KiB")
			require.Len(t, names, len(changes), "nodes of earlier releases tell authorities apart by name")
		})
	}
}

// TestNodeMissesManyRotations checks that a node which was offline during many rotations can renew its certificate.
func TestNodeMissesManyRotations(t *testing.T) {
	t.Parallel()
	began := time.Now().AddDate(0, 0, -10)
	a := authority(t, "shop")
	off := issue(t, a, order, began, trust.Lifetime)
	for day := range 5 {
		a = nextAuthority(t, a, began.AddDate(0, 0, day), time.Hour)
	}
	holder, at := startIssuerOf(t, a)
	node := newPeerAuth(t, off, false).OwnedBy(errOther)
	handshake(t, holder, node.Dial(dialer()))
	require.True(t, node.SawUnknownAuthority())
	_, err := off.bundle.Renew(t.Context(), dialer(), at)
	require.NoError(t, err)
}

// TestRemovalGoesByTheSigner checks that a removal is decided by the signing authority. The time in a certificate has only whole
// seconds, and may come from a wrong clock.
func TestRemovalGoesByTheSigner(t *testing.T) {
	t.Parallel()
	now := time.Now()
	first := authority(t, "shop")
	removed := nextAuthority(t, first, now, time.Hour, stolen.Node)
	meanwhile, back := issue(t, first, stolen, now.Add(time.Second), time.Hour), issue(t, removed, stolen, now, time.Hour)

	_, at := startIssuerOf(t, nextAuthority(t, removed, now, time.Hour))
	_, err := meanwhile.bundle.Renew(t.Context(), dialer(), at)
	require.ErrorContains(t, err, "was removed at", "it got this certificate while the removal was being written")
	_, err = back.bundle.Renew(t.Context(), dialer(), at)
	require.NoError(t, err, "it was let in again right after the removal")

	_, at = startIssuerOf(t, nextAuthority(t, removed, now, time.Hour, stolen.Node))
	for _, gone := range []fixedSource{meanwhile, back} {
		_, err = gone.bundle.Renew(t.Context(), dialer(), at)
		require.ErrorContains(t, err, "was removed at")
	}
}

// TestForgottenAuthorityStaysOut checks that an authority stays untrusted after a later rotation has dropped it from the file.
func TestForgottenAuthorityStaysOut(t *testing.T) {
	t.Parallel()
	const year = 365 * 24 * time.Hour
	began := time.Now().Add(-2 * year)
	second := nextAuthority(t, authority(t, "shop"), began, time.Hour)
	gone := issue(t, second, stolen, began, 10*year)
	holder, _ := startIssuerOf(t, nextAuthority(t, nextAuthority(t, second, began.Add(time.Hour), time.Hour, stolen.Node), time.Now(), time.Hour))
	_, err := holder.Verify(gone.bundle)
	require.ErrorContains(t, err, "not of this cluster")
}

// TestAuthorityOfAnEarlierRelease reads what release 0.2 wrote on 1 January 2025 for two bundles, and then within one second for a
// rotation that gives a hundred years and the removal of stolen.
func TestAuthorityOfAnEarlierRelease(t *testing.T) {
	t.Parallel()
	dir := filepath.Join("testdata", "0.2")
	text, err := os.ReadFile(filepath.Join(dir, "authority.pem"))
	require.NoError(t, err)
	a, err := trust.ParseAuthority(text)
	require.NoError(t, err)
	bundle := func(node string) trust.Source {
		s, err := trust.File(filepath.Join(dir, node+".pem"), slog.New(slog.DiscardHandler))
		require.NoError(t, err)
		return s
	}
	for _, a := range []*trust.Authority{a, nextAuthority(t, a, time.Date(2025, time.February, 1, 0, 0, 0, 0, time.UTC), time.Hour)} {
		holder, at := startIssuerOf(t, a)
		good := requireRenews(t, holder, at, bundle("good"))
		requireOut(t, holder, bundle("stolen"))
		requireOut(t, good, bundle("stolen"))
		gone, err := bundle("stolen").Bundle()
		require.NoError(t, err)
		_, err = gone.Renew(t.Context(), dialer(), at)
		require.ErrorContains(t, err, "node stolen was removed at")
	}
}
