package events

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/delivery/reconcile"
)

// The rest of this file supports programs whose store, publisher, source or transport implements only some of the methods that holon's own
// do. The constructors pass only such arguments through the adapt functions, which fill in the missing methods. A node of holon runs none
// of this code.

// Deprecated: Implement all of [Publisher].
type Asked interface {
	Since(ctx context.Context, subscriber string) (map[string]time.Time, error)
}

// Deprecated: Implement all of [Publisher].
type Inquired interface {
	Ask(ctx context.Context, subscriber string, req ReconcileRequest) (ReconcileResponse, error)
}

// Deprecated: Implement all of [Store].
type Listener interface {
	Listen(ctx context.Context, subscriber, topic string) (since time.Time, err error)
}

// Deprecated: Implement all of [Store].
type Latecomer interface {
	Lacks(ctx context.Context, subscriber string, topics []string) (bool, error)
	CatchUp(ctx context.Context, subscriber string, since map[string]time.Time) (int, error)
}

// Deprecated: Implement all of [Store].
type ComparedLog interface {
	Resume(ctx context.Context) error
	Gaps(ctx context.Context) ([]Gap, error)
	Delivered(ctx context.Context, subscriber, after string, since time.Time, limit int) ([]Delivery, error)
	Again(ctx context.Context, subscriber, replay string, of []Delivery, committed func([]Delivery)) error
}

// Deprecated: Implement all of [Store].
type ComparedInbox interface {
	Latest(ctx context.Context, subscriber string) (event string, err error)
	Missed(ctx context.Context, subscriber string, events []string) ([]string, error)
	Heard(ctx context.Context, subscriber string, gaps []Gap, limit int) (keys []string, err error)
	Unhear(ctx context.Context, subscriber string, gaps []Gap, keys []string) error
}

// Deprecated: Implement all of [Store].
type SharedInbox interface {
	Store() string
}

// Deprecated: Implement all of [Store].
type Checkpointed interface {
	Shared() bool
	Epoch(ctx context.Context) (string, error)
	Checkpoint(ctx context.Context, name string) (after string, err error)
	SetCheckpoint(ctx context.Context, name, event, epoch string) error
	Handled(ctx context.Context, subscriber, after string, limit int) ([]string, error)
	Unknown(ctx context.Context, events []string) ([]string, error)
}

// Deprecated: Implement all of [Store].
type JobInbox interface {
	Has(ctx context.Context, r Receipt) (bool, error)
	Shared() bool
	Claim(ctx context.Context, r Receipt, holder string, during time.Duration) (bool, error)
}

// Deprecated: Implement all of [Store].
type TimedLog interface {
	SetTimer(ctx context.Context, t Timer, committed func()) error
	DropTimer(ctx context.Context, topic, key string) (bool, error)
	DueTimers(ctx context.Context, by time.Time, limit int) (due []Timer, next time.Time, err error)
	Timers(ctx context.Context, topic, key string, limit int) ([]Timer, error)
	MoveTimer(ctx context.Context, topic, key string, due time.Time) (bool, error)
	Fire(ctx context.Context, due []Timer, fn func(context.Context, Timer) error) error
}

// Deprecated: Implement all of [Store].
type SharedLog interface {
	Shared() bool
	Enlist(ctx context.Context, node string, during time.Duration) (nodes []string, changes int64, err error)
	Mine(ctx context.Context, subscriber string, shards []int64, after int64, limit int) (Page, error)
	Next(ctx context.Context, subscriber string, keys []string) (Page, error)
}

// Deprecated: Implement all of [Store].
type PolledLog interface {
	SharedLog
	Heartbeat(ctx context.Context, node string, during time.Duration) (Heartbeat, error)
	LastID(ctx context.Context) (int64, error)
	Poll(ctx context.Context, p Poll) ([]Delivery, Revision, error)
}

// The optional methods that belong to none of the interfaces above.
type (
	timerCounter interface {
		CountTimers(ctx context.Context, limit int) (int, time.Time, error)
	}
	lastAppender interface {
		AppendLast(ctx context.Context, e *Event, subscribers []string, committed func([]Delivery)) error
	}
	skipper interface {
		Skip(ctx context.Context, subscriber string, after int64) (upTo int64, err error)
	}
	trimmer interface {
		DropOldest(ctx context.Context, subscriber string, after int64, limit int) ([]Delivery, error)
	}
	rewinder interface {
		Rewind(ctx context.Context, subscriber, checkpoint, replay string, gaps []Gap, keys []string) error
	}
)

// These two features need the support of the log, the publisher, the source and the inbox.
const (
	featureCatchUp   = "catching up a new subscriber"
	featureReconcile = "the comparison after a restore"
)

// adaptOutboxParams completes the store and the publisher of an outbox, and logs which features are missing.
func adaptOutboxParams(p OutboxParams) (*Ports, Publisher) {
	var missing missingFeatures
	defer missing.warn(p.Log, p.Module, "give NewOutbox an events.Store and an events.Publisher")
	publisher := partialPublisher{
		Publisher: p.Publisher,
		Asked:     optional[Asked](p.Publisher, stub{}, &missing, featureCatchUp),
		Inquired:  optional[Inquired](p.Publisher, stub{}, &missing, featureReconcile),
	}
	if p.Ports != nil {
		return p.Ports, publisher
	}
	if full, ok := p.Store.(model.FullStore); ok {
		return model.PortsFromStore(full), publisher
	}
	s := &partialStore{
		Log:          p.Store,
		Latecomer:    optional[Latecomer](p.Store, stub{}, &missing, featureCatchUp),
		ComparedLog:  optional[ComparedLog](p.Store, nil, &missing, featureReconcile),
		TimedLog:     optional[TimedLog](p.Store, stub{}, &missing, "timers"),
		timerCounter: optional[timerCounter](p.Store, stub{}, nil),
		skipper:      optional[skipper](p.Store, stub{}, nil),
		trimmer:      optional[trimmer](p.Store, stub{}, nil),
		Checkpointed: checkpointsOf(p.Store, nil),
		lastAppender: optional[lastAppender](p.Store, earlyAppender{p.Store}, nil),
	}
	if s.Checkpointed == nil {
		s.Checkpointed, publisher.Inquired = stub{}, withoutLists{publisher.Inquired}
	}
	if s.ComparedLog == nil {
		s.ComparedLog, publisher.Inquired = stub{}, stub{} // without a response, the relay never compares
	}
	if shared, ok := p.Store.(SharedLog); ok && shared.Shared() {
		s.shared, s.PolledLog = true, optional[PolledLog](shared, &pagedLog{SharedLog: shared, epoch: s.Epoch}, nil)
	}
	return model.PortsFromStore(s), publisher
}

// adaptConsumerParams completes the inbox and the source of a consumer, and logs which features are missing.
func adaptConsumerParams(p ConsumerParams) (*Ports, model.RegisterSubscriberFunc) {
	var missing missingFeatures
	defer missing.warn(p.Log, p.Module, "give NewConsumer an events.Store as its Inbox and an *events.Local as its Source")
	attach := bus.RegisterSubscriberFuncOf(p.Source)
	if attach == nil {
		missing.add(p.Source, featureCatchUp, featureReconcile)
	}
	if p.Ports != nil {
		return p.Ports, attach
	}
	if full, ok := p.Inbox.(model.FullStore); ok {
		return model.PortsFromStore(full), attach
	}
	checkpoints, canList := p.Inbox.(Checkpointed)
	s := &partialStore{
		Inbox:         p.Inbox,
		Listener:      optional[Listener](p.Inbox, nil, &missing, featureCatchUp),
		ComparedInbox: optional[ComparedInbox](p.Inbox, nil, &missing, featureReconcile),
		JobInbox:      optional[JobInbox](p.Inbox, stub{}, &missing, "the check that a job is not prepared twice"),
		SharedInbox:   optional[SharedInbox](p.Inbox, stub{}, nil),
		Checkpointed:  checkpointsOf(p.Inbox, &memoryCheckpoints{Checkpointed: checkpoints}),
		rewinder:      optional[rewinder](p.Inbox, stub{}, nil),
	}
	s.shared = s.JobInbox.Shared() || optional[SharedLog](p.Inbox, stub{}, nil).Shared()
	if _, rewinds := p.Inbox.(rewinder); !rewinds {
		s.Checkpointed = withoutCorrections{s.Checkpointed}
	}
	canCompare := s.ComparedInbox != nil
	if !canCompare {
		s.ComparedInbox, s.Checkpointed = stub{}, stub{}
	}
	if attach == nil || s.Listener == nil {
		return model.PortsFromStore(s), nil
	}
	return model.PortsFromStore(s), func(subscriber string, since map[string]time.Time, respond model.ReconcileHandlerFunc) func() {
		return attach(subscriber, since, func(ctx context.Context, req ReconcileRequest) (ReconcileResponse, error) {
			if !canCompare {
				return ReconcileResponse{}, nil
			}
			if !canList {
				req.HandledAfter = nil
			}
			resp, err := respond(ctx, req)
			resp.Lists = resp.Lists && canList
			return resp, err
		})
	}
}

// adaptTransport completes a transport.
func adaptTransport(t Transport) bus.FullTransport {
	return struct {
		Transport
		InstanceTransport
		FirstTransport
	}{t, optional[InstanceTransport](t, plainTransport{t}, nil), optional[FirstTransport](t, plainTransport{t}, nil)}
}

// optional returns value as a T if it is one. Otherwise it returns the fallback, and adds the features to missing unless that is nil.
func optional[T any](value any, fallback T, missing *missingFeatures, features ...string) T {
	if t, ok := value.(T); ok {
		return t
	}
	if missing != nil {
		missing.add(value, features...)
	}
	return fallback
}

// checkpointsOf returns store if all methods of Checkpointed work on it, and otherwise the fallback.
func checkpointsOf(store any, fallback Checkpointed) Checkpointed {
	_, rewinds := store.(rewinder)
	if c, ok := store.(Checkpointed); ok && (rewinds || c.Shared()) {
		return c
	}
	return fallback
}

// missingFeatures collects the features that an outbox or a consumer lacks, and the types that are the cause.
type missingFeatures struct{ features, types []string }

func (m *missingFeatures) add(value any, features ...string) {
	m.features, m.types = append(m.features, features...), append(m.types, fmt.Sprintf("%T", value))
}

func (m *missingFeatures) warn(log *slog.Logger, module, hint string) {
	if len(m.features) == 0 || log == nil {
		return
	}
	list := func(all []string) string {
		return strings.Join(slices.Compact(slices.Sorted(slices.Values(all))), "; ")
	}
	log.Warn("events are delivered without some features", "module", module, "without", list(m.features), "types", list(m.types), "hint", hint)
}

// partialPublisher is a Publisher that is assembled from parts.
type partialPublisher struct {
	message.Publisher
	Asked
	Inquired
}

// partialStore is a model.FullStore that is assembled from parts. An outbox leaves the parts of the inbox nil, and a consumer those of the log.
type partialStore struct {
	Log
	Latecomer
	ComparedLog
	TimedLog
	PolledLog
	timerCounter
	lastAppender
	skipper
	trimmer

	Inbox
	Listener
	ComparedInbox
	SharedInbox
	JobInbox
	rewinder

	Checkpointed
	shared bool
}

func (s *partialStore) Shared() bool { return s.shared }

// stub stands in for the missing parts of a store or a publisher. It has no data, and ignores writes. It embeds the interfaces whose
// methods are never called on it.
type stub struct {
	ComparedLog
	ComparedInbox
	SharedLog
	TimedLog
}

var errNoTimers = errors.New("this event log keeps no timers")

func (stub) Since(context.Context, string) (map[string]time.Time, error) {
	return nil, model.ErrPublishOnly
}
func (stub) Ask(context.Context, string, ReconcileRequest) (ReconcileResponse, error) {
	return ReconcileResponse{}, nil
}
func (stub) Shared() bool                                                       { return false }
func (stub) Store() string                                                      { return "" }
func (stub) Lacks(context.Context, string, []string) (bool, error)              { return false, nil }
func (stub) CatchUp(context.Context, string, map[string]time.Time) (int, error) { return 0, nil }
func (stub) Resume(context.Context) error                                       { return nil }
func (stub) Latest(context.Context, string) (string, error)                     { return "", nil }
func (stub) SetTimer(context.Context, Timer, func()) error                      { return errNoTimers }
func (stub) DropTimer(context.Context, string, string) (bool, error)            { return false, errNoTimers }
func (stub) DueTimers(context.Context, time.Time, int) ([]Timer, time.Time, error) {
	return nil, time.Time{}, nil
}
func (stub) Timers(context.Context, string, string, int) ([]Timer, error)          { return nil, nil }
func (stub) MoveTimer(context.Context, string, string, time.Time) (bool, error)    { return false, nil }
func (stub) CountTimers(context.Context, int) (int, time.Time, error)              { return 0, time.Time{}, nil }
func (stub) Skip(context.Context, string, int64) (int64, error)                    { return 0, nil }
func (stub) DropOldest(context.Context, string, int64, int) ([]Delivery, error)    { return nil, nil }
func (stub) Rewind(context.Context, string, string, string, []Gap, []string) error { return nil }
func (stub) Has(context.Context, Receipt) (bool, error)                            { return false, nil }
func (stub) Claim(context.Context, Receipt, string, time.Duration) (bool, error)   { return true, nil }
func (stub) Epoch(context.Context) (string, error)                                 { return "", nil }
func (stub) SetCheckpoint(context.Context, string, string, string) error           { return nil }
func (stub) Handled(context.Context, string, string, int) ([]string, error)        { return nil, nil }
func (stub) Unknown(context.Context, []string) ([]string, error)                   { return nil, nil }
func (stub) Checkpoint(context.Context, string) (string, error)                    { return "", nil }

// withoutLists hides that a subscriber can list its handled events, because a log without checkpoints cannot check such a list.
type withoutLists struct{ Inquired }

func (p withoutLists) Ask(ctx context.Context, subscriber string, req ReconcileRequest) (ReconcileResponse, error) {
	resp, err := p.Inquired.Ask(ctx, subscriber, req)
	resp.Lists = false
	return resp, err
}

// withoutCorrections records no corrections in an inbox that cannot rewind. A correction then leaves the inbox's run unchanged, and
// causes no second comparison.
type withoutCorrections struct{ Checkpointed }

func (c withoutCorrections) SetCheckpoint(ctx context.Context, name, event, epoch string) error {
	if strings.HasPrefix(name, reconcile.LastRepairPrefix) {
		return nil
	}
	return c.Checkpointed.SetCheckpoint(ctx, name, event, epoch)
}

// memoryCheckpoints keeps the checkpoints of an inbox that cannot store them. Only Handled goes to the embedded inbox.
type memoryCheckpoints struct {
	Checkpointed
	events sync.Map
}

func (*memoryCheckpoints) Epoch(context.Context) (string, error) { return "", nil }

func (c *memoryCheckpoints) Checkpoint(_ context.Context, name string) (string, error) {
	value, _ := c.events.Load(name)
	event, _ := value.(string)
	return event, nil
}

func (c *memoryCheckpoints) SetCheckpoint(_ context.Context, name, event, _ string) error {
	c.events.Store(name, event)
	return nil
}

// earlyAppender implements AppendLast with Append.
type earlyAppender struct{ log Log }

func (a earlyAppender) AppendLast(ctx context.Context, e *Event, subscribers []string, committed func([]Delivery)) error {
	return a.log.Append(ctx, e, subscribers, committed)
}

// pagedLog implements PolledLog on a SharedLog. It has no horizon, so each poll reads from the start.
type pagedLog struct {
	SharedLog
	epoch func(context.Context) (string, error)
	// revision is that of the last heartbeat. The relay polls only after the first.
	revision atomic.Pointer[Revision]
}

func (l *pagedLog) Heartbeat(ctx context.Context, node string, during time.Duration) (h Heartbeat, err error) {
	if h.Nodes, h.Changes, err = l.Enlist(ctx, node, during); err != nil {
		return h, err
	}
	h.LastID, h.NextTimer = 1, time.Unix(0, 0) // there may always be deliveries and timers
	if h.Epoch, err = l.epoch(ctx); err == nil {
		l.revision.Store(new(h.Revision))
	}
	return h, err
}

func (*pagedLog) LastID(context.Context) (int64, error) { return 1, nil }

func (l *pagedLog) Poll(ctx context.Context, p Poll) (open []Delivery, _ Revision, err error) {
	revision, skip := *l.revision.Load(), make(map[int64]bool, len(p.SkipIDs))
	for _, id := range p.SkipIDs {
		skip[id] = true
	}
	for page := (Page{Last: p.After, More: true}); page.More && len(open) < p.Limit; {
		if page, err = l.Mine(ctx, p.Subscriber, p.Shards, page.Last, p.Limit); err != nil {
			return nil, revision, err
		}
		for _, d := range page.Open {
			if !skip[d.ID] && !slices.Contains(p.SkipKeys, d.Key) {
				skip[d.ID], open = true, append(open, d)
			}
		}
	}
	return open, revision, nil
}

// plainTransport stands in for the missing parts of a transport that chooses the instance itself, and cannot reach nodes of release 0.1.
type plainTransport struct{ Transport }

func (plainTransport) Instances(string) []string { return nil }

func (t plainTransport) CarryTo(ctx context.Context, _, subscriber string, batch []byte, onResponse func([]byte) error) error {
	return t.Carry(ctx, subscriber, batch, onResponse)
}

func (plainTransport) CarryFirst(context.Context, string, []byte, func([]byte) error) error {
	return ErrFirstRelease
}
