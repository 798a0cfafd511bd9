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
	door   *trust.PeerAuth
	peers  Peers
	refuse func(reason string, err error, from net.Addr)

	// proving are the connections whose other end has not proved itself yet, the oldest first. mu guards them.
	mu      sync.Mutex
	proving []net.Conn
	packets chan *memberlist.Packet
	streams chan net.Conn
	// run ends with the transport.
	run   context.Context
	end   context.CancelFunc
	group sync.WaitGroup
}

const (
	// handshake is how long whoever connects has to prove itself.
	handshake = 3 * time.Second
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
func NewAuthTransport(t *Transport, auth *trust.PeerAuth, peers Peers, refuse func(reason string, err error, from net.Addr)) *AuthTransport {
	g := &AuthTransport{
		Transport: t, door: auth, peers: peers, refuse: refuse,
		packets: make(chan *memberlist.Packet), streams: make(chan net.Conn),
	}
	g.run, g.end = context.WithCancel(context.WithoutCancel(t.run)) // what arrives is taken until the ports are closed
	g.group.Go(g.takePackets)
	g.group.Go(g.takeStreams)
	return g
}

func (g *AuthTransport) PacketCh() <-chan *memberlist.Packet { return g.packets }
func (g *AuthTransport) StreamCh() <-chan net.Conn           { return g.streams }

var errRetired = errors.New("it has only a cluster_secret or gossip key that this node has dropped")

func (g *AuthTransport) takePackets() {
	for {
		select {
		case p := <-g.Transport.PacketCh():
			opened, err := g.door.Open(p.Buf, p.From)
			if hungUp(err) { // holon chaos has cut the link
				continue
			}
			if err == nil && g.door.Retired(p.Buf) && !g.peers.SharesKey(p.From.String(), g.door.Keys()) {
				err = errRetired // it is being locked out, and would tell that all others are dead
			}
			if err != nil {
				g.refuse(ReasonUnproved, err, p.From)
				continue
			}
			p.Buf = opened
			select {
			case g.packets <- p:
			case <-g.run.Done():
				return
			}
		case <-g.run.Done():
			return
		}
	}
}

func (g *AuthTransport) takeStreams() {
	for {
		select {
		case c := <-g.Transport.StreamCh():
			if oldest := g.proves(c); oldest != nil {
				_ = oldest.Close() // a node would have proved itself by now
				g.refuse(ReasonCrowded, errCrowded, oldest.RemoteAddr())
			}
			g.group.Go(func() { g.takeStream(c) })
		case <-g.run.Done():
			return
		}
	}
}

// proves notes who is to prove itself. Where there are too many, the oldest is returned, which has to go: nobody shall keep nodes out by
// saying nothing.
func (g *AuthTransport) proves(c net.Conn) (oldest net.Conn) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.proving) >= MaxHandshakes {
		oldest, g.proving = g.proving[0], g.proving[1:]
	}
	g.proving = append(g.proving, c)
	return oldest
}

// proved forgets who has done so, or will not.
func (g *AuthTransport) proved(c net.Conn) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.proving = slices.DeleteFunc(g.proving, func(one net.Conn) bool { return one == c })
}

var errCrowded = fmt.Errorf("%d others that have connected are proving who they are", MaxHandshakes)

// hungUp reports whether the other end went away before it showed anything: a probe of the port, or a node that ran out of time.
func hungUp(err error) bool {
	return errors.Is(err, net.ErrClosed) || errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
}

// takeStream hands a connection over whose other end is one of the cluster.
func (g *AuthTransport) takeStream(c net.Conn) {
	stop := context.AfterFunc(g.run, func() { _ = c.Close() }) // the handshake sees it
	opened, err := g.accept(c)
	g.proved(c)
	if !stop() || err != nil {
		_ = c.Close() // whoever is there was told what can be told
		if err != nil && !hungUp(err) {
			g.refuse(ReasonUnproved, err, c.RemoteAddr())
		}
		return
	}
	select {
	case g.streams <- opened:
	case <-g.run.Done():
		_ = c.Close() // nobody listens any more
	}
}

func (g *AuthTransport) accept(c net.Conn) (net.Conn, error) {
	if err := c.SetDeadline(time.Now().Add(handshake)); err != nil {
		return nil, err
	}
	opened, err := g.door.Accept(c)
	if err != nil {
		return nil, err
	}
	if err := trust.PeerOf(opened).Stranger(); err != nil {
		return nil, err
	}
	return opened, c.SetDeadline(time.Time{})
}

func (g *AuthTransport) WriteTo(b []byte, addr string) (time.Time, error) {
	return g.WriteToAddress(b, memberlist.Address{Addr: addr})
}

// errUnreadable is for a packet that only those could read who should not.
var errUnreadable = errors.New("the node there has no trusted key, and unencrypted packets must not go to another machine")

func (g *AuthTransport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	keys, known := g.peers.KeysOf(a.Name)
	plain := g.door.Plain(a.Addr)
	if !known && !plain {
		keys = g.door.Keys()
	}
	var sent time.Time
	for _, key := range keys {
		sealed, ok := g.door.Seal(b, key)
		if !ok {
			continue
		}
		var err error
		if sent, err = g.Transport.WriteToAddress(sealed, a); known || err != nil {
			return sent, err
		} // a node that is not known yet may have any one of the keys
	}
	switch {
	case !sent.IsZero():
		return sent, nil
	case !plain:
		// As of the network: memberlist gives up on a node that cannot be sent to, and not on one for which this node is at fault.
		return time.Time{}, &net.OpError{Op: "write", Net: "udp", Err: errUnreadable}
	}
	return g.Transport.WriteToAddress(b, a)
}

func (g *AuthTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return g.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

func (g *AuthTransport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(g.run, timeout)
	defer cancel()
	dial := func(_ context.Context, _, addr string) (net.Conn, error) {
		return g.Transport.DialTimeout(addr, timeout)
	}
	if keys, known := g.peers.KeysOf(a.Name); known && g.door.Plain(a.Addr) && !slices.ContainsFunc(keys, g.door.Has) {
		return g.door.DialPlain(dial)(ctx, "tcp", a.Addr)
	}
	return g.door.Dial(dial)(ctx, "tcp", a.Addr)
}

// Shutdown closes the ports first: what comes until then is taken, or memberlist's own transport would wait for ever.
func (g *AuthTransport) Shutdown() error {
	err := g.Transport.Shutdown()
	g.end()
	g.group.Wait()
	return err
}

var _ memberlist.NodeAwareTransport = (*AuthTransport)(nil)
