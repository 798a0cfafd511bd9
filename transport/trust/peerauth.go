package trust

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/contract"
)

const (
	// tlsHandshakeRecord is the first byte of a TLS connection.
	tlsHandshakeRecord = 0x16
	// handshakeTimeout is how long a node may take to prove itself: it may be frozen.
	handshakeTimeout = 2 * time.Second
)

// PeerAuth opens connections to other nodes and lets theirs in.
type PeerAuth struct {
	creds      *credentials
	principals *principalSigner
	links      faultyLinks
	// insecure has everybody believed who comes without a certificate.
	insecure bool
	// fromSecret says that the node's certificates come from cluster secrets.
	fromSecret bool
	// checkDialer, listener and sender return nil when the process that has dialled, that listens at an address, or that sends packets from
	// one belongs to this one's user.
	checkDialer                func(net.Conn) error
	checkListener, checkSender func(net.Addr) error
	issuer                     *CertIssuer
	// outdated is set when a node of the cluster has shown an authority that this one does not know.
	outdated atomic.Bool
}

// NewPeerAuth returns the door of a node. Insecure is for networks where everybody is trusted.
func NewPeerAuth(s Source, insecure bool) (*PeerAuth, error) {
	signed, verified := new(signatureCache), new(signatureCache)
	creds := &credentials{source: s, signed: signed, verified: verified}
	a := &PeerAuth{
		creds: creds, principals: &principalSigner{creds: creds, signed: signed, verified: verified, now: time.Now},
		insecure: insecure, checkDialer: checkDialerUser, checkListener: checkListenerUser, checkSender: checkSenderUser,
	}
	a.links, _ = s.(faultyLinks)
	b, err := a.creds.bundle()
	if err != nil {
		return nil, err
	}
	a.fromSecret = b.fromSecret
	return a, nil
}

// SetCertIssuer has a door answer those who ask for a certificate. Without a porter they are sent to others.
func (a *PeerAuth) SetCertIssuer(p *CertIssuer) { a.issuer = p }

// HasSecret reports whether the node has a cluster secret. Every node that it trusts can then make any certificate.
func (a *PeerAuth) HasSecret() bool { return a.fromSecret }

// Cluster returns the one that this node's certificate is for, empty while it cannot be read.
func (a *PeerAuth) Cluster() string {
	b, err := a.creds.bundle()
	if err != nil {
		return ""
	}
	return b.Cluster
}

// Outdated reports whether another node has shown an authority that this one does not know, since it was last asked.
func (a *PeerAuth) Outdated() bool { return a.outdated.Swap(false) }

// Plain reports whether an address may be spoken to without certificates: on this machine, or where everybody is trusted. A node with a
// cluster secret makes no exception for its machine.
func (a *PeerAuth) Plain(to string) bool {
	host, _, err := net.SplitHostPort(to)
	return a.insecure || !a.fromSecret && err == nil && net.ParseIP(host).IsLoopback()
}

// Accept finds out who has dialled. Its error means that the connection is of no use; a stranger's is there, to be told why it is
// not welcome. The caller has set a deadline.
func (a *PeerAuth) Accept(c net.Conn) (net.Conn, error) {
	first := make([]byte, 1)
	if _, err := c.Read(first); err != nil {
		return nil, err
	}
	opened := &plainConn{Peeked: Peeked{Conn: c, First: first}, remote: &Peer{}}
	if first[0] != tlsHandshakeRecord {
		opened.remote = a.plainPeer(c)
		return opened, nil
	}
	secured := tls.Server(opened, a.serverConfig(opened.remote))
	if err := secured.HandshakeContext(context.Background()); err != nil { // its deadline is the connection's
		return nil, wrapRemoteAlert(err)
	}
	if secured.ConnectionState().NegotiatedProtocol == protocolJoin {
		return nil, cmp.Or(a.serveJoin(secured), net.ErrClosed)
	}
	opened.remote.trustedWithoutCert = sync.OnceValue(func() bool { return a.insecure || !a.fromSecret && a.checkDialer(c) == nil })
	return &tlsConn{Conn: secured, remote: opened.remote}, nil
}

// serverConfig is config for who has dialled. One whose certificate does not count gets through the handshake as a stranger: TLS could say no
// more than that it is a bad one.
func (a *PeerAuth) serverConfig(peer *Peer) *tls.Config {
	c := a.tlsConfig(peer)
	verify := c.VerifyConnection
	c.VerifyConnection = func(s tls.ConnectionState) error {
		err := verify(s)
		certErr, ok := errors.AsType[*peerCertError](err)
		if !ok {
			return err
		}
		*peer = Peer{rejection: certErr}
		if errors.Is(err, errOtherCluster) && !errors.Is(err, errSecretMismatch) {
			peer.rejection = fmt.Errorf("%w (%s)", err, a.joinHint())
		}
		return nil
	}
	return c
}

// plainPeer decides on a process that shows no certificate.
func (a *PeerAuth) plainPeer(c net.Conn) *Peer {
	if a.insecure {
		return &Peer{fullyTrusted: true}
	}
	if a.fromSecret {
		return &Peer{rejection: errors.New("it shows no certificate: give it the cluster_secret of this node")}
	}
	err := a.checkDialer(c)
	if err == nil {
		return &Peer{fullyTrusted: true}
	}
	hint := "run it as the user of this node, or with its data dir"
	if !a.Plain(c.RemoteAddr().String()) {
		hint = a.joinHint()
	}
	return &Peer{rejection: fmt.Errorf("%w (%s)", err, hint)}
}

// joinConfig is the config of a door for those who ask for a certificate: they may have none, and get to see the authority's, which
// their token names.
func (a *PeerAuth) joinConfig() (*tls.Config, error) {
	b, err := a.creds.bundle()
	if err != nil {
		return nil, err
	}
	pair := b.tlsCert
	for _, c := range b.authorities() {
		pair.Certificate = append(slices.Clip(pair.Certificate), c.Raw)
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true, NextProtos: []string{protocolJoin},
		Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequestClientCert,
	}, nil
}

// serveJoin answers one question. Its error says why there is no certificate; whoever let the connection in logs it, and not too often.
func (a *PeerAuth) serveJoin(c *tls.Conn) error {
	var req joinRequest
	if err := json.NewDecoder(io.LimitReader(c, maxJoinRequestBytes)).Decode(&req); err != nil {
		return fmt.Errorf("read the join request: %w", err)
	}
	reply := joinReply{Refused: "this node does not have the key of the cluster's authority: " +
		"join by a node of the data dir where the token was made"}
	var refused error
	if a.issuer != nil {
		reply, refused = a.issuer.handle(&req, c.ConnectionState().PeerCertificates, c.RemoteAddr())
	}
	return errors.Join(refused, json.NewEncoder(c).Encode(reply), c.Close())
}

// DialFunc connects, as that of a net.Dialer does.
type DialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// Dial returns what connects to other nodes and makes sure who they are. Nodes that cannot prove it, of releases before there were
// certificates and of other data dirs, are believed where Accept would.
func (a *PeerAuth) Dial(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := a.connect(ctx, dial, network, addr)
		if err != nil {
			return nil, err
		}
		peer := &Peer{}
		secured := tls.Client(c, a.tlsConfig(peer))
		handshakeCtx, cancel := context.WithTimeout(ctx, handshakeTimeout)
		handshakeErr := secured.HandshakeContext(handshakeCtx)
		cancel()
		if handshakeErr == nil {
			return &tlsConn{Conn: secured, remote: peer}, nil
		}
		_ = c.Close() // nothing was said on it
		if !a.mayFallBackToPlain(c, handshakeErr) || ctx.Err() != nil {
			if errors.Is(handshakeErr, errOtherCluster) && !errors.Is(handshakeErr, errSecretMismatch) && !a.inGroup() {
				handshakeErr = fmt.Errorf("%w (a token lets this one join: holon token create, where that cluster was started)", handshakeErr)
			}
			return nil, fmt.Errorf("authenticate the node at %s: %w", addr, handshakeErr)
		}
		return a.DialPlain(dial)(ctx, network, addr)
	}
}

// DialPlain is Dial for a node that is known to have no certificate of this cluster.
func (a *PeerAuth) DialPlain(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		switch {
		case a.Plain(addr):
		case a.fromSecret:
			return nil, fmt.Errorf("%s has no cluster_secret in common with this node", addr)
		default:
			return nil, fmt.Errorf("%s has no certificate of this cluster, and is on another machine", addr)
		}
		c, err := a.connect(ctx, dial, network, addr)
		if err != nil {
			return nil, err
		}
		if !a.insecure {
			if err := a.checkListener(c.RemoteAddr()); err != nil {
				_ = c.Close() // nothing was said on it
				return nil, err
			}
		}
		return &plainConn{Peeked: Peeked{Conn: c}, remote: &Peer{fullyTrusted: true}}, nil
	}
}

// DialModule is Dial for calls to a module: a node that cannot prove to have it is not spoken to.
func (a *PeerAuth) DialModule(dial DialFunc, module string) DialFunc {
	dial = a.Dial(dial)
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		if peer := PeerOf(c); !peer.Runs(module) {
			_ = c.Close() // nothing was said on it
			return nil, fmt.Errorf("the certificate of node %s at %s does not name the module %s", peer.Node, addr, module)
		}
		return c, nil
	}
}

// mayFallBackToPlain reports whether it makes sense to go on without certificates with a peer that has failed to prove itself.
func (a *PeerAuth) mayFallBackToPlain(c net.Conn, handshakeErr error) bool {
	if !a.Plain(c.RemoteAddr().String()) {
		return false
	}
	if errors.Is(handshakeErr, errSecretMismatch) && !a.insecure { // a node with a secret would refuse it, and this says why
		return false
	}
	_, badCert := errors.AsType[*peerCertError](handshakeErr)
	return !badCert || errors.Is(handshakeErr, errOtherCluster)
}

// faultyLinks is what the Source of a node of holon chaos also implements. All connections and packets between nodes pass the door, so this
// is the one place to delay and cut them. The links lie below TLS, and have no say in who is trusted.
type faultyLinks interface {
	Connect(ctx context.Context, addr string, dial func() (net.Conn, error)) (net.Conn, error)
	Drops(from net.Addr) bool
}

// connect opens the connection below TLS.
func (a *PeerAuth) connect(ctx context.Context, dial DialFunc, network, addr string) (net.Conn, error) {
	if a.links != nil {
		return a.links.Connect(ctx, addr, func() (net.Conn, error) { return dial(ctx, network, addr) })
	}
	return dial(ctx, network, addr)
}

// Trusts reports whether the other end of a connection would still be let in.
func (a *PeerAuth) Trusts(c net.Conn) bool { return a.creds.trusts(PeerOf(c)) }

// Recheck ends the connections that rest on a cluster secret which this node has dropped, and does nothing where there is none. Call it
// regularly, and from one goroutine.
//
// A connection shows the certificates that its peer had when it was opened. So greet is called first, to connect to all members anew.
// Those that have a good certificate by now keep their old connections, with the calls and streams on them. Any other connection ends
// before it carries another byte.
func (a *PeerAuth) Recheck(reconnect func()) { a.creds.recheck(reconnect) }

// Vouch returns the word of this node, which is a gateway, for somebody. It is empty where the node has lost its certificate: who wants
// one says so.
func (a *PeerAuth) Vouch(principal contract.Principal, deadline time.Time) contract.Signature {
	return a.principals.sign(principal, deadline)
}

// tlsConfig is for both sides: they show their certificates, and look at the other's against what is believed now.
func (a *PeerAuth) tlsConfig(peer *Peer) *tls.Config {
	pair := func() (*tls.Certificate, error) {
		b, err := a.creds.bundle()
		if err != nil {
			return nil, err
		}
		peer.creds, peer.principals, peer.localBundle = a.creds, a.principals, b
		return &b.tlsCert, nil
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true, // a session would outlive the trust in its certificate
		GetCertificate:       func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return pair() },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return pair() },
		ClientAuth:           tls.RequireAnyClientCert,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			if slices.Contains(hello.SupportedProtos, protocolJoin) {
				return a.joinConfig()
			}
			return nil, nil //nolint:nilnil // this one
		},
		InsecureSkipVerify: true, //nolint:gosec // VerifyConnection does it, without host names
		VerifyConnection: func(s tls.ConnectionState) error {
			b, err := a.creds.bundle()
			if err != nil {
				return err
			}
			if peer.Subject, err = b.verify(s.PeerCertificates, time.Now()); err != nil {
				return &peerCertError{err}
			}
			peer.certs = s.PeerCertificates
			a.creds.confirm(b, peer.certs[0])
			for _, c := range peer.certs[:min(len(peer.certs), maxForwardedCerts)] {
				peer.chain += string(c.Raw)
			}
			if slices.ContainsFunc(peer.certs[1:], func(c *x509.Certificate) bool { return c.IsCA && !b.hasCertificate(c) }) {
				a.outdated.Store(true)
			}
			return nil
		},
	}
}

// joinHint is what to do for a node without a certificate of this cluster. Where groups have certificates, no node may have the key for tokens.
func (a *PeerAuth) joinHint() string {
	if a.inGroup() {
		return "it needs a bundle from the authority of this node"
	}
	return "a token lets it join: holon token create, where this cluster was started"
}

func (a *PeerAuth) inGroup() bool {
	b, err := a.creds.bundle()
	return err == nil && b.Group() != ""
}

// wrapRemoteAlert tells a peer that went away from one that failed: it has seen a certificate that it does not believe, and says so itself.
func wrapRemoteAlert(err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" {
		return fmt.Errorf("%w: %w", net.ErrClosed, err)
	}
	return err
}

// peerCertError says what is wrong with the certificate that a peer has shown.
type peerCertError struct{ cause error }

func (e *peerCertError) Error() string { return e.cause.Error() }

func (e *peerCertError) Unwrap() error { return e.cause }
