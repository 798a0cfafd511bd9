package pgdriver

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	maxBatchSize = 32
	// batchTimeout is how long reads wait for a batch that was sent. After that, each runs alone.
	batchTimeout = 25 * time.Millisecond
	// quickTime is how long a read may take to join batches, and a batch to be followed by larger ones.
	quickTime = batchTimeout / 2
	// batchAcquireTimeout is how long they wait for the batch to get a connection.
	batchAcquireTimeout = 250 * time.Millisecond
	// batchCancelDelay is how long a batch may keep its connection. Cancelling closes that, which a short stall should not do.
	batchCancelDelay = 500 * time.Millisecond
	// After a batch that has failed or was too slow, a query runs alone for pauseFactor times as long as that batch took, up to maxPause.
	pauseFactor = 50
	maxPause    = 5 * time.Second
)

// readBatcher lets concurrent executions of one query share a round trip, which saves system calls in the node and in the server. Each
// execution keeps a transaction of its own. Different queries never share a batch, so a slow query or a locked table holds up no other.
//
// No read waits for others to arrive. A batch has the reads whose goroutines are ready to run, and those that arrive while the pool has
// no free connection. So batches form only on a busy node.
//
// A query can also be slow, large or wrong for one argument. Therefore a batch is only an attempt: unless it succeeds within
// batchTimeout, its reads run again, each alone. The cost is that delay, and that only queries without side effects qualify.
type readBatcher struct {
	// running counts the executions that have not returned. stalled counts the batches that are still running after their timeout.
	running, stalled atomic.Int32

	mu sync.Mutex
	// open is the batch that reads can still join, or nil.
	open *readBatch
	// sizeLimit is below 2 while reads run alone. A quick read after pausedUntil ends that state.
	sizeLimit   int
	pausedUntil time.Time
}

// mayJoinBatch reports whether st is a read-only transaction by itself, for which any connection will do. Jobs and holon's bookkeeping have
// their own shares of the pool.
func mayJoinBatch(ctx context.Context, s *Session, st *pipelineStep) bool {
	needsOwnConn := s.conn != nil || s.tx.begin != nil || PinOf(ctx) != nil
	return st.isRepeatableQuery() && !needsOwnConn && s.sessionConfig.purpose(ctx) == connPurpose{}
}

// execute runs the query st for s, and sets its rows.
func (r *readBatcher) execute(ctx context.Context, s *Session, st *pipelineStep) error {
	if !mayJoinBatch(ctx, s, st) {
		return s.execute(ctx, st)
	}
	defer r.running.Add(-1)
	if r.running.Add(1) > 1 && r.stalled.Load() == 0 {
		if done, err := r.tryInBatch(ctx, s, st); done || err != nil {
			return s.reportError(ctx, err)
		}
	}
	if err := s.ensureConn(ctx); err != nil {
		return s.reportError(ctx, err)
	}
	began := time.Now()
	err := s.execute(ctx, st)
	if err == nil && s.streamingRows == nil && time.Since(began) < quickTime {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.sizeLimit < 2 && began.After(r.pausedUntil) {
			r.sizeLimit = 2
		}
	}
	return err
}

// tryInBatch reports whether st has got its rows from a batch. The first read of a batch starts it, unless that read stays alone and can
// have a connection.
func (r *readBatcher) tryInBatch(ctx context.Context, s *Session, st *pipelineStep) (done bool, err error) {
	b, index := r.join(s.sessionConfig, st)
	if b == nil {
		return false, nil
	}
	if index == 0 {
		runtime.Gosched() // lets the reads join that are ready to run
		used, limit := s.pool.Usage()
		staysAlone := used < limit && r.close(b) == 1 // without a free connection, the batch stays open
		if staysAlone || !s.pool.startBatch(func() { r.run(b, s.pool) }) {
			b.end()
		}
	}
	select {
	case <-ctx.Done():
		return false, ctx.Err()
	case <-b.ctx.Done():
	}
	if done = b.succeeded.Load() && b.reads[index].rows.err == nil; done {
		st.rows = b.reads[index].rows
		st.rows.session = s
	}
	return done, nil
}

// join adds a copy of st to a batch, and returns its index there. It returns no batch while reads run alone.
func (r *readBatcher) join(config *SessionConfig, st *pipelineStep) (_ *readBatch, index int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sizeLimit < 2 {
		return nil, 0
	}
	if !r.openBatchAccepts(config) {
		r.open = &readBatch{config: config, timeout: batchTimeout}
		r.open.ctx, r.open.end = context.WithTimeout(context.Background(), batchAcquireTimeout)
	}
	r.open.reads = append(r.open.reads, new(*st))
	return r.open, len(r.open.reads) - 1
}

// openBatchAccepts reports whether a read with this configuration can join the open batch. The caller holds mu.
func (r *readBatcher) openBatchAccepts(config *SessionConfig) bool {
	b := r.open
	if b == nil || b.ctx.Err() != nil {
		return false
	}
	return b.config == config && len(b.reads) < r.sizeLimit
}

// close keeps further reads from joining b, and returns its size.
func (r *readBatcher) close(b *readBatch) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open == b {
		r.open = nil
	}
	return len(b.reads)
}

// run sends b, and adapts the size of later batches to the outcome.
func (r *readBatcher) run(b *readBatch, pool *Pool) {
	defer b.end()
	began := time.Now()
	var took time.Duration
	c, err := pool.acquire(b.ctx, &b.config.Settings, connPurpose{})
	r.close(b)
	if err == nil {
		timeout := time.AfterFunc(b.timeout, func() {
			r.stalled.Add(1)
			b.end()
		})
		sentAt := time.Now()
		err = b.send(c)
		took = time.Since(sentAt)
		if !timeout.Stop() {
			defer r.stalled.Add(-1)
		}
	}
	b.succeeded.Store(err == nil)
	r.adaptSize(b, began, took)
}

// adaptSize sets the size of the batches after b, which has started at began. took is the time of its round trip.
func (r *readBatcher) adaptSize(b *readBatch, began time.Time, took time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case !b.succeeded.Load() || r.sizeLimit < 2:
		r.sizeLimit = 0
	case took > quickTime:
		r.sizeLimit /= 2
	case len(b.reads) >= r.sizeLimit:
		r.sizeLimit = min(r.sizeLimit+1, maxBatchSize)
	}
	if until := time.Now().Add(min(pauseFactor*time.Since(began), maxPause)); r.sizeLimit < 2 && until.After(r.pausedUntil) {
		r.pausedUntil = until
	}
}

// readBatch holds the executions of a query that share one round trip. It uses no caller's context or session, so any caller can leave.
type readBatch struct {
	config  *SessionConfig
	reads   []*pipelineStep
	timeout time.Duration
	// ctx ends when the callers should stop waiting. They may use the rows in reads only if succeeded is true.
	ctx       context.Context
	end       context.CancelFunc
	succeeded atomic.Bool
}

// commitAndChain begins the next transaction with the same isolation level and read-only mode.
var commitAndChain = newInternalStatement("COMMIT AND CHAIN")

// send runs the reads on c, and releases c.
func (b *readBatch) send(c *conn) error {
	s := &Session{pool: c.pool, sessionConfig: b.config, conn: c, argumentEncoder: argumentEncoder{types: c.pgx.TypeMap()}}
	steps := make([]*pipelineStep, 0, 2*len(b.reads))
	for i, read := range b.reads {
		if i > 0 {
			steps = append(steps, newStep(commitAndChain))
		}
		if i > 0 && c.behindPooler {
			steps = append(steps, b.config.newSetConfigStep(c, true))
		}
		read.rows = &rows{session: s, mustFitBuffer: true}
		steps = append(steps, read)
	}
	ctx, cancel := context.WithTimeout(context.Background(), max(batchCancelDelay, b.timeout))
	defer cancel()
	return s.execute(ctx, steps...)
}
