package watching

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/wake"
)

const (
	// maxLogDelay is how far a logFollower may fall behind. It then skips to the end of the log, and reports a loss.
	maxLogDelay = 30 * time.Second
	// firstPollTimeout and lastPollTimeout limit how long a module's start and stop wait for its log.
	firstPollTimeout = 5 * time.Second
	lastPollTimeout  = 500 * time.Millisecond
	// loadBatchSize limits the events that a logFollower has in memory.
	loadBatchSize = 256
)

// SharedLog is the event log of a module on PostgreSQL. *eventlog.Log implements it.
type SharedLog interface {
	NewEventIDs(ctx context.Context, c *eventlog.Cursor, topics []string) (ids []string, isContinuous bool, err error)
	LoadForWatchers(ctx context.Context, ids []string) (events []*model.Event, isComplete bool, err error)
}

// logFollower polls a module's shared log, and passes the watched events that other nodes have committed to the module's fanouts. It keeps
// its position while the module restarts.
type logFollower struct {
	// isSending is true between Hub.StartSending and Hub.StopSending, on either engine.
	isSending atomic.Bool

	hub    *Hub
	module string
	topics []string
	outage *model.OutageLogger
	// committedHere has the ids of the events that have reached the fanouts directly.
	committedHere recentCounts
	// isShared is true if the module's last run had a shared log. isRunning is true between start and stop.
	isShared, isRunning atomic.Bool

	cancel  context.CancelFunc
	running sync.WaitGroup

	// The fields below belong to the method poll. pending has the ids that the cursor has returned, and whose events are not loaded yet.
	log     SharedLog
	cursor  *eventlog.Cursor
	pending []string
	// upToDateAt is when the last successful poll began, and replicas are the other nodes that ran the module then.
	upToDateAt time.Time
	replicas   map[string]bool
}

// start begins to follow log, which is nil on SQLite. The first call returns once the position is taken, so that no later commit is missed.
func (f *logFollower) start(ctx context.Context, log SharedLog) {
	f.isShared.Store(log != nil)
	if log == nil || f.isRunning.Swap(true) {
		return
	}
	f.log = log
	if f.cursor == nil {
		f.skipToEnd()
		first, cancel := context.WithTimeout(ctx, firstPollTimeout)
		defer cancel()
		_, _, _ = log.NewEventIDs(first, f.cursor, f.topics) // after an error, the next poll reports a loss
	}
	background, cancel := context.WithCancel(context.Background())
	f.cancel = cancel
	f.running.Go(func() { f.run(background) })
}

// stop ends the polls after a last one. It reports whether the fanouts have got all events up to now.
func (f *logFollower) stop(ctx context.Context) (isUpToDate bool) {
	if !f.isRunning.Swap(false) {
		return true
	}
	f.cancel()
	f.running.Wait()
	ctx, cancel := context.WithTimeout(ctx, lastPollTimeout)
	defer cancel()
	return f.poll(ctx) == nil
}

// run polls until ctx ends. It does so at the ticks of the node's relays, so that the store can combine their statements.
func (f *logFollower) run(ctx context.Context) {
	isQuick := true
	for wake.Sleep(ctx, time.Until(wake.NextTick(time.Now(), eventlog.PollInterval))) == nil {
		began := time.Now()
		err := f.poll(wake.Together(ctx, isQuick))
		isQuick = err == nil && time.Since(began) < wake.QuickRound
		f.outage.RecordResult(ctx, "the event log cannot be read: watchers wait for the events of other replicas", err)
	}
}

// poll forwards the events that were committed since the last poll.
func (f *logFollower) poll(ctx context.Context) error {
	began := time.Now()
	replicas := f.hub.otherNodesOf(f.module)
	// A node that has run the module since the last poll reads these events itself.
	maps.DeleteFunc(f.replicas, func(node string, _ bool) bool { return !replicas[node] })
	if began.Sub(f.upToDateAt) >= maxLogDelay {
		f.skipToEnd()
		f.reportLoss()
	}
	ctx, cancel := context.WithDeadline(ctx, f.upToDateAt.Add(maxLogDelay))
	defer cancel()
	ids, isContinuous, err := f.log.NewEventIDs(ctx, f.cursor, f.topics)
	if err != nil {
		return err
	}
	if !isContinuous {
		f.reportLoss()
	}
	ids = slices.DeleteFunc(ids, func(id string) bool { return f.committedHere.add(id, 0) > 0 })
	f.pending = append(f.pending, ids...)
	if err := f.forwardPending(ctx); err != nil {
		return err
	}
	f.upToDateAt = began
	f.replicas = replicas
	return nil
}

func (f *logFollower) forwardPending(ctx context.Context) error {
	for len(f.pending) > 0 {
		n := min(len(f.pending), loadBatchSize)
		events, isComplete, err := f.log.LoadForWatchers(ctx, f.pending[:n])
		if err != nil {
			return err
		}
		f.pending = f.pending[n:]
		if !isComplete {
			f.reportLoss()
		}
		for _, e := range events {
			f.forward(e)
		}
	}
	return nil
}

func (f *logFollower) forward(e *model.Event) {
	for _, r := range f.hub.fanouts[f.module] {
		if r.watcher.hasTopic(e.Topic) {
			r.publish(event{e, fromLog}, f.replicas)
		}
	}
}

func (f *logFollower) skipToEnd() {
	f.cursor = new(eventlog.Cursor)
	f.pending = nil
	f.upToDateAt = time.Now()
}

func (f *logFollower) reportLoss() {
	for _, r := range f.hub.fanouts[f.module] {
		r.reportLoss(f.replicas)
	}
}

// noteCommit records an event that this node has committed, and returns it with its source.
func (f *logFollower) noteCommit(e *model.Event) event {
	if !f.isShared.Load() {
		return event{e, fromOnlyNode}
	}
	f.committedHere.add(e.ID, 1)
	return event{e, fromReplica}
}
