package bus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"holon/transport/runtime/delivery/model"
)

// Local is a watermill Publisher and Subscriber within one process. Unlike watermill's GoChannel it never drops a message: Publish
// fails if there is no subscriber, and returns nil only if all messages were handled.
type Local struct {
	mu            sync.RWMutex
	subscriptions map[string]*subscription
	// since has the time at which each subscriber first subscribed to each of its topics. A subscriber that has not reported these
	// times has no entry.
	since map[string]map[string]time.Time
	// responders has, for each subscriber, the function that answers a publisher's checks after a restore from a backup. The values
	// are pointers so that they can be compared. A stopping consumer must not remove the function of the consumer that has replaced
	// it.
	responders map[string]*model.ReconcileHandlerFunc
	closed     bool
}

// subscription is the channel through which one subscriber in this process receives its messages.
type subscription struct {
	messages chan *message.Message
	// closed is closed when the subscription ends. The mutex sending keeps the messages channel from being closed during a send: each
	// sender holds a read lock on it.
	closed    chan struct{}
	closeOnce sync.Once
	sending   sync.RWMutex
}

// ErrNobody is wrapped by the error of a Publish to a subscriber that does not run in this process.
var ErrNobody = errors.New("no subscriber in this process")

var errClosed = errors.New("closed")

// NewLocal returns a Local without subscriptions.
func NewLocal() *Local {
	return &Local{subscriptions: make(map[string]*subscription), since: make(map[string]map[string]time.Time), responders: make(map[string]*model.ReconcileHandlerFunc)}
}

// Publish passes messages to a subscriber in this process. It waits until each message is acked or nacked, or its context has ended.
func (l *Local) Publish(subscriber string, messages ...*message.Message) error {
	sub := l.subscriptionOf(subscriber)
	if sub == nil {
		return fmt.Errorf("publish to %s: %w", subscriber, ErrNobody)
	}
	// Read the contexts first, because the router may replace a message's context as soon as it has the message.
	contexts := make([]context.Context, len(messages))
	for i, m := range messages {
		contexts[i] = m.Context()
	}
	sent := sub.send(messages, contexts)
	if sent == 0 && len(messages) > 0 {
		return fmt.Errorf("publish to %s: %w", subscriber, ErrNobody)
	}
	errs := make([]error, len(messages))
	for i, m := range messages {
		if i < sent {
			errs[i] = awaitResult(contexts[i], subscriber, m)
		} else {
			errs[i] = fmt.Errorf("publish to %s: %w", subscriber, ErrNobody)
		}
	}
	return combineMessageErrors(errs)
}

// combineMessageErrors combines the per-message results of a Publish into one error. It returns nil if all messages were acknowledged.
func combineMessageErrors(errs []error) error {
	if cmp.Or(errs...) == nil {
		return nil
	}
	return &model.PartialError{Errs: errs}
}

// subscriptionOf returns the subscription of a subscriber, or nil if the subscriber does not run in this process.
func (l *Local) subscriptionOf(subscriber string) *subscription {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.subscriptions[subscriber]
}

// awaitResult waits until a message is acked or nacked, or its deadline has passed. If both have happened, the ack or nack counts. The
// messages of a batch are awaited in order, so otherwise one slow message would make all later messages time out.
func awaitResult(ctx context.Context, subscriber string, m *message.Message) error {
	select {
	case <-m.Acked():
	case <-m.Nacked():
	case <-ctx.Done():
	}
	select {
	case <-m.Acked():
		return nil
	case <-m.Nacked():
		return nackError(m)
	default:
		if s := model.SuccessorsOf(ctx); s != nil && s.Started.Load() { // the handler of m has returned, so this is no failed attempt
			return fmt.Errorf("publish to %s: the transaction with the next events of the key did not end in time", subscriber)
		}
		return fmt.Errorf("publish to %s: %w", subscriber, model.ErrNoResponse)
	}
}

// send passes messages to the subscriber until the subscription or a message's context ends. It returns how many it has passed.
func (s *subscription) send(messages []*message.Message, contexts []context.Context) int {
	s.sending.RLock()
	defer s.sending.RUnlock()
	for i, m := range messages {
		select {
		case <-s.closed:
			return i
		default:
		}
		select {
		case s.messages <- m:
		case <-s.closed:
			return i
		case <-contexts[i].Done():
			return i
		}
	}
	return len(messages)
}

// Subscribe returns the messages for a subscriber until ctx ends or Close is called. A subscriber can have only one subscription at a
// time.
func (l *Local) Subscribe(ctx context.Context, subscriber string) (<-chan *message.Message, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.closed:
		return nil, fmt.Errorf("subscribe to %s: %w", subscriber, errClosed)
	case l.subscriptions[subscriber] != nil:
		return nil, fmt.Errorf("subscribe to %s: it has a subscription already", subscriber)
	}
	sub := &subscription{messages: make(chan *message.Message), closed: make(chan struct{})}
	l.subscriptions[subscriber] = sub
	context.AfterFunc(ctx, func() { l.unsubscribe(subscriber, sub) })
	return sub.messages, nil
}

// unsubscribe removes a subscription and closes its channel.
func (l *Local) unsubscribe(subscriber string, sub *subscription) {
	l.mu.Lock()
	if l.subscriptions[subscriber] == sub {
		delete(l.subscriptions, subscriber)
	}
	l.mu.Unlock()
	sub.closeOnce.Do(func() {
		close(sub.closed)
		sub.sending.Lock()
		defer sub.sending.Unlock()
		close(sub.messages)
	})
}

// Close ends all subscriptions.
func (l *Local) Close() error {
	l.mu.Lock()
	l.closed = true
	subscriptions := l.subscriptions
	l.subscriptions = make(map[string]*subscription)
	l.mu.Unlock()
	for subscriber, sub := range subscriptions {
		l.unsubscribe(subscriber, sub)
	}
	return nil
}

// Since returns the time at which a subscriber in this process first subscribed to each of its topics. It returns ErrNobody if the
// subscriber does not run here. The result is empty if the subscriber has not reported the times; the relay then sends it no earlier
// events.
func (l *Local) Since(_ context.Context, subscriber string) (map[string]time.Time, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.subscriptions[subscriber] == nil {
		return nil, fmt.Errorf("request to %s: %w", subscriber, ErrNobody)
	}
	return l.since[subscriber], nil
}

// Attach registers a subscriber, so that publishers can query it. since is the answer to Local.Since, and respond answers Local.Query. A
// second subscriber with the same name is ignored here, and rejected by Subscribe.
func (l *Local) Attach(subscriber string, since map[string]time.Time, respond model.ReconcileHandlerFunc) (detach func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.responders[subscriber] == nil {
		l.responders[subscriber], l.since[subscriber] = &respond, since
	}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.responders[subscriber] == &respond {
			delete(l.responders, subscriber)
			delete(l.since, subscriber)
		}
	}
}

// Query passes a request to a subscriber in this process, to check or repair its state after a restore from a backup. It returns
// ErrNobody if the subscriber does not run here.
func (l *Local) Query(ctx context.Context, subscriber string, req model.ReconcileRequest) (model.ReconcileResponse, error) {
	l.mu.RLock()
	respond, subscribed := l.responders[subscriber], l.subscriptions[subscriber] != nil
	l.mu.RUnlock()
	if respond == nil || !subscribed {
		return model.ReconcileResponse{}, fmt.Errorf("request to %s: %w", subscriber, ErrNobody)
	}
	return (*respond)(ctx, req)
}

// nackError returns the error of a nacked message. The consumer has put the kind of failure and the error text into the message's
// metadata. A third-party handler sets neither, and its nack counts as a failed attempt.
func nackError(m *message.Message) error {
	return model.NewRefusedError(cmp.Or(model.Verdict(m.Metadata[model.AttrVerdict]), model.VerdictRejected), m.Metadata[model.AttrReason])
}
