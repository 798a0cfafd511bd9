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
	// handshakeTimeout limits the TLS handshake with another node, which may be frozen. It also limits a whole request for a
	// certificate.
	handshakeTimeout = 2 * time.Second
)

// PeerAuth authenticates a node's incoming and outgoing connections and gossip packets. It gets the node's certificate and keys from a
// Source.
type PeerAuth struct {
	creds      *credentials
	principals *principalSigner
	// links injects network faults when the node runs under the test command "holon chaos". It is nil otherwise.
	links networkFaultInjector
	// insecure makes the node trust every peer that has no certificate.
	insecure bool
	// fromSecret is true if the node's certificates are derived from cluster secrets.
	fromSecret bool
	// checkDialer and the following functions return nil if a process on this machine runs as the same OS user as this process. Each
	// finds that process in a different way: by its connection, its listening address, or the source address of its packets.
	checkDialer                func(net.Conn) error
	checkListener, checkSender func(net.Addr) error
	issuer                     *CertIssuer
	// outdated is set when a peer presents the certificate of a CA that this node does not have. This node has then probably missed a
	// CA rotation.
	outdated atomic.Bool
}

// NewPeerAuth returns the PeerAuth of a node. With insecure, peers need no certificate, which is only for networks where every host is
// trusted.
func NewPeerAuth(s Source, insecure bool) (*PeerAuth, error) {
	creds := &credentials{source: s}
	a := &PeerAuth{
		creds: creds, principals: &principalSigner{creds: creds, now: time.Now},
		insecure: insecure, checkDialer: checkDialerUser, checkListener: checkListenerUser, checkSender: checkSenderUser,
	}
	a.links, _ = s.(networkFaultInjector)
	b, err := a.creds.bundle()
	if err != nil {
		return nil, err
	}
	a.fromSecret = b.fromSecret
	return a, nil
}

// SetCertIssuer makes Accept serve requests for certificates. Without an issuer, such requests are refused with a hint to use another
// node.
func (a *PeerAuth) SetCertIssuer(p *CertIssuer) { a.issuer = p }

// HasSecret reports whether the node authenticates with a secret that all nodes of the cluster share. Each of these nodes can then
// create any certificate.
func (a *PeerAuth) HasSecret() bool { return a.fromSecret }

// Cluster returns the cluster id in this node's certificate, or "" if the certificate cannot be read.
func (a *PeerAuth) Cluster() string {
	b, err := a.creds.bundle()
	if err != nil {
		return ""
	}
	return b.Cluster
}

// SawUnknownAuthority reports whether a peer has presented an unknown CA since the last call. This node has then probably missed a CA
// rotation, and should renew its certificate.
func (a *PeerAuth) SawUnknownAuthority() bool { return a.outdated.Swap(false) }

// AllowsPlaintext reports whether this node may communicate with an address without certificates. Insecure mode allows that for any
// address. Otherwise only loopback addresses qualify, and only if the node uses no shared cluster secret.
func (a *PeerAuth) AllowsPlaintext(to string) bool {
	host, _, err := net.SplitHostPort(to)
	return a.insecure || !a.fromSecret && err == nil && net.ParseIP(host).IsLoopback()
}

// Accept authenticates an incoming connection, on which the caller must have set a deadline. After an error the connection is
// unusable.
//
// Always check [Peer.Rejection] on the result. Accept returns the connection of an untrusted peer without an error, so that the caller
// can send the reason to that peer.
//
// If the peer only requests a certificate, Accept handles the request itself and then returns an error.
func (a *PeerAuth) Accept(c net.Conn) (net.Conn, error) {
	first := make([]byte, 1)
	if _, err := c.Read(first); err != nil {
		return nil, err
	}
	opened := &plainConn{Peeked: Peeked{Conn: c, First: first}, remote: &Peer{}}
	if first[0] != tlsHandshakeRecord {
		opened.remote = a.identifyPlaintextPeer(c)
		return opened, nil
	}
	secured := tls.Server(opened, a.serverConfig(opened.remote))
	if err := secured.HandshakeContext(context.Background()); err != nil { // The connection's deadline limits the handshake.
		return nil, wrapRemoteAlert(err)
	}
	if secured.ConnectionState().NegotiatedProtocol == protocolJoin {
		return nil, cmp.Or(a.serveJoin(secured), net.ErrClosed)
	}
	opened.remote.trustedWithoutCert = sync.OnceValue(func() bool { return a.insecure || !a.fromSecret && a.checkDialer(c) == nil })
	return &tlsConn{Conn: secured, remote: opened.remote}, nil
}

// serverConfig returns the TLS configuration for an incoming connection. A peer with an invalid certificate completes the handshake,
// but is marked as rejected. This node can then send the peer a useful reason, whereas a TLS alert could say only "bad certificate".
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

// identifyPlaintextPeer decides whether to trust a process that has connected without TLS.
func (a *PeerAuth) identifyPlaintextPeer(c net.Conn) *Peer {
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
	if !a.AllowsPlaintext(c.RemoteAddr().String()) {
		hint = a.joinHint()
	}
	return &Peer{rejection: fmt.Errorf("%w (%s)", err, hint)}
}

// joinServerTLSConfig returns the server's TLS configuration for a connection on which another node requests a certificate. The client needs no
// certificate yet. The server also sends its CA certificates, which the client checks against its join token.
func (a *PeerAuth) joinServerTLSConfig() (*tls.Config, error) {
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

// serveJoin serves one request for a certificate, and closes the connection. It returns the issuer's reason for a refusal, which the
// caller of Accept logs at a limited rate.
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

// DialFunc opens a connection, like net.Dialer.DialContext.
type DialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// Dial wraps a DialFunc so that it authenticates the other node by TLS. A node that uses another data dir may have no certificate of
// this cluster. Such a node is dialed again without TLS, and is trusted under the same conditions as in Accept.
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
		_ = c.Close() // No data was sent, so an error does not matter.
		if !a.mayFallBackToPlain(c, handshakeErr) || ctx.Err() != nil {
			if errors.Is(handshakeErr, errOtherCluster) && !errors.Is(handshakeErr, errSecretMismatch) && !a.hasGroupCertificate() {
				handshakeErr = fmt.Errorf("%w (a token lets this one join: holon token create, where that cluster was started)", handshakeErr)
			}
			return nil, fmt.Errorf("authenticate the node at %s: %w", addr, handshakeErr)
		}
		return a.DialPlain(dial)(ctx, network, addr)
	}
}

// DialPlain wraps a DialFunc for a node that is known to have no certificate of this cluster. The connection uses no TLS.
func (a *PeerAuth) DialPlain(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		switch {
		case a.AllowsPlaintext(addr):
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
				_ = c.Close() // No data was sent, so an error does not matter.
				return nil, err
			}
		}
		return &plainConn{Peeked: Peeked{Conn: c}, remote: &Peer{fullyTrusted: true}}, nil
	}
}

// DialModule is like Dial, but also fails if the other node's certificate does not name the module.
func (a *PeerAuth) DialModule(dial DialFunc, module string) DialFunc {
	dial = a.Dial(dial)
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		if peer := PeerOf(c); !peer.Runs(module) {
			_ = c.Close() // No data was sent, so an error does not matter.
			return nil, fmt.Errorf("the certificate of node %s at %s does not name the module %s", peer.Node, addr, module)
		}
		return c, nil
	}
}

// mayFallBackToPlain reports whether to retry without TLS after a failed handshake. An invalid certificate of this cluster, such as an
// expired one, allows no retry.
func (a *PeerAuth) mayFallBackToPlain(c net.Conn, handshakeErr error) bool {
	if !a.AllowsPlaintext(c.RemoteAddr().String()) {
		return false
	}
	// The other node uses a different cluster secret, and would refuse a connection without TLS too. Keep the handshake error, which
	// explains the cause.
	if errors.Is(handshakeErr, errSecretMismatch) && !a.insecure {
		return false
	}
	_, badCert := errors.AsType[*peerCertError](handshakeErr)
	return !badCert || errors.Is(handshakeErr, errOtherCluster)
}

// networkFaultInjector delays and drops traffic between nodes, for the test command "holon chaos". It hooks into PeerAuth because all
// connections and packets between nodes pass through there. The node's Source implements it only under that command. The faults apply
// below TLS, and do not affect who is trusted.
type networkFaultInjector interface {
	Connect(ctx context.Context, addr string, dial func() (net.Conn, error)) (net.Conn, error)
	Drops(from net.Addr) bool
}

// connect opens the underlying connection. Under the command holon chaos, the connection is subject to injected network faults.
func (a *PeerAuth) connect(ctx context.Context, dial DialFunc, network, addr string) (net.Conn, error) {
	if a.links != nil {
		return a.links.Connect(ctx, addr, func() (net.Conn, error) { return dial(ctx, network, addr) })
	}
	return dial(ctx, network, addr)
}

// Trusts reports whether the peer of an open connection would still be accepted with the node's current credentials.
func (a *PeerAuth) Trusts(c net.Conn) bool { return a.creds.trusts(PeerOf(c)) }

// Recheck closes the connections that were authenticated with a shared cluster secret which an operator has since removed. It does
// nothing if no secret was removed. Call it regularly, and from one goroutine.
//
// An open connection has only the certificates that its peer had during the handshake. Recheck therefore first calls reconnect, which
// must open a new connection to every member. Peers that now present a valid certificate keep their old connections, with the calls
// and streams on them. Every other connection that depends on the secret is closed before it carries another byte.
func (a *PeerAuth) Recheck(reconnect func()) { a.creds.reverifyPeers(reconnect) }

// Vouch signs the identity of an authenticated caller, so that other nodes can verify it. This node must run the gateway.
//
// The signature stays valid at least until the deadline, but for 24 hours at most. A zero deadline means 24 hours. If the node's
// credentials cannot be read, the signature is empty, and a receiver that requires a signature reports the error.
func (a *PeerAuth) Vouch(principal contract.Principal, deadline time.Time) contract.Signature {
	return a.principals.sign(principal, deadline)
}

// tlsConfig returns the TLS configuration for both clients and servers. Each side presents its certificate, and verifies the other
// side's certificate against the CAs that it currently trusts. The handshake fills in peer.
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
		MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true, // A resumed session could outlive the trust in its certificate.
		GetCertificate:       func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return pair() },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return pair() },
		ClientAuth:           tls.RequireAnyClientCert,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			if slices.Contains(hello.SupportedProtos, protocolJoin) {
				return a.joinServerTLSConfig()
			}
			return nil, nil //nolint:nilnil // nil selects this configuration
		},
		InsecureSkipVerify: true, //nolint:gosec // VerifyConnection verifies the certificate, which has no host name
		VerifyConnection: func(s tls.ConnectionState) error {
			b, err := a.creds.bundle()
			if err != nil {
				return err
			}
			if peer.Subject, err = b.verifyChain(s.PeerCertificates, time.Now()); err != nil {
				return &peerCertError{err}
			}
			peer.certs = s.PeerCertificates
			a.creds.recordVerifiedPeer(b, peer.certs[0])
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

// joinHint returns advice on how to get a certificate, for the error that is sent to a peer without one. The usual advice is a join
// token. It differs if replicas share a certificate, because such a cluster may have no node that can issue tokens.
func (a *PeerAuth) joinHint() string {
	if a.hasGroupCertificate() {
		return "it needs a bundle from the authority of this node"
	}
	return "a token lets it join: holon token create, where this cluster was started"
}

func (a *PeerAuth) hasGroupCertificate() bool {
	b, err := a.creds.bundle()
	return err == nil && b.Group() != ""
}

// wrapRemoteAlert makes a TLS alert from the peer match net.ErrClosed, so that the caller treats it as a normal close. The alert means
// that the peer has rejected this node's certificate, which the peer reports itself.
func wrapRemoteAlert(err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" {
		return fmt.Errorf("%w: %w", net.ErrClosed, err)
	}
	return err
}

// peerCertError marks an error as caused by the certificate that the peer presented.
type peerCertError struct{ cause error }

func (e *peerCertError) Error() string { return e.cause.Error() }

func (e *peerCertError) Unwrap() error { return e.cause }
