package fleet

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/runtime/wake"
)

const (
	// dialTimeout is how long a dial waits for a simulated network partition to end.
	dialTimeout = 3 * time.Second
	// maxBufferedChunks limits how many reads a delayed connection buffers in one direction. maxChunkBytes limits the size of one
	// read.
	maxBufferedChunks = 1024
	maxChunkBytes     = 32 << 10
	// minOutboundDelay is the shortest delay that is simulated for outgoing data. A delay is normally split evenly between outgoing
	// and incoming data. If each half would be below this limit, the incoming data gets the whole delay, because very short timers are
	// inaccurate.
	minOutboundDelay = 5 * time.Millisecond
)

// NetworkSimulator simulates network delays and partitions inside a node. For each connection, the node that dialed it delays or
// blocks the data in both directions. It implements program.NetworkFaultInjector.
type NetworkSimulator struct {
	table atomic.Pointer[networkFaultTable]
	// tableChanged wakes the waiting connections whenever the simulated faults in table change.
	tableChanged wake.Signal
	// ctx is canceled when the simulator is closed. The mutex mu ensures that no connection starts a goroutine after that.
	ctx    context.Context
	cancel context.CancelFunc
	mu     sync.Mutex
	relays sync.WaitGroup
}

// NewNetworkSimulator returns a network simulator that has no active faults yet.
func NewNetworkSimulator() *NetworkSimulator {
	l := new(NetworkSimulator)
	l.ctx, l.cancel = context.WithCancel(context.Background())
	l.table.Store(new(networkFaultTable))
	return l
}

// ReadFaultUpdates reads updates of the simulated network faults from in, and applies each update. The parent process writes them as JSON.
// ReadFaultUpdates returns at the end of the input.
func (sim *NetworkSimulator) ReadFaultUpdates(in io.Reader) {
	for tables := json.NewDecoder(in); ; {
		next := new(networkFaultTable)
		if tables.Decode(next) != nil {
			return
		}
		sim.table.Store(next)
		sim.tableChanged.Send()
	}
}

// Close ends all connections.
func (sim *NetworkSimulator) Close() {
	sim.mu.Lock()
	defer sim.mu.Unlock()
	sim.cancel()
	sim.relays.Wait()
}

// stateForPeer returns the simulated delay or partition between this node and an address.
func (t networkFaultTable) stateForPeer(addr string) networkState {
	if found, ok := t.Links[addr]; ok {
		return found
	}
	return t.Others
}

// Drops reports whether gossip packets from an address must be dropped, because of a simulated partition.
func (sim *NetworkSimulator) Drops(from net.Addr) bool {
	return sim.table.Load().stateForPeer(from.String()).Cut
}

// waitWhilePartitioned waits until no simulated partition blocks addr, and returns the simulated round-trip time to addr. ok is false if ctx
// ends first.
func (sim *NetworkSimulator) waitWhilePartitioned(ctx context.Context, addr string) (rtt time.Duration, ok bool) {
	for {
		changed := sim.tableChanged.Next()
		if state := sim.table.Load().stateForPeer(addr); !state.Cut {
			return state.RTT, true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return 0, false
		}
	}
}

// Connect opens a connection to addr that suffers the simulated delays and partitions. It returns one end of a pipe, and copies data
// between the other end and the socket that dial opens.
func (sim *NetworkSimulator) Connect(ctx context.Context, addr string, dial func() (net.Conn, error)) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if _, ok := sim.waitWhilePartitioned(ctx, addr); !ok {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}
	}
	socket, err := dial()
	if err != nil {
		return nil, err
	}
	sim.mu.Lock()
	defer sim.mu.Unlock()
	if sim.ctx.Err() != nil {
		return nil, errors.Join(net.ErrClosed, socket.Close())
	}
	outTimer, outErr := newPreciseTimer()
	backTimer, backErr := newPreciseTimer()
	if err := errors.Join(outErr, backErr); err != nil {
		outTimer.close()
		backTimer.close()
		return nil, errors.Join(err, socket.Close())
	}
	outer, inner := net.Pipe()
	sim.relays.Go(func() { sim.copyWithFaults(addr, inner, socket, outTimer, backTimer) })
	return &pipeConn{Conn: outer, socket: socket}, nil
}

// timestampedChunk is the data of one read, with the time of that read.
type timestampedChunk struct {
	data   []byte
	readAt time.Time
}

// outboundDelay returns the part of a round-trip time that applies to data from the dialing node.
func outboundDelay(rtt time.Duration) time.Duration {
	if rtt/2 < minOutboundDelay {
		return 0
	}
	return rtt / 2
}

// inboundDelay returns the part of a round-trip time that applies to data toward the dialing node.
func inboundDelay(rtt time.Duration) time.Duration { return rtt - outboundDelay(rtt) }

// copyWithFaults copies data both ways between an in-memory pipe and a socket, with the simulated delays and partitions. It returns
// when one side has closed and that side's last bytes are delivered.
func (sim *NetworkSimulator) copyWithFaults(addr string, pipe, socket net.Conn, outboundTimer, inboundTimer preciseTimer) {
	ctx, cancel := context.WithCancel(sim.ctx)
	var running sync.WaitGroup
	forward := func(from, to net.Conn, timer preciseTimer, delay func(rtt time.Duration) time.Duration) {
		defer cancel()
		chunks := make(chan timestampedChunk, maxBufferedChunks) // reading ahead keeps the delay of one chunk from adding to that of the next
		running.Go(func() { readIntoChannel(ctx, from, chunks) })
		for p := range chunks {
			rtt, ok := sim.waitWhilePartitioned(ctx, addr)
			if remaining := delay(rtt) - time.Since(p.readAt); ok && remaining > 0 {
				ok = timer.sleep(remaining) == nil
			}
			if !ok {
				return
			}
			_, _ = to.Write(p.data) // if that side has closed, the other direction ends the relay
		}
		sim.waitWhilePartitioned(ctx, addr) // a cut link also holds back the close
	}
	running.Go(func() { forward(pipe, socket, outboundTimer, outboundDelay) })
	running.Go(func() { forward(socket, pipe, inboundTimer, inboundDelay) })
	<-ctx.Done()
	_, _ = pipe.Close(), socket.Close() // the reads end with an error
	outboundTimer.close()
	inboundTimer.close()
	running.Wait()
}

// readIntoChannel reads from a connection, and sends the data of each read to chunks. It closes chunks when a read fails or ctx ends.
func readIntoChannel(ctx context.Context, from io.Reader, chunks chan<- timestampedChunk) {
	defer close(chunks)
	for buffer := make([]byte, maxChunkBytes); ; {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		select {
		case chunks <- timestampedChunk{bytes.Clone(buffer[:n]), time.Now()}:
		case <-ctx.Done():
			return
		}
	}
}

// pipeConn is an in-memory pipe that poses as a socket. It returns the addresses of the real socket, and the errors that a socket
// would return.
type pipeConn struct {
	net.Conn
	socket net.Conn
}

func (c *pipeConn) LocalAddr() net.Addr  { return c.socket.LocalAddr() }
func (c *pipeConn) RemoteAddr() net.Addr { return c.socket.RemoteAddr() }

func (c *pipeConn) Read(b []byte) (int, error)  { return translatePipeError(c.Conn.Read(b)) }
func (c *pipeConn) Write(b []byte) (int, error) { return translatePipeError(c.Conn.Write(b)) }

// translatePipeError replaces the error of a closed pipe with the error of a closed socket.
func translatePipeError(n int, err error) (int, error) {
	if errors.Is(err, io.ErrClosedPipe) {
		err = net.ErrClosed
	}
	return n, err
}
