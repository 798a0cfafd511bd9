package wire

import (
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxPendingBeforeChunk is how few bytes must wait before another chunk is added, so that a chunk holds up small frames by
	// little more than its own size.
	maxPendingBeforeChunk = maxFramePayload
	// maxDirectWriteBytes is how many bytes a caller writes itself since the peer was last heard. The network takes as many
	// without the peer reading; beyond, a write may block, and a caller must be able to leave.
	maxDirectWriteBytes = 64 << 10
	// maxDirectWrites is how often a caller writes what others have queued before the connection's own goroutine goes on.
	maxDirectWrites = 4
	// maxIdleBuffer is the largest buffer that a connection at rest keeps for the next write.
	maxIdleBuffer = 64 << 10
)

// frameWriter gathers frames and writes them. Whoever adds a frame while nobody writes, writes all that has gathered by
// then; the others only add. At rest it costs one goroutine that sleeps.
type frameWriter struct {
	nc         net.Conn
	maxPending int
	metrics    *Metrics
	onError    func(error)
	// closed is closed when the connection is dead; free wakes who waits for room.
	closed <-chan struct{}
	wake   chan struct{}
	// chunkedSlots has a place for each message that may be under way in chunks.
	chunkedSlots chan struct{}
	// bytesSinceReceive counts the bytes written since the peer was last heard.
	bytesSinceReceive atomic.Int64
	// writeStartedAt is when the write under way began, 0 for none, in nanoseconds of epoch.
	writeStartedAt atomic.Int64
	epoch          time.Time

	// mu is held for moments and never while writing. The connection's table of calls may be locked under it.
	mu         sync.Mutex
	pending    []byte
	spare      []byte
	spaceFreed chan struct{}
	writing    bool
	ending     bool
	err        error
	// startedBytes counts the bytes whose writing has begun: what lies beyond was never sent.
	startedBytes uint64
}

// lockWithSpace locks mu as soon as fewer than most bytes wait. It returns why it did not: the connection's end, or nil with
// ok false when leave was closed first.
func (w *frameWriter) lockWithSpace(cancel <-chan struct{}, limit int) (ok bool, connErr error) {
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
		if w.spaceFreed == nil {
			w.spaceFreed = make(chan struct{})
		}
		free := w.spaceFreed
		w.mu.Unlock()
		select {
		case <-free:
		case <-cancel:
			return false, nil
		}
	}
}

// position is where in the stream the next frame begins. The caller holds mu.
func (w *frameWriter) position() uint64 { return w.startedBytes + uint64(len(w.pending)) }

// unlockAndFlush unlocks mu and sees to it that what waits is written: by the caller, when it may and nobody else does.
func (w *frameWriter) unlockAndFlush(writeDirectly bool) {
	if w.writing || (len(w.pending) == 0 && !w.ending) {
		w.mu.Unlock()
		return
	}
	w.writing = true
	writeDirectly = writeDirectly && w.bytesSinceReceive.Load()+int64(len(w.pending)) <= maxDirectWriteBytes
	w.mu.Unlock()
	if writeDirectly {
		runtime.Gosched() // others that are about to add do so first: one write for all is what makes this fast
		if w.flush(maxDirectWrites) {
			return
		}
	}
	w.wake <- struct{}{} // has room: only who set writing comes here
}

// enqueue adds a frame without waiting, for goroutines that read. A peer that makes us answer without reading the answers
// ends here.
func (w *frameWriter) enqueue(k frameKind, id uint64, payload []byte) {
	w.mu.Lock()
	if w.err != nil || w.ending {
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

// writeLoop writes what nobody else does, until the connection is dead.
func (w *frameWriter) writeLoop() {
	for {
		select {
		case <-w.wake:
			for !w.flush(maxDirectWrites) {
			}
		case <-w.closed:
			return
		}
	}
}

// flush writes what waits, at most times times, and reports whether nothing was left. Then somebody else may write.
func (w *frameWriter) flush(maxWrites int) (done bool) {
	var written []byte
	for ; ; maxWrites-- {
		w.mu.Lock()
		if written != nil {
			w.spare = written[:0] // large as it may be: a busy connection that makes a new one each time does little else
		}
		if len(w.pending) == 0 || w.err != nil {
			w.writing = false
			closing := w.ending && w.err == nil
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
		w.notifySpaceFreed()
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

// currentWriteDuration returns how long the write under way has taken.
func (w *frameWriter) currentWriteDuration() time.Duration {
	since := w.writeStartedAt.Load()
	if since == 0 {
		return 0
	}
	return time.Since(w.epoch) - time.Duration(since)
}

// notifySpaceFreed wakes who waits for room. The caller holds mu.
func (w *frameWriter) notifySpaceFreed() {
	if w.spaceFreed != nil {
		close(w.spaceFreed)
		w.spaceFreed = nil
	}
}

// closeAfterFlush closes this direction once all is written.
func (w *frameWriter) closeAfterFlush() {
	w.mu.Lock()
	if w.err != nil || w.ending {
		w.mu.Unlock()
		return
	}
	w.ending = true
	w.unlockAndFlush(false)
}

// closeWrite says that nothing follows. What was written before still arrives; closing at once could destroy it, when
// the peer has sent something that nobody reads any more.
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

// fail ends all writing; begun does not change any more.
func (w *frameWriter) fail(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err == nil {
		w.err = err
		w.notifySpaceFreed()
	}
}

// shrinkBuffers lets go, now and then, of memory that a connection needs only while it is busy.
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
