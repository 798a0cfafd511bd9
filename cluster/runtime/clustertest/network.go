package clustertest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// errRefused is the error of a dial to an address without a listener.
var errRefused = errors.New("connection refused")

// packetQueueSize is how many packets are queued for a receiver. Further packets are dropped.
const packetQueueSize = 1024

// Network is a network in memory. Each address is an ip:port, and has at most one Transport at a time.
type Network struct {
	mu         sync.Mutex
	hosts      map[string]*Transport
	partitions map[string]int // by gossip address; only addresses with the same number reach each other
	lossRate   float64
	responders map[string]string // by node address, the node~boot that responds to probes there
}

// NewNetwork returns a network without hosts.
func NewNetwork() *Network {
	return &Network{hosts: make(map[string]*Transport), partitions: make(map[string]int), responders: make(map[string]string)}
}

// Transport returns a new transport that listens at addr. It panics if the address is already in use, which is a mistake in the test.
func (n *Network) Transport(addr string) *Transport {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.hosts[addr] != nil {
		panic("address " + addr + " is taken")
	}
	t := &Transport{net: n, addr: addr, packets: make(chan *memberlist.Packet, packetQueueSize), streams: make(chan net.Conn), closed: make(chan struct{})}
	n.hosts[addr] = t
	return t
}

// Cut partitions the network, so that the given gossip addresses reach only each other. Across the cut, packets are dropped and dials
// time out.
func (n *Network) Cut(isolatedAddrs ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	cut := 1 + slices.Max(append(slices.Collect(maps.Values(n.partitions)), 0))
	for _, addr := range isolatedAddrs {
		n.partitions[addr] = cut
	}
}

// Heal ends all network partitions that Cut has created.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.partitions)
}

// Lose makes the network drop the given share of packets, from 0 to 1. Streams are not affected.
func (n *Network) Lose(packetFraction float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lossRate = packetFraction
}

// SetProbeResponder sets which process responds to liveness probes at a node address. name has the form node~boot. With an empty name,
// probes of that address time out.
func (n *Network) SetProbeResponder(addr, name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.responders[addr] = name
}

// Probe reports whether the process with this node name and boot id responds at the address. It can be used as a cluster.Probe.
func (n *Network) Probe(ctx context.Context, addr, node, boot string) bool {
	n.mu.Lock()
	name, exists := n.responders[addr]
	n.mu.Unlock()
	if exists && name == "" {
		<-ctx.Done()
	}
	return name == node+"~"+boot
}

// removeResponder stops the named process from responding to probes, unless another process has taken over the address.
func (n *Network) removeResponder(addr, name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.responders[addr] == name {
		delete(n.responders, addr)
	}
}

// route returns the transport at the destination address, if any. open is false if a network partition separates the two addresses.
func (n *Network) route(from, to string) (t *Transport, open bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.hosts[to], n.partitions[from] == n.partitions[to]
}

// Transport is the memberlist.Transport for one address of a Network.
type Transport struct {
	net     *Network
	addr    string
	packets chan *memberlist.Packet
	streams chan net.Conn
	once    sync.Once
	closed  chan struct{}
}

// Addr returns the transport's address.
func (t *Transport) Addr() string { return t.addr }

// FinalAdvertiseAddr returns the transport's address, and ignores its arguments.
func (t *Transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	a, err := net.ResolveTCPAddr("tcp", t.addr)
	if err != nil {
		return nil, 0, err
	}
	return a.IP, a.Port, nil
}

// WriteTo sends a packet, which may be dropped. It never blocks.
func (t *Transport) WriteTo(b []byte, addr string) (time.Time, error) {
	now := time.Now()
	select {
	case <-t.closed:
		return now, net.ErrClosed
	default:
	}
	to, open := t.net.route(t.addr, addr)
	t.net.mu.Lock()
	lost := t.net.lossRate > 0 && rand.Float64() < t.net.lossRate
	t.net.mu.Unlock()
	if to == nil || !open || lost {
		return now, nil
	}
	select {
	case to.packets <- &memberlist.Packet{Buf: slices.Clone(b), From: address(t.addr), Timestamp: now}:
	default:
	}
	return now, nil
}

// PacketCh returns the channel of incoming packets.
func (t *Transport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// DialTimeout opens a stream. It fails after the timeout if a network partition is in between, and at once if the address has no
// listener.
func (t *Transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	to, open := t.net.route(t.addr, addr)
	expired := time.After(timeout)
	if !open {
		select {
		case <-expired:
		case <-t.closed:
		}
		return nil, fmt.Errorf("dial %s: i/o timeout", addr)
	}
	if to == nil {
		return nil, fmt.Errorf("dial %s: %w", addr, errRefused)
	}
	here, there := net.Pipe()
	select {
	case to.streams <- stream{there, address(t.addr)}:
		return stream{here, address(addr)}, nil
	case <-to.closed:
		return nil, fmt.Errorf("dial %s: %w", addr, errRefused)
	case <-expired:
		return nil, fmt.Errorf("dial %s: i/o timeout", addr)
	}
}

// StreamCh returns the channel of incoming streams.
func (t *Transport) StreamCh() <-chan net.Conn { return t.streams }

// Shutdown closes the transport, and frees its address for another one.
func (t *Transport) Shutdown() error {
	t.once.Do(func() {
		t.net.mu.Lock()
		if t.net.hosts[t.addr] == t {
			delete(t.net.hosts, t.addr)
		}
		t.net.mu.Unlock()
		close(t.closed)
	})
	return nil
}

type stream struct {
	net.Conn
	remote address
}

func (s stream) RemoteAddr() net.Addr { return s.remote }

type address string

func (a address) Network() string { return "memory" }
func (a address) String() string  { return string(a) }
