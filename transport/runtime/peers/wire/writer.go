package wire

import (
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/runtime/wake"
)

const (
	// maxPendingBeforeChunk makes a large message wait with its next chunk until the queue is short. A small frame is thus delayed by
	// little more than one chunk.
	maxPendingBeforeChunk = maxFramePayload
	// maxDirectWriteBytes limits how many bytes callers may write to the socket themselves, without the background writer. The count
	// restarts whenever data arrives from the peer. The socket accepts this much even if the peer does not read. A further write might
	// block, and the caller could then not cancel its call.
	maxDirectWriteBytes = 64 << 10
	// maxDirectWrites limits how many writes a sending goroutine makes for the frames of other goroutines. The background writer then
	// takes over.
	maxDirectWrites = 4
	// maxIdleBuffer is the capacity of the largest buffer that shrinkBuffers keeps.
	maxIdleBuffer = 64 << 10
)

// frameWriter batches the frames of many goroutines into few writes. A sender calls lockWhenQueueBelow, appends frames to pending, and
// calls unlockAndFlush. If no write is in progress, that sender writes everything that is pending. Otherwise the goroutine that is
// writing picks up the new frames. writeLoop does the writes that senders must not do themselves.
type frameWriter struct {
	nc         net.Conn
	maxPending int
	metrics    *Metrics
	onError    func(error)
	// closed is closed when the connection has ended. wakeup signals writeLoop that there are frames to write.
	closed <-chan struct{}
	wakeup chan struct{}
	// chunkedSlots is a semaphore that enforces maxChunkedMessages.
	chunkedSlots chan struct{}
	// bytesSinceReceive counts the bytes written since data was last received from the peer.
	bytesSinceReceive atomic.Int64
	// writeStartedAt is when the current write began, in nanoseconds since epoch. It is 0 between writes.
	writeStartedAt atomic.Int64
	epoch          time.Time

	// mu guards the fields below, and is never held during a write. The lock of a callTable may be taken while it is held.
	mu             sync.Mutex
	pending        []byte
	spare          []byte
	spaceFreed     wake.Signal
	writing        bool
	closeRequested bool
	err            error
	// startedBytes counts the bytes that were passed to the connection's Write. Later bytes of the outgoing stream have certainly not
	// been sent.
	startedBytes uint64
}

// lockWhenQueueBelow locks mu as soon as fewer than limit bytes are pending. If locked is false, mu is not locked: either the
// connection has ended with connErr, or cancel was closed and connErr is nil.
func (w *frameWriter) lockWhenQueueBelow(cancel <-chan struct{}, limit int) (locked bool, connErr error) {
	for {
		w.mu.Lock()
		if w.err != nil {
			connErr = w.err
			w.mu.Unlock()
			return false, connErr
		}
		if len(w.pending) < limit {
			return true, nil
		}
		free := w.spaceFreed.Next()
		w.mu.Unlock()
		select {
		case <-free:
		case <-cancel:
			return false, nil
		}
	}
}

// nextFrameOffset returns the offset in the outgoing stream at which the next frame begins. The caller holds mu.
func (w *frameWriter) nextFrameOffset() uint64 { return w.startedBytes + uint64(len(w.pending)) }

// unlockAndFlush unlocks mu and makes sure that the pending frames get written.
//
// The calling goroutine writes them itself if writeDirectly is true, no write is in progress, and maxDirectWriteBytes allows it.
// Otherwise the goroutine that is already writing, or writeLoop, does so.
func (w *frameWriter) unlockAndFlush(writeDirectly bool) {
	if w.writing || (len(w.pending) == 0 && !w.closeRequested) {
		w.mu.Unlock()
		return
	}
	w.writing = true
	writeDirectly = writeDirectly && w.bytesSinceReceive.Load()+int64(len(w.pending)) <= maxDirectWriteBytes
	w.mu.Unlock()
	if writeDirectly {
		runtime.Gosched() // let other senders append first: sharing one write among them is the main gain in speed
		if w.flush(maxDirectWrites) {
			return
		}
	}
	w.wakeup <- struct{}{} // never blocks, because only the goroutine that has set writing gets here
}

// enqueue queues a frame and never blocks, so read loops can call it. It closes the connection if more than twice maxPending bytes are
// queued, which happens when a peer provokes responses and does not read them.
func (w *frameWriter) enqueue(k frameKind, id uint64, payload []byte) {
	w.mu.Lock()
	if w.err != nil || w.closeRequested {
		w.mu.Unlock()
		return
	}
	if len(w.pending) > 2*w.maxPending {
		w.mu.Unlock()
		w.onError(refusalf(reasonFlood, "%d bytes wait to be written", 2*w.maxPending))
		return
	}
	w.pending = appendFrame(w.pending, k, id, payload)
	w.unlockAndFlush(false)
}

// writeLoop writes the frames that their senders did not write, until the connection ends.
func (w *frameWriter) writeLoop() {
	for {
		select {
		case <-w.wakeup:
			for !w.flush(maxDirectWrites) {
			}
		case <-w.closed:
			return
		}
	}
}

// flush writes the queued frames in at most maxWrites writes, and reports whether none are left. The caller must have set w.writing to
// true. flush resets it only if no frames are left.
func (w *frameWriter) flush(maxWrites int) (done bool) {
	var written []byte
	for ; ; maxWrites-- {
		w.mu.Lock()
		if written != nil {
			w.spare = written[:0] // keep even a large buffer, or a busy connection would spend its time allocating
		}
		if len(w.pending) == 0 || w.err != nil {
			w.writing = false
			closing := w.closeRequested && w.err == nil
			w.mu.Unlock()
			if closing {
				w.closeWrite()
			}
			return true
		}
		if maxWrites == 0 {
			w.mu.Unlock()
			return false
		}
		written = w.pending
		w.pending, w.spare = w.spare, nil
		w.startedBytes += uint64(len(written))
		w.spaceFreed.Send()
		w.mu.Unlock()
		if err := w.send(written); err != nil {
			w.onError(err)
		}
	}
}

func (w *frameWriter) send(b []byte) error {
	w.bytesSinceReceive.Add(int64(len(b)))
	w.writeStartedAt.Store(int64(time.Since(w.epoch)) + 1)
	_, err := w.nc.Write(b)
	w.writeStartedAt.Store(0)
	w.metrics.bytesOut.Add(float64(len(b)))
	return err
}

// currentWriteDuration returns how long the current write has taken, or 0 between writes.
func (w *frameWriter) currentWriteDuration() time.Duration {
	since := w.writeStartedAt.Load()
	if since == 0 {
		return 0
	}
	return time.Since(w.epoch) - time.Duration(since)
}

// closeAfterFlush closes the connection for writing as soon as all pending frames are written.
func (w *frameWriter) closeAfterFlush() {
	w.mu.Lock()
	if w.err != nil || w.closeRequested {
		w.mu.Unlock()
		return
	}
	w.closeRequested = true
	w.unlockAndFlush(false)
}

// closeWrite closes the connection for writing, and gives the peer lingerTimeout to close its side. A full close with unread input
// would reset the connection, which could destroy data that the peer has not read yet.
func (w *frameWriter) closeWrite() {
	half, ok := w.nc.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil {
		w.onError(errClosedLocally)
		return
	}
	if err := w.nc.SetReadDeadline(time.Now().Add(lingerTimeout)); err != nil {
		w.onError(err)
	}
}

// fail stops all writing and wakes the waiting senders. Afterwards startedBytes is final, and shows which frames were never sent.
func (w *frameWriter) fail(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err == nil {
		w.err = err
		w.spaceFreed.Send()
	}
}

// shrinkBuffers frees large buffers that are not in use. keepAlive calls it periodically.
func (w *frameWriter) shrinkBuffers() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if cap(w.spare) > maxIdleBuffer {
		w.spare = nil
	}
	if cap(w.pending) > maxIdleBuffer && len(w.pending) == 0 {
		w.pending = nil
	}
}
