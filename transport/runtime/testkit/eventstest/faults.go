package eventstest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ThreeDotsLabs/watermill/message"

	"holon/transport/runtime/delivery/model"
	"holon/transport/status"
)

// fault is a kind of failure, such as a lost acknowledgement, that a test injects into one delivery attempt.
type fault string

// The first three faults happen in the publisher, and the others in the handler.
const (
	faultUnreachable fault = "not reached"
	faultAckLost     fault = "acknowledgement lost"
	faultDuplicate   fault = "delivered twice"

	faultRejected    fault = "refused"
	faultPanic       fault = "panic"
	faultUnavailable fault = "unavailable"
)

func allFaults() []fault {
	return []fault{faultUnreachable, faultAckLost, faultDuplicate, faultRejected, faultPanic, faultUnavailable}
}

// faultPlan lists, for each test event, the failures to inject into its next delivery attempts. An event with no failures left is
// delivered normally.
type faultPlan struct {
	mu        sync.Mutex
	remaining map[testEvent][]fault
}

func newFaultPlan() *faultPlan { return &faultPlan{remaining: make(map[testEvent][]fault)} }

func (f *faultPlan) setFaults(s testEvent, list []fault) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.remaining[s] = list
}

// removeAll removes all remaining faults.
func (f *faultPlan) removeAll() {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.remaining)
}

// takeNextFault removes and returns the next planned fault of a test event, if that fault is one of the given kinds. Otherwise it returns "".
func (f *faultPlan) takeNextFault(s testEvent, kinds ...fault) fault {
	f.mu.Lock()
	defer f.mu.Unlock()
	list := f.remaining[s]
	if len(list) == 0 || !slices.Contains(kinds, list[0]) {
		return ""
	}
	f.remaining[s] = list[1:]
	return list[0]
}

// injectHandlerFault returns an error or panics if the next planned fault of the event s is a handler failure.
func (f *faultPlan) injectHandlerFault(s testEvent) error {
	switch f.takeNextFault(s, faultRejected, faultPanic, faultUnavailable) {
	case faultRejected:
		return errors.New("injected rejection")
	case faultPanic:
		panic("injected panic")
	case faultUnavailable:
		return status.New(status.Unavailable, "", "injected unavailability")
	default:
		return nil
	}
}

// faultyPublisher is a publisher that injects the faults that happen in transit.
type faultyPublisher struct {
	model.Publisher
	*faultPlan
}

var errInjected = errors.New("injected transport failure")

func (p faultyPublisher) Publish(topic string, messages ...*message.Message) error {
	errs := make([]error, len(messages))
	var sent, duplicates []*message.Message
	var indexes, lost []int
	for i, m := range messages {
		var s testEvent
		if err := json.Unmarshal(m.Payload, &s); err != nil {
			return err
		}
		switch p.takeNextFault(s, faultUnreachable, faultAckLost, faultDuplicate) {
		case faultUnreachable:
			errs[i] = errInjected
			continue
		case faultAckLost:
			lost = append(lost, i)
		case faultDuplicate:
			duplicates = append(duplicates, m.CopyWithContext())
		default: // no fault, or one of the handler
		}
		sent, indexes = append(sent, m), append(indexes, i)
	}
	if len(sent) == 0 {
		return errInjected
	}
	var other sync.WaitGroup
	other.Go(func() { _ = p.Publisher.Publish(topic, duplicates...) })
	err := p.Publisher.Publish(topic, sent...)
	other.Wait()
	partial, known := errors.AsType[*model.PartialError](err)
	if err != nil && !known {
		return err
	}
	for n, i := range indexes {
		if known {
			errs[i] = partial.Errs[n]
		}
	}
	for _, i := range lost {
		errs[i] = errInjected
	}
	if cmp.Or(errs...) == nil {
		return nil
	}
	return &model.PartialError{Errs: errs}
}

// barrier lets a test stop goroutines at one point in the code. It has no effect until the test activates (arms) it. It then blocks
// all callers until the test releases it.
type barrier struct {
	armed             atomic.Bool
	reached, released chan struct{}
	reach, release    func()
}

func newBarrier() *barrier {
	h := &barrier{reached: make(chan struct{}), released: make(chan struct{})}
	h.reach = sync.OnceFunc(func() { close(h.reached) })
	h.release = sync.OnceFunc(func() { close(h.released) })
	return h
}

// block waits until the test releases the barrier, and returns true. If the test has not activated (armed) the barrier yet, block
// returns false at once.
func (b *barrier) block() bool {
	if !b.armed.Load() {
		return false
	}
	b.reach()
	<-b.released
	return true
}

var errKilled = errors.New("killed")

// publisherBlockedBeforeSend is a publisher that blocks before the messages reach a handler.
type publisherBlockedBeforeSend struct {
	model.Publisher
	*barrier
}

func (p publisherBlockedBeforeSend) Publish(topic string, messages ...*message.Message) error {
	if p.block() {
		return errKilled
	}
	return p.Publisher.Publish(topic, messages...)
}

// publisherBlockedAfterSend is a publisher that delivers the messages, and blocks before it returns their results.
type publisherBlockedAfterSend struct {
	model.Publisher
	*barrier
}

func (p publisherBlockedAfterSend) Publish(topic string, messages ...*message.Message) error {
	err := p.Publisher.Publish(topic, messages...)
	if p.block() {
		return errKilled
	}
	return err
}

// logBlockedBeforeSave is a log that blocks before it saves the results of deliveries.
type logBlockedBeforeSave struct {
	model.LogPort
	*barrier
}

func (l logBlockedBeforeSave) SaveOutcomes(ctx context.Context, outcomes []model.Outcome) error {
	if l.block() {
		return errKilled
	}
	return l.LogPort.SaveOutcomes(ctx, outcomes)
}
