package trust_test

import (
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/peers/trust"
)

// secrets is a node's list of secrets, which a test replaces while the node runs.
type secrets struct {
	mu   sync.Mutex
	list string
	err  error
	log  bytes.Buffer
}

func (s *secrets) set(list ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = strings.Join(list, "\n")
}

func (s *secrets) read() (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.list, s.err
}

func fromSecrets(t *testing.T, who trust.Subject, list ...string) (trust.Source, *secrets) {
	t.Helper()
	s := new(secrets)
	s.set(list...)
	source, err := trust.FromSecrets(s.read, who, slog.New(slog.NewTextHandler(&s.log, nil)))
	require.NoError(t, err)
	return source, s
}

// newSecretAuth returns a PeerAuth with cluster secrets, for which all local processes count as its own user's.
func newSecretAuth(t *testing.T, who trust.Subject, list ...string) (*trust.PeerAuth, *secrets) {
	t.Helper()
	source, s := fromSecrets(t, who, list...)
	return newPeerAuth(t, source, false).OwnedBy(nil), s
}

func bundleOf(t *testing.T, s trust.Source) *trust.Bundle {
	t.Helper()
	b, err := s.Bundle()
	require.NoError(t, err)
	return b
}

// TestSecretDerivation pins the derivation. The expected values were computed with Python's hmac and with OpenSSL.
func TestSecretDerivation(t *testing.T) {
	t.Parallel()
	source, _ := fromSecrets(t, order, "hlns1.q7zk3mfxw2d5rbv6jhn4tycg2eu7ops5ail3xkw6dzq4mbr2vfja")
	text, err := bundleOf(t, source).Authorities()
	require.NoError(t, err)
	block, _ := pem.Decode(text)
	root, err := x509.ParseCertificate(block.Bytes)
	require.NoError(t, err)
	require.Equal(t, "8c09917ef5a8e90ee5b5af5ddffcf0513246b87fafa20c5fe41b6a94ba9473ee", hex.EncodeToString(root.PublicKey.(ed25519.PublicKey)))
	require.Equal(t, "CN=holon cluster secret", root.Subject.String())
	require.Equal(t, "secret", bundleOf(t, source).Cluster)
	require.Equal(t, uint32(0xba667178), newPeerAuth(t, source, false).Key())
}

// TestOneSecretInCommon tries every pair of lists, on loopback and as one user.
func TestOneSecretInCommon(t *testing.T) {
	t.Parallel()
	a, b, c := trust.NewSecret(), trust.NewSecret(), trust.NewSecret()
	lists := [][]string{{a}, {b}, {a, b}, {b, a}, {c, b}}
	for _, one := range lists {
		for _, other := range lists {
			server, _ := newSecretAuth(t, admin, one...)
			client, _ := newSecretAuth(t, order, other...)
			m := handshake(t, server, client.Dial(dialer()))
			common := false
			for _, key := range server.Keys() {
				if sealed, ok := client.Seal([]byte("ping"), key); ok {
					_, err := server.Open(sealed, nil)
					require.NoError(t, err)
					common = true
				}
			}
			shared := strings.Contains(strings.Join(one, ","), other[0]) || strings.Contains(strings.Join(one, ","), other[len(other)-1])
			require.Equal(t, shared, common)
			if !shared {
				require.ErrorContains(t, m.dialErr, "it has another cluster_secret than this node")
				require.NotContains(t, m.dialErr.Error(), "token")
				continue
			}
			require.NoError(t, errors.Join(m.dialErr, m.acceptErr))
			require.Equal(t, order, trust.PeerOf(m.acceptor).Subject)
			gw, _ := newSecretAuth(t, front, other...)
			_, proved, err := server.VerifiedPeer(order).Admit(ada, gw.Vouch(ada, time.Time{}))
			require.NoError(t, err)
			require.Equal(t, trust.Signed, proved)
		}
	}
}

func TestSecretRequiresCertificates(t *testing.T) {
	t.Parallel()
	secret := trust.NewSecret()
	strict, _ := newSecretAuth(t, admin, secret)
	without := newPeerAuth(t, trust.Issued(authority(t, "shop"), order), false).OwnedBy(nil)
	here := &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}

	require.ErrorContains(t, handshake(t, strict, without.Dial(dialer())).dialErr, "it has a cluster_secret, and this node has none")
	require.ErrorContains(t, handshake(t, without, strict.Dial(dialer())).dialErr, "this node has a cluster_secret, and that one has none")
	require.ErrorContains(t, trust.PeerOf(handshake(t, strict, dialer()).acceptor).Rejection(), "give it the cluster_secret of this node")
	_, err := strict.Open([]byte("ping"), here)
	require.ErrorContains(t, err, "lacks the cluster_secret")

	source, _ := fromSecrets(t, admin, secret)
	moving := newPeerAuth(t, source, true)
	m := handshake(t, moving, newPeerAuth(t, trust.Issued(authority(t, "shop"), order), true).Dial(dialer()))
	require.NoError(t, errors.Join(m.dialErr, trust.PeerOf(m.acceptor).Rejection()))
	_, err = moving.Open([]byte("ping"), here)
	require.NoError(t, err)
}

// TestCertificateOfAnotherKey: certificates are public, and showing a good one behind one's own proves nothing.
func TestCertificateOfAnotherKey(t *testing.T) {
	t.Parallel()
	secret := trust.NewSecret()
	member, _ := fromSecrets(t, order, secret)
	outsider, _ := fromSecrets(t, order, trust.NewSecret())
	client, _ := newSecretAuth(t, admin, secret)
	m := handshake(t, newPeerAuth(t, fixedSource{bundleOf(t, outsider).WithCertsOf(bundleOf(t, member))}, false), client.Dial(dialer()))
	require.ErrorContains(t, m.dialErr, "another cluster_secret")
}

// connect returns both ends of a connection that stays open.
func connect(t *testing.T, server, client *trust.PeerAuth) (accepted, dialled net.Conn) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()
	var acceptErr error
	var done sync.WaitGroup
	done.Go(func() {
		if accepted, acceptErr = ln.Accept(); acceptErr == nil {
			accepted, acceptErr = server.Accept(accepted)
		}
	})
	dialled, err = client.Dial(dialer())(t.Context(), "tcp", ln.Addr().String())
	done.Wait()
	require.NoError(t, errors.Join(err, acceptErr))
	t.Cleanup(func() { _, _ = accepted.Close(), dialled.Close() })
	return accepted, dialled
}

func carries(from, to net.Conn) error {
	_, err := from.Write([]byte{1})
	if err == nil {
		_, err = io.ReadFull(to, make([]byte, 1))
	}
	return err
}

// TestConnectionsOverRotation checks that an old connection stays open if its peer now has the new secret, and otherwise ends in both
// directions.
func TestConnectionsOverRotation(t *testing.T) {
	t.Parallel()
	old, next := trust.NewSecret(), trust.NewSecret()
	here, mine := newSecretAuth(t, admin, old)
	good, its := newSecretAuth(t, order, old)
	behind, _ := newSecretAuth(t, order, old) // Having the same name does not help this node.
	fromGood, atGood := connect(t, here, good)
	fromBehind, atBehind := connect(t, here, behind)
	servedBehind, toBehind := connect(t, behind, here)

	mine.set(old, next)
	its.set(next, old)
	here.Recheck(func() { t.Error("nothing was dropped") })
	require.NoError(t, carries(atBehind, fromBehind))

	mine.set(next)
	here.Recheck(func() { connect(t, good, here) })
	here.Recheck(func() { t.Error("once is enough") })
	require.True(t, here.Trusts(fromGood))
	require.NoError(t, errors.Join(carries(atGood, fromGood), carries(fromGood, atGood)))
	require.False(t, here.Trusts(fromBehind))
	require.ErrorContains(t, carries(atBehind, fromBehind), "dropped")
	require.ErrorContains(t, carries(toBehind, servedBehind), "dropped")
}

// TestIdentitiesOverRotation checks that a gateway does not reuse a signature that it cached under the old secret.
func TestIdentitiesOverRotation(t *testing.T) {
	t.Parallel()
	old, next := trust.NewSecret(), trust.NewSecret()
	gw, its := newSecretAuth(t, front, old)
	last, mine := newSecretAuth(t, users, old, next)
	before := gw.Vouch(ada, time.Time{})
	_, _, err := last.VerifiedPeer(order).Admit(ada, before)
	require.NoError(t, err)
	its.set(old, next)
	mine.set(next)
	gw.Keys() // as gossip does all the time
	last.Keys()
	_, _, err = last.VerifiedPeer(order).Admit(ada, gw.Vouch(ada, time.Time{}))
	require.NoError(t, err)
	_, _, err = last.VerifiedPeer(order).Admit(ada, before)
	require.ErrorContains(t, err, "another cluster_secret")
}

func TestDroppedGossipKey(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		old, next := trust.NewSecret(), trust.NewSecret()
		here, mine := newSecretAuth(t, admin, old, next)
		sender, _ := newSecretAuth(t, order, old)
		sealed, _ := sender.Seal([]byte("ping"), sender.Key())
		mine.set(next)
		require.NotContains(t, here.Keys(), sender.Key())
		_, err := here.Open(sealed, nil)
		require.NoError(t, err, "others have not heard of it yet")
		<-time.After(10 * time.Second)
		_, err = here.Open(sealed, nil)
		require.ErrorContains(t, err, "a cluster_secret that this node does not have")
	})
}

func TestBadNewSecret(t *testing.T) {
	t.Parallel()
	secret := trust.NewSecret()
	source, s := fromSecrets(t, order, secret)
	before := bundleOf(t, source)
	s.set(secret, "hunter2")
	require.Same(t, before, bundleOf(t, source))
	require.Same(t, before, bundleOf(t, source))
	require.Equal(t, 1, strings.Count(s.log.String(), "continuing with the old ones\" setting=cluster_secret err=\"secret 2 of 2 is too short"), s.log.String())
	s.err = errors.New("there is no file")
	require.Same(t, before, bundleOf(t, source))
	require.Contains(t, s.log.String(), "there is no file")
	s.err = nil
	s.set(trust.NewSecret())
	require.NotSame(t, before, bundleOf(t, source))
	require.Contains(t, s.log.String(), "none of the old secrets is left")
	require.NotRegexp(t, "hunter2|hlns1", s.log.String())
}
