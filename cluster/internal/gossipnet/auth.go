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

	"holon/transport/trust"
)

// AuthTransport lets nobody speak to memberlist who cannot prove to be one of the cluster: connections are those of a trust.Door, and
// packets are sealed for nodes that can read them.
type AuthTransport struct {
	*Transport
	auth          *trust.PeerAuth
	peers         Peers
	reportRefusal func(reason string, err error, from net.Addr)

	// proving are the connections whose other end has not proved itself yet, the oldest first. mu guards them.
	mu          sync.Mutex
	handshaking []net.Conn
	packets     chan *memberlist.Packet
	streams     chan net.Conn
	// readCtx ends with the transport.
	readCtx     context.Context
	stopReading context.CancelFunc
	group       sync.WaitGroup
}

const (
	// handshakeTimeout is how long whoever connects has to prove itself.
	handshakeTimeout = 3 * time.Second
	// MaxHandshakes is how many may be at it at once, so that strangers do not use up the files that this process may open.
	MaxHandshakes = 128
)

// Peers gives the gossip keys of the members.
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

// NewAuthTransport wraps t and starts the goroutines that read from it, which Shutdown ends. It calls refuse for each connection and
// packet that it refuses.
func NewAuthTransport(base *Transport, auth *trust.PeerAuth, peers Peers, refuse func(reason string, err error, from net.Addr)) *AuthTransport {
	transport := &AuthTransport{
		Transport: base, auth: auth, peers: peers, reportRefusal: refuse,
		packets: make(chan *memberlist.Packet), streams: make(chan net.Conn),
	}
	transport.readCtx, transport.stopReading = context.WithCancel(context.WithoutCancel(base.runCtx)) // what arrives is taken until the ports are closed
	transport.group.Go(transport.readPackets)
	transport.group.Go(transport.acceptStreams)
	return transport
}

func (t *AuthTransport) PacketCh() <-chan *memberlist.Packet { return t.packets }
func (t *AuthTransport) StreamCh() <-chan net.Conn           { return t.streams }

var errRetiredKey = errors.New("it has only a cluster_secret or gossip key that this node has dropped")

func (t *AuthTransport) readPackets() {
	for {
		select {
		case p := <-t.Transport.PacketCh():
			opened, err := t.auth.Open(p.Buf, p.From)
			if isDisconnect(err) { // holon chaos has cut the link
				continue
			}
			if err == nil && t.auth.Retired(p.Buf) && !t.peers.SharesKey(p.From.String(), t.auth.Keys()) {
				err = errRetiredKey // it is being locked out, and would tell that all others are dead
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

func (t *AuthTransport) acceptStreams() {
	for {
		select {
		case c := <-t.Transport.StreamCh():
			if oldest := t.beginHandshake(c); oldest != nil {
				_ = oldest.Close() // a node would have proved itself by now
				t.reportRefusal(ReasonCrowded, errTooManyHandshakes, oldest.RemoteAddr())
			}
			t.group.Go(func() { t.admitStream(c) })
		case <-t.readCtx.Done():
			return
		}
	}
}

// beginHandshake notes who is to prove itself. Where there are too many, the oldest is returned, which has to go: nobody shall keep nodes out by
// saying nothing.
func (t *AuthTransport) beginHandshake(c net.Conn) (oldest net.Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.handshaking) >= MaxHandshakes {
		oldest, t.handshaking = t.handshaking[0], t.handshaking[1:]
	}
	t.handshaking = append(t.handshaking, c)
	return oldest
}

// endHandshake forgets who has done so, or will not.
func (t *AuthTransport) endHandshake(c net.Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.handshaking = slices.DeleteFunc(t.handshaking, func(other net.Conn) bool { return other == c })
}

var errTooManyHandshakes = fmt.Errorf("too many unauthenticated connections: %d handshakes are already in progress", MaxHandshakes)

// isDisconnect reports whether the other end went away before it showed anything: a probe of the port, or a node that ran out of time.
func isDisconnect(err error) bool {
	return errors.Is(err, net.ErrClosed) || errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
}

// admitStream hands a connection over whose other end is one of the cluster.
func (t *AuthTransport) admitStream(c net.Conn) {
	stop := context.AfterFunc(t.readCtx, func() { _ = c.Close() }) // the handshake sees it
	opened, err := t.handshake(c)
	t.endHandshake(c)
	if !stop() || err != nil {
		_ = c.Close() // whoever is there was told what can be told
		if err != nil && !isDisconnect(err) {
			t.reportRefusal(ReasonUnproved, err, c.RemoteAddr())
		}
		return
	}
	select {
	case t.streams <- opened:
	case <-t.readCtx.Done():
		_ = c.Close() // nobody listens any more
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
	if err := trust.PeerOf(opened).Stranger(); err != nil {
		return nil, err
	}
	return opened, c.SetDeadline(time.Time{})
}

func (t *AuthTransport) WriteTo(b []byte, addr string) (time.Time, error) {
	return t.WriteToAddress(b, memberlist.Address{Addr: addr})
}

// errNoTrustedKey is for a packet that only those could read who should not.
var errNoTrustedKey = errors.New("the node there has no trusted key, and unencrypted packets must not go to another machine")

func (t *AuthTransport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	keys, known := t.peers.KeysOf(a.Name)
	plaintextAllowed := t.auth.Plain(a.Addr)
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
		} // a node that is not known yet may have any one of the keys
	}
	switch {
	case !sent.IsZero():
		return sent, nil
	case !plaintextAllowed:
		// As of the network: memberlist gives up on a node that cannot be sent to, and not on one for which this node is at fault.
		return time.Time{}, &net.OpError{Op: "write", Net: "udp", Err: errNoTrustedKey}
	}
	return t.Transport.WriteToAddress(b, a)
}

func (t *AuthTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return t.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

func (t *AuthTransport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(t.readCtx, timeout)
	defer cancel()
	dial := func(_ context.Context, _, addr string) (net.Conn, error) {
		return t.Transport.DialTimeout(addr, timeout)
	}
	if keys, known := t.peers.KeysOf(a.Name); known && t.auth.Plain(a.Addr) && !slices.ContainsFunc(keys, t.auth.Has) {
		return t.auth.DialPlain(dial)(ctx, "tcp", a.Addr)
	}
	return t.auth.Dial(dial)(ctx, "tcp", a.Addr)
}

// Shutdown closes the ports first: what comes until then is taken, or memberlist's own transport would wait for ever.
func (t *AuthTransport) Shutdown() error {
	err := t.Transport.Shutdown()
	t.stopReading()
	t.group.Wait()
	return err
}

var _ memberlist.NodeAwareTransport = (*AuthTransport)(nil)
