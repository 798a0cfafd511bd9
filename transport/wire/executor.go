package wire

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
	"sync/atomic"

	"holon/transport/status"
)

// maxIdleWorkers is how many workers wait for work. A goroutine used again has its stack grown already, which for short calls
// costs more than the call.
const maxIdleWorkers = 256

// executor runs the calls of all connections of a Server on worker goroutines, and accounts for their memory. A call never waits for
// a worker: only Limits restricts the number of calls.
type executor struct {
	handler Handler
	log     *slog.Logger
	// heldBytes is the size in bytes of all calls that are arriving or running. inFlight is the number of running calls.
	heldBytes, inFlight atomic.Int64
	taskPool            sync.Pool

	// tasks passes a task to an idle worker.
	tasks    chan *task
	idle     atomic.Int32
	workers  sync.WaitGroup
	stopOnce sync.Once
}

// submit lets a worker that waits, or a new one, run the task.
func (e *executor) submit(t *task) {
	select {
	case e.tasks <- t:
	default:
		e.workers.Go(func() { e.runWorker(t) })
	}
}

func (e *executor) runWorker(t *task) {
	for ok := true; ok; {
		t.run()
		if e.idle.Add(1) > maxIdleWorkers {
			e.idle.Add(-1)
			return
		}
		t, ok = <-e.tasks
		e.idle.Add(-1)
	}
}

// stop ends the workers. No connection is left that could bring a task.
func (e *executor) stop() {
	e.stopOnce.Do(func() { close(e.tasks) })
	e.workers.Wait()
}

// recycle forgets the call and keeps its memory, where that is not much.
func (e *executor) recycle(t *task) {
	t.conn, t.ctx, t.request = nil, nil, Request{}
	t.body = reusableBuffer(t.body)
	t.canceled.Store(false)
	if t.reply.Cap() > maxPooledBuffer {
		t.reply = bytes.Buffer{}
	}
	t.reply.Reset()
	e.taskPool.Put(t)
}

// task is a call being worked on. It is used again for later calls, with its memory; only the context is new, because
// what a handler has started may look at it after the end.
type task struct {
	conn      *serverConn
	id        uint64
	request   Request
	body      []byte
	reply     bytes.Buffer
	ctx       *callContext
	heldBytes int64
	// canceled says that nobody waits for the answer.
	canceled atomic.Bool
}

// cancel is called while the task is in its peer's table.
func (t *task) cancel() {
	t.canceled.Store(true)
	t.ctx.stop()
}

// errHandlerExited answers a call whose handler ended its goroutine instead of returning.
var errHandlerExited = errors.New("the handler did not return")

// run does the work and answers, whatever the handler does.
func (t *task) run() {
	err := errHandlerExited
	defer func() {
		t.ctx.stop()
		t.respond(err)
		t.finish()
	}()
	err = t.callHandler()
}

// callHandler calls the handler. A panic is one caller's Internal error and nobody else's business.
func (t *task) callHandler() (err error) {
	defer func() {
		if r := recover(); r != nil {
			t.conn.metrics.panics.Inc()
			t.conn.exec.log.Error("panic in a handler of calls", "method", t.request.Method, "panic", r, "stack", string(debug.Stack()))
			err = status.Wrap(fmt.Errorf("panic: %v", r))
		}
	}()
	return t.conn.exec.handler(t.ctx, &t.request, &t.reply)
}

// respond sends the reply or the error, unless the caller has left.
func (t *task) respond(err error) {
	if t.canceled.Load() {
		return
	}
	if size := t.reply.Len(); err == nil && size > MaxMessage {
		if _, ok := t.conn.metrics.logThrottle.Allow(logKey{t.request.Method, "reply"}); ok {
			t.conn.exec.log.Error("reply too large", "method", t.request.Method, "bytes", size, "most", MaxMessage)
		}
		err = status.New(status.Internal, "reply_too_large", "the reply of %s has %d bytes, at most %d may be sent", t.request.Method, size, MaxMessage)
	}
	switch {
	case err != nil:
		t.sendFrame(kindError, appendError(nil, status.Reduce(err), isNotBegun(err)))
	case t.reply.Len() > maxFramePayload:
		t.sendLargeReply()
	default:
		t.sendFrame(kindReply, t.reply.Bytes())
	}
}

// sendFrame writes a frame or queues it. When the connection is dead nobody waits for it.
func (t *task) sendFrame(k frameKind, payload []byte) {
	out := t.conn.out
	if ok, _ := out.lockWithSpace(nil, out.maxPending); ok {
		out.pending = appendFrame(t.appendReport(out.pending), k, t.id, payload)
		out.unlockAndFlush(true)
	}
}

// appendReport appends the handler's report before the first frame of the answer, so that both leave in one write.
func (t *task) appendReport(b []byte) []byte {
	report := t.request.Report
	if len(report) == 0 || len(report) > maxFramePayload {
		return b
	}
	t.request.Report = nil
	return appendFrame(b, kindReport, t.id, report)
}

// sendLargeReply writes the reply in chunks and lets others in between. When the caller leaves meanwhile, an error ends
// what was begun, so that the other side can forget it.
func (t *task) sendLargeReply() {
	out := t.conn.out
	select {
	case out.chunkedSlots <- struct{}{}:
		defer func() { <-out.chunkedSlots }()
	case <-out.closed:
		return
	}
	p := newChunker(t.id, nil, t.reply.Bytes())
	for ended := false; !ended; {
		if t.canceled.Load() {
			t.sendFrame(kindError, appendError(nil, &status.Error{Code: status.Canceled}, false))
			return
		}
		if ok, _ := out.lockWithSpace(nil, maxPendingBeforeChunk); !ok {
			return
		}
		out.pending, ended = p.appendNextFrame(t.appendReport(out.pending), kindReply)
		out.unlockAndFlush(false)
	}
}

// finish takes the task out of the books.
func (t *task) finish() {
	p := t.conn
	p.inFlight.Add(-1)
	p.exec.inFlight.Add(-1)
	p.metrics.incomingCalls.Add(-1)
	p.exec.heldBytes.Add(-t.heldBytes)
	p.mu.Lock()
	delete(p.calls, t.id)
	p.unlockAndCloseIfDrained()
	p.exec.recycle(t)
	p.tasks.Done()
}

// maxPooledBuffer is the largest body whose memory is used again.
const maxPooledBuffer = 64 << 10

// reusableBuffer returns the memory of b, empty, if it is worth keeping.
func reusableBuffer(b []byte) []byte {
	if cap(b) > maxPooledBuffer {
		return nil
	}
	return b[:0]
}
