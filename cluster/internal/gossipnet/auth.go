package gossipnet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"

	"holon/transport/runtime/peers/trust"
)

// AuthTransport lets only authenticated nodes reach memberlist. It authenticates each connection and decrypts each packet. It encrypts
// outgoing packets, except for nodes on the same machine that have no key in common with this node.
type AuthTransport struct {
	*Transport
	auth          *trust.PeerAuth
	peers         Peers
	reportRefusal func(reason string, err error, from net.Addr)

	// mu guards handshaking, which lists the connections whose peer is not authenticated yet, oldest first.
	mu          sync.Mutex
	handshaking []net.Conn
	packets     chan *memberlist.Packet
	streams     chan net.Conn
	// readCtx ends when Shutdown has closed the ports.
	readCtx     context.Context
	stopReading context.CancelFunc
	group       sync.WaitGroup
}

const (
	// handshakeTimeout is how long a connecting peer has to authenticate itself.
	handshakeTimeout = 3 * time.Second
	// MaxHandshakes limits the concurrent handshakes, so that unauthenticated clients cannot use up this process's file descriptors.
	MaxHandshakes = 128
)

// Peers reports which encryption keys the cluster's members accept for gossip.
type Peers interface {
	// KeysOf returns the keys that a node accepts. known is false for a node that is not a member.
	KeysOf(gossipName string) (keys []uint32, known bool)
	// SharesKey reports whether the member at a gossip address accepts one of keys.
	SharesKey(addr string, keys []uint32) bool
}

// The reasons for which AuthTransport refuses a connection or a packet. They are values of a metric's label.
const (
	ReasonUnproved = "unproved"
	ReasonCrowded  = "crowded"
)

// NewAuthTransport wraps base and starts the goroutines that read from it, which Shutdown ends. The transport calls refuse for each
// connection and packet that it refuses.
func NewAuthTransport(base *Transport, auth *trust.PeerAuth, peers Peers, refuse func(reason string, err error, from net.Addr)) *AuthTransport {
	transport := &AuthTransport{
		Transport: base, auth: auth, peers: peers, reportRefusal: refuse,
		packets: make(chan *memberlist.Packet), streams: make(chan net.Conn),
	}
	transport.readCtx, transport.stopReading = context.WithCancel(context.WithoutCancel(base.runCtx)) // keep reading until the ports are closed
	transport.group.Go(transport.readPackets)
	transport.group.Go(transport.acceptStreams)
	return transport
}

func (t *AuthTransport) PacketCh() <-chan *memberlist.Packet { return t.packets }
func (t *AuthTransport) StreamCh() <-chan net.Conn           { return t.streams }

var errRetiredKey = errors.New("it has only a cluster_secret or gossip key that this node has dropped")

// readPackets decrypts incoming packets, and passes the authentic packets to memberlist.
func (t *AuthTransport) readPackets() {
	for {
		select {
		case p := <-t.Transport.PacketCh():
			opened, err := t.auth.Open(p.Buf, p.From)
			if isDisconnect(err) { // holon chaos has cut the link
				continue
			}
			if err == nil && t.auth.UsesRetiredKey(p.Buf) && !t.peers.SharesKey(p.From.String(), t.auth.Keys()) {
				err = errRetiredKey // the sender is being locked out, and would report all other nodes as dead
			}
			if err != nil {
				t.reportRefusal(ReasonUnproved, err, p.From)
				continue
			}
			p.Buf = opened
			select {
			case t.packets <- p:
			case <-t.readCtx.Done():
				return
			}
		case <-t.readCtx.Done():
			return
		}
	}
}

// acceptStreams starts a handshake for each incoming connection.
func (t *AuthTransport) acceptStreams() {
	for {
		select {
		case c := <-t.Transport.StreamCh():
			if oldest := t.beginHandshake(c); oldest != nil {
				_ = oldest.Close() // a real node would have finished its handshake by now
				t.reportRefusal(ReasonCrowded, errTooManyHandshakes, oldest.RemoteAddr())
			}
			t.group.Go(func() { t.admitStream(c) })
		case <-t.readCtx.Done():
			return
		}
	}
}

// beginHandshake records a new handshake. If there are too many, it returns the oldest connection, which the caller must close.
// Refusing the new connection instead would let idle clients lock out real nodes.
func (t *AuthTransport) beginHandshake(c net.Conn) (oldest net.Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.handshaking) >= MaxHandshakes {
		oldest, t.handshaking = t.handshaking[0], t.handshaking[1:]
	}
	t.handshaking = append(t.handshaking, c)
	return oldest
}

// endHandshake forgets a connection whose handshake has succeeded or failed.
func (t *AuthTransport) endHandshake(c net.Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.handshaking = slices.DeleteFunc(t.handshaking, func(other net.Conn) bool { return other == c })
}

var errTooManyHandshakes = fmt.Errorf("too many unauthenticated connections: %d handshakes are already in progress", MaxHandshakes)

// isDisconnect reports whether err only means that the connection was closed, for example by a port check or by a node that timed out.
func isDisconnect(err error) bool {
	return errors.Is(err, net.ErrClosed) || errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
}

// admitStream authenticates a connection and passes it to memberlist, or closes it.
func (t *AuthTransport) admitStream(c net.Conn) {
	stop := context.AfterFunc(t.readCtx, func() { _ = c.Close() }) // interrupts the handshake
	opened, err := t.handshake(c)
	t.endHandshake(c)
	if !stop() || err != nil {
		_ = c.Close() // the handshake has already sent the peer any explanation
		if err != nil && !isDisconnect(err) {
			t.reportRefusal(ReasonUnproved, err, c.RemoteAddr())
		}
		return
	}
	select {
	case t.streams <- opened:
	case <-t.readCtx.Done():
		_ = c.Close() // memberlist no longer accepts streams
	}
}

func (t *AuthTransport) handshake(c net.Conn) (net.Conn, error) {
	if err := c.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return nil, err
	}
	opened, err := t.auth.Accept(c)
	if err != nil {
		return nil, err
	}
	if err := trust.PeerOf(opened).Rejection(); err != nil {
		return nil, err
	}
	return opened, c.SetDeadline(time.Time{})
}

func (t *AuthTransport) WriteTo(b []byte, addr string) (time.Time, error) {
	return t.WriteToAddress(b, memberlist.Address{Addr: addr})
}

// errNoTrustedKey is the error for a packet that could be sent to another machine only unencrypted.
var errNoTrustedKey = errors.New("the node there has no trusted key, and unencrypted packets must not go to another machine")

// WriteToAddress encrypts a packet with a key that the receiver accepts, and sends it. It sends a packet unencrypted only if
// trust.PeerAuth allows that for the address.
func (t *AuthTransport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	if t.isShutDown() {
		return time.Time{}, net.ErrClosed
	}
	keys, known := t.peers.KeysOf(a.Name)
	plaintextAllowed := t.auth.AllowsPlaintext(a.Addr)
	if !known && !plaintextAllowed {
		keys = t.auth.Keys()
	}
	var sent time.Time
	for _, key := range keys {
		sealed, ok := t.auth.Seal(b, key)
		if !ok {
			continue
		}
		var err error
		if sent, err = t.Transport.WriteToAddress(sealed, a); known || err != nil {
			return sent, err
		} // an unknown node may have any of the keys, so send one copy for each
	}
	switch {
	case !sent.IsZero():
		return sent, nil
	case !plaintextAllowed:
		// Return a network error, so that memberlist counts its probe of the peer as failed. For any other error, memberlist would
		// assume a local problem and keep the peer listed as alive.
		return time.Time{}, &net.OpError{Op: "write", Net: "udp", Err: errNoTrustedKey}
	}
	return t.Transport.WriteToAddress(b, a)
}

func (t *AuthTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return t.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

func (t *AuthTransport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	if t.isShutDown() {
		return nil, net.ErrClosed
	}
	ctx, cancel := context.WithTimeout(t.readCtx, timeout)
	defer cancel()
	dial := func(_ context.Context, _, addr string) (net.Conn, error) {
		return t.Transport.DialTimeout(addr, timeout)
	}
	if keys, known := t.peers.KeysOf(a.Name); known && t.auth.AllowsPlaintext(a.Addr) && !slices.ContainsFunc(keys, t.auth.HasGossipKey) {
		return t.auth.DialPlain(dial)(ctx, "tcp", a.Addr)
	}
	return t.auth.Dial(dial)(ctx, "tcp", a.Addr)
}

// isShutDown reports whether Shutdown has closed the ports. memberlist does not wait for its probes, and one must not read the
// credentials of a node that has stopped.
func (t *AuthTransport) isShutDown() bool { return t.readCtx.Err() != nil }

// Shutdown closes the ports before it stops reading, because memberlist's transport would block forever on input that is not read.
func (t *AuthTransport) Shutdown() error {
	err := t.Transport.Shutdown()
	t.stopReading()
	t.group.Wait()
	return err
}

var _ memberlist.NodeAwareTransport = (*AuthTransport)(nil)
