package wire

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
	"sync/atomic"

	"holon/transport/runtime/calls/callsize"
	"holon/transport/status"
)

// maxIdleWorkers limits the worker goroutines that wait for a task. Workers are reused because growing the stack of a new goroutine
// costs more than a short call.
const maxIdleWorkers = 256

// callExecutor runs the calls of all connections of a Server on worker goroutines, and accounts for their memory. A call never waits
// for a worker: only Limits restricts the number of calls.
type callExecutor struct {
	handler Handler
	log     *slog.Logger
	// heldBytes is the size in bytes of all calls that are arriving or running. inFlight is the number of running calls.
	heldBytes, inFlight atomic.Int64
	taskPool            sync.Pool

	// tasks passes a task to an idle worker.
	tasks    chan *callTask
	idle     atomic.Int32
	workers  sync.WaitGroup
	stopOnce sync.Once
}

// submit runs a task on an idle worker, or on a new one if none is idle.
func (e *callExecutor) submit(t *callTask) {
	select {
	case e.tasks <- t:
	default:
		e.workers.Go(func() { e.runWorker(t) })
	}
}

// runWorker runs t and then further tasks, until the executor stops or has too many idle workers.
func (e *callExecutor) runWorker(t *callTask) {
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

// stop ends the workers and waits for them. All connections must have ended, so that no more tasks are submitted.
func (e *callExecutor) stop() {
	e.stopOnce.Do(func() { close(e.tasks) })
	e.workers.Wait()
}

// recycleTask clears a task and returns it to the pool. The task keeps its buffers unless they are large.
func (e *callExecutor) recycleTask(t *callTask) {
	t.conn, t.ctx, t.request = nil, nil, Request{}
	t.body = reusableBuffer(t.body)
	t.canceled.Store(false)
	if t.reply.Cap() > maxPooledBuffer {
		t.reply = bytes.Buffer{}
	}
	t.reply.Reset()
	e.taskPool.Put(t)
}

// callTask is an incoming call while it runs. Tasks and their buffers are reused. Only the context is new for each call, because
// goroutines that the handler has started may use it after the call has ended.
type callTask struct {
	conn      *serverConn
	id        uint64
	request   Request
	body      []byte
	reply     bytes.Buffer
	ctx       *callContext
	heldBytes int64
	// canceled is set when the caller no longer waits for the response.
	canceled atomic.Bool
}

// cancel cancels the handler's context and suppresses the response. The call must not have finished yet, because finished tasks are
// reused.
func (t *callTask) cancel() {
	t.canceled.Store(true)
	t.ctx.cancelContext()
}

// errHandlerExited is the error of a call whose handler called runtime.Goexit.
var errHandlerExited = errors.New("the handler did not return")

// run calls the handler and sends the response, even if the handler panics or exits its goroutine.
func (t *callTask) run() {
	err := errHandlerExited
	defer func() {
		t.ctx.cancelContext()
		t.respond(err)
		t.finish()
	}()
	err = t.callHandler()
}

// callHandler calls the handler, and converts a panic to an Internal error of this one call.
func (t *callTask) callHandler() (err error) {
	defer func() {
		if r := recover(); r != nil {
			t.conn.metrics.panics.Inc()
			t.conn.exec.log.Error("panic in a handler of calls", "method", t.request.Method, "panic", r, "stack", string(debug.Stack()))
			err = status.Wrap(fmt.Errorf("panic: %v", r))
		}
	}()
	return t.conn.exec.handler(t.ctx, &t.request, &t.reply)
}

// respond sends the reply or the error, unless the call was canceled.
func (t *callTask) respond(err error) {
	if t.canceled.Load() {
		return
	}
	if size := t.reply.Len(); err == nil && size > MaxMessage {
		if _, ok := t.conn.metrics.logThrottle.Allow(logThrottleKey{t.request.Method, "reply"}); ok {
			t.conn.exec.log.Error("reply too large", "method", t.request.Method, "bytes", size, "most", MaxMessage)
		}
		err = callsize.CheckReply(t.request.Method, size)
	}
	switch {
	case err != nil:
		_, notBegun := errors.AsType[*notBegunError](err)
		t.sendFrame(kindError, appendError(nil, status.From(err).WithoutCause(), notBegun))
	case t.reply.Len() > maxFramePayload:
		t.sendLargeReply()
	default:
		t.sendFrame(kindReply, t.reply.Bytes())
	}
}

// sendFrame passes one frame to the writer, and waits for space if necessary. It drops the frame if the connection has ended.
func (t *callTask) sendFrame(k frameKind, payload []byte) {
	out := t.conn.out
	if ok, _ := out.lockWhenQueueBelow(nil, out.maxPending); ok {
		out.pending = appendFrame(t.appendCallTreeFrame(out.pending), k, t.id, payload)
		out.unlockAndFlush(true)
	}
}

// appendCallTreeFrame appends a frame that lists the calls which the handler has made. It does nothing if there is no list, or if the list
// was already sent. The frame goes just before the response, so that one write sends both.
func (t *callTask) appendCallTreeFrame(b []byte) []byte {
	report := t.request.Report
	if len(report) == 0 || len(report) > maxFramePayload {
		return b
	}
	t.request.Report = nil
	return appendFrame(b, kindReport, t.id, report)
}

// sendLargeReply sends the reply in chunks, between which frames of other calls can go. If the call is canceled meanwhile, an error
// frame ends the partial message, so that the dialer can free it.
func (t *callTask) sendLargeReply() {
	out := t.conn.out
	select {
	case out.chunkedSlots <- struct{}{}:
		defer func() { <-out.chunkedSlots }()
	case <-out.closed:
		return
	}
	chunks := newMessageChunker(t.id, nil, t.reply.Bytes())
	for ended := false; !ended; {
		if t.canceled.Load() {
			t.sendFrame(kindError, appendError(nil, &status.Error{Code: status.Canceled}, false))
			return
		}
		if ok, _ := out.lockWhenQueueBelow(nil, maxPendingBeforeChunk); !ok {
			return
		}
		out.pending, ended = chunks.appendNextFrame(t.appendCallTreeFrame(out.pending), kindReply)
		out.unlockAndFlush(false)
	}
}

// finish removes the task from its connection and from all counters, and recycles it.
func (t *callTask) finish() {
	conn := t.conn
	conn.inFlight.Add(-1)
	conn.exec.inFlight.Add(-1)
	conn.metrics.incomingCalls.Add(-1)
	conn.exec.heldBytes.Add(-t.heldBytes)
	conn.mu.Lock()
	delete(conn.calls, t.id)
	conn.unlockAndCloseIfDrained()
	conn.exec.recycleTask(t)
	conn.tasks.Done()
}

// maxPooledBuffer is the capacity of the largest buffer that is reused for another call.
const maxPooledBuffer = 64 << 10

// reusableBuffer returns b with length zero, or nil if b is too large to keep in a pool.
func reusableBuffer(b []byte) []byte {
	if cap(b) > maxPooledBuffer {
		return nil
	}
	return b[:0]
}
