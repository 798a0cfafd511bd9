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
	// recordHandshake is the first byte of a TLS connection.
	recordHandshake = 0x16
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
	// derived says that the node's certificates come from cluster secrets.
	derived bool
	// caller, listener and sender return nil when the process that has dialled, that listens at an address, or that sends packets from
	// one belongs to this one's user.
	caller           func(net.Conn) error
	listener, sender func(net.Addr) error
	porter           *CertIssuer
	// outdated is set when a node of the cluster has shown an authority that this one does not know.
	outdated atomic.Bool
}

// NewPeerAuth returns the door of a node. Insecure is for networks where everybody is trusted.
func NewPeerAuth(s Source, insecure bool) (*PeerAuth, error) {
	signed, verified := new(words), new(words)
	creds := &credentials{source: s, signed: signed, verified: verified}
	d := &PeerAuth{
		creds: creds, principals: &principalSigner{creds: creds, signed: signed, verified: verified, now: time.Now},
		insecure: insecure, caller: sameCaller, listener: sameListener, sender: sameSender,
	}
	d.links, _ = s.(faultyLinks)
	b, err := d.creds.bundle()
	if err != nil {
		return nil, err
	}
	d.derived = b.derived
	return d, nil
}

// SetCertIssuer has a door answer those who ask for a certificate. Without a porter they are sent to others.
func (d *PeerAuth) SetCertIssuer(p *CertIssuer) { d.porter = p }

// HasSecret reports whether the node has a cluster secret. Every node that it trusts can then make any certificate.
func (d *PeerAuth) HasSecret() bool { return d.derived }

// Cluster returns the one that this node's certificate is for, empty while it cannot be read.
func (d *PeerAuth) Cluster() string {
	b, err := d.creds.bundle()
	if err != nil {
		return ""
	}
	return b.Cluster
}

// Outdated reports whether another node has shown an authority that this one does not know, since it was last asked.
func (d *PeerAuth) Outdated() bool { return d.outdated.Swap(false) }

// Plain reports whether an address may be spoken to without certificates: on this machine, or where everybody is trusted. A node with a
// cluster secret makes no exception for its machine.
func (d *PeerAuth) Plain(to string) bool {
	host, _, err := net.SplitHostPort(to)
	return d.insecure || !d.derived && err == nil && net.ParseIP(host).IsLoopback()
}

// Accept finds out who has dialled. Its error means that the connection is of no use; a stranger's is there, to be told why it is
// not welcome. The caller has set a deadline.
func (d *PeerAuth) Accept(c net.Conn) (net.Conn, error) {
	first := make([]byte, 1)
	if _, err := c.Read(first); err != nil {
		return nil, err
	}
	opened := &plain{Peeked: Peeked{Conn: c, First: first}, who: &Peer{}}
	if first[0] != recordHandshake {
		opened.who = d.unproved(c)
		return opened, nil
	}
	secured := tls.Server(opened, d.receiving(opened.who))
	if err := secured.HandshakeContext(context.Background()); err != nil { // its deadline is the connection's
		return nil, left(err)
	}
	if secured.ConnectionState().NegotiatedProtocol == protocolJoin {
		return nil, cmp.Or(d.attend(secured), net.ErrClosed)
	}
	opened.who.near = sync.OnceValue(func() bool { return d.insecure || !d.derived && d.caller(c) == nil })
	return &proved{Conn: secured, who: opened.who}, nil
}

// receiving is config for who has dialled. One whose certificate does not count gets through the handshake as a stranger: TLS could say no
// more than that it is a bad one.
func (d *PeerAuth) receiving(who *Peer) *tls.Config {
	c := d.config(who)
	verify := c.VerifyConnection
	c.VerifyConnection = func(s tls.ConnectionState) error {
		err := verify(s)
		unproved, ok := errors.AsType[*unprovedError](err)
		if !ok {
			return err
		}
		*who = Peer{stranger: unproved}
		if errors.Is(err, errStranger) && !errors.Is(err, errSecret) {
			who.stranger = fmt.Errorf("%w (%s)", err, d.joinHint())
		}
		return nil
	}
	return c
}

// unproved decides on a process that shows no certificate.
func (d *PeerAuth) unproved(c net.Conn) *Peer {
	if d.insecure {
		return &Peer{believed: true}
	}
	if d.derived {
		return &Peer{stranger: errors.New("it shows no certificate: give it the cluster_secret of this node")}
	}
	err := d.caller(c)
	if err == nil {
		return &Peer{believed: true}
	}
	hint := "run it as the user of this node, or with its data dir"
	if !d.Plain(c.RemoteAddr().String()) {
		hint = d.joinHint()
	}
	return &Peer{stranger: fmt.Errorf("%w (%s)", err, hint)}
}

// joining is the config of a door for those who ask for a certificate: they may have none, and get to see the authority's, which
// their token names.
func (d *PeerAuth) joining() (*tls.Config, error) {
	b, err := d.creds.bundle()
	if err != nil {
		return nil, err
	}
	pair := b.pair
	for _, c := range b.authorities() {
		pair.Certificate = append(slices.Clip(pair.Certificate), c.Raw)
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true, NextProtos: []string{protocolJoin},
		Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequestClientCert,
	}, nil
}

// attend answers one question. Its error says why there is no certificate; whoever let the connection in logs it, and not too often.
func (d *PeerAuth) attend(c *tls.Conn) error {
	var q joinRequest
	if err := json.NewDecoder(io.LimitReader(c, maxJoin)).Decode(&q); err != nil {
		return fmt.Errorf("a node that wants to join: %w", err)
	}
	reply := joinReply{Refused: "this node does not have the key of the cluster's authority: " +
		"join by a node of the data dir where the token was made"}
	var refused error
	if d.porter != nil {
		reply, refused = d.porter.answer(&q, c.ConnectionState().PeerCertificates, c.RemoteAddr())
	}
	return errors.Join(refused, json.NewEncoder(c).Encode(reply), c.Close())
}

// DialFunc connects, as that of a net.Dialer does.
type DialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// Dial returns what connects to other nodes and makes sure who they are. Nodes that cannot prove it, of releases before there were
// certificates and of other data dirs, are believed where Accept would.
func (d *PeerAuth) Dial(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := d.connect(ctx, dial, network, addr)
		if err != nil {
			return nil, err
		}
		who := &Peer{}
		secured := tls.Client(c, d.config(who))
		within, done := context.WithTimeout(ctx, handshakeTimeout)
		unproved := secured.HandshakeContext(within)
		done()
		if unproved == nil {
			return &proved{Conn: secured, who: who}, nil
		}
		_ = c.Close() // nothing was said on it
		if !d.mayBePlain(c, unproved) || ctx.Err() != nil {
			if errors.Is(unproved, errStranger) && !errors.Is(unproved, errSecret) && !d.inGroup() {
				unproved = fmt.Errorf("%w (a token lets this one join: holon token create, where that cluster was started)", unproved)
			}
			return nil, fmt.Errorf("make sure who answers at %s: %w", addr, unproved)
		}
		return d.DialPlain(dial)(ctx, network, addr)
	}
}

// DialPlain is Dial for a node that is known to have no certificate of this cluster.
func (d *PeerAuth) DialPlain(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		switch {
		case d.Plain(addr):
		case d.derived:
			return nil, fmt.Errorf("%s has no cluster_secret in common with this node", addr)
		default:
			return nil, fmt.Errorf("%s has no certificate of this cluster, and is on another machine", addr)
		}
		c, err := d.connect(ctx, dial, network, addr)
		if err != nil {
			return nil, err
		}
		if !d.insecure {
			if err := d.listener(c.RemoteAddr()); err != nil {
				_ = c.Close() // nothing was said on it
				return nil, err
			}
		}
		return &plain{Peeked: Peeked{Conn: c}, who: &Peer{believed: true}}, nil
	}
}

// DialModule is Dial for calls to a module: a node that cannot prove to have it is not spoken to.
func (d *PeerAuth) DialModule(dial DialFunc, module string) DialFunc {
	dial = d.Dial(dial)
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		if who := PeerOf(c); !who.Runs(module) {
			_ = c.Close() // nothing was said on it
			return nil, fmt.Errorf("the certificate of node %s at %s does not name the module %s", who.Node, addr, module)
		}
		return c, nil
	}
}

// mayBePlain reports whether it makes sense to go on without certificates with a peer that has failed to prove itself.
func (d *PeerAuth) mayBePlain(c net.Conn, why error) bool {
	if !d.Plain(c.RemoteAddr().String()) {
		return false
	}
	if errors.Is(why, errSecret) && !d.insecure { // a node with a secret would refuse it, and this says why
		return false
	}
	_, shown := errors.AsType[*unprovedError](why)
	return !shown || errors.Is(why, errStranger)
}

// faultyLinks is what the Source of a node of holon chaos also implements. All connections and packets between nodes pass the door, so this
// is the one place to delay and cut them. The links lie below TLS, and have no say in who is trusted.
type faultyLinks interface {
	Connect(ctx context.Context, addr string, dial func() (net.Conn, error)) (net.Conn, error)
	Drops(from net.Addr) bool
}

// connect opens the connection below TLS.
func (d *PeerAuth) connect(ctx context.Context, dial DialFunc, network, addr string) (net.Conn, error) {
	if d.links != nil {
		return d.links.Connect(ctx, addr, func() (net.Conn, error) { return dial(ctx, network, addr) })
	}
	return dial(ctx, network, addr)
}

// Trusts reports whether the other end of a connection would still be let in.
func (d *PeerAuth) Trusts(c net.Conn) bool { return d.creds.trusts(PeerOf(c)) }

// Recheck ends the connections that rest on a cluster secret which this node has dropped, and does nothing where there is none. Call it
// regularly, and from one goroutine.
//
// A connection shows the certificates that its peer had when it was opened. So greet is called first, to connect to all members anew.
// Those that have a good certificate by now keep their old connections, with the calls and streams on them. Any other connection ends
// before it carries another byte.
func (d *PeerAuth) Recheck(greet func()) { d.creds.recheck(greet) }

// Vouch returns the word of this node, which is a gateway, for somebody. It is empty where the node has lost its certificate: who wants
// one says so.
func (d *PeerAuth) Vouch(who contract.Principal, deadline time.Time) contract.Signature {
	return d.principals.sign(who, deadline)
}

// config is for both sides: they show their certificates, and look at the other's against what is believed now.
func (d *PeerAuth) config(who *Peer) *tls.Config {
	pair := func() (*tls.Certificate, error) {
		b, err := d.creds.bundle()
		if err != nil {
			return nil, err
		}
		who.creds, who.principals, who.own = d.creds, d.principals, b
		return &b.pair, nil
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true, // a session would outlive the trust in its certificate
		GetCertificate:       func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return pair() },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return pair() },
		ClientAuth:           tls.RequireAnyClientCert,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			if slices.Contains(hello.SupportedProtos, protocolJoin) {
				return d.joining()
			}
			return nil, nil //nolint:nilnil // this one
		},
		InsecureSkipVerify: true, //nolint:gosec // VerifyConnection does it, without host names
		VerifyConnection: func(s tls.ConnectionState) error {
			b, err := d.creds.bundle()
			if err != nil {
				return err
			}
			if who.Subject, err = b.verify(s.PeerCertificates, time.Now()); err != nil {
				return &unprovedError{err}
			}
			who.shown = s.PeerCertificates
			d.creds.confirm(b, who.shown[0])
			for _, c := range who.shown[:min(len(who.shown), maxPassedOn)] {
				who.chain += string(c.Raw)
			}
			if slices.ContainsFunc(who.shown[1:], func(c *x509.Certificate) bool { return c.IsCA && !b.knows(c) }) {
				d.outdated.Store(true)
			}
			return nil
		},
	}
}

// joinHint is what to do for a node without a certificate of this cluster. Where groups have certificates, no node may have the key for tokens.
func (d *PeerAuth) joinHint() string {
	if d.inGroup() {
		return "it needs a bundle from the authority of this node"
	}
	return "a token lets it join: holon token create, where this cluster was started"
}

func (d *PeerAuth) inGroup() bool {
	b, err := d.creds.bundle()
	return err == nil && b.Group() != ""
}

// left tells a peer that went away from one that failed: it has seen a certificate that it does not believe, and says so itself.
func left(err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" {
		return fmt.Errorf("%w: %w", net.ErrClosed, err)
	}
	return err
}

// unprovedError says what is wrong with the certificate that a peer has shown.
type unprovedError struct{ why error }

func (e *unprovedError) Error() string { return e.why.Error() }

func (e *unprovedError) Unwrap() error { return e.why }
