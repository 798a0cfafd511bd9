package events

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
)

// Local hands messages over inside this process: a watermill Publisher and Subscriber. Unlike watermill's own GoChannel it
// never drops one: a Publish without a subscriber is an error, and one that returns nil was handled.
type Local struct {
	mu            sync.RWMutex
	subscriptions map[string]*subscription
	// since is since when subscribers listen to their topics, as far as they have said.
	since map[string]map[string]time.Time
	// responders are those who answer questions for subscribers.
	responders map[string]*subscriberHandler
	closed     bool
}

// subscription is a subscription to one topic.
type subscription struct {
	messages chan *message.Message
	// closed is closed when the subscription ends; sending guards messages against being closed under a sender.
	closed    chan struct{}
	closeOnce sync.Once
	sending   sync.RWMutex
}

// ErrNobody is in the chain of the error of a Publish to a topic that nobody here subscribes to.
var ErrNobody = errors.New("no subscriber in this process")

var (
	errClosed     = errors.New("closed")
	errNoResponse = errors.New("the subscriber gave no answer in time")
)

// NewLocal returns a Pub/Sub without subscriptions.
func NewLocal() *Local {
	return &Local{subscriptions: make(map[string]*subscription), since: make(map[string]map[string]time.Time), responders: make(map[string]*subscriberHandler)}
}

// Publish hands messages to the topic's subscriber and returns when each is settled, or its context has ended.
func (l *Local) Publish(topic string, messages ...*message.Message) error {
	sub := l.subscriptionOf(topic)
	if sub == nil {
		return fmt.Errorf("publish to %s: %w", topic, ErrNobody)
	}
	// Once a message is handed over, its context is the router's to change.
	deadlines := make([]<-chan struct{}, len(messages))
	for i, m := range messages {
		deadlines[i] = m.Context().Done()
	}
	sent := sub.send(messages, deadlines)
	if sent == 0 && len(messages) > 0 {
		return fmt.Errorf("publish to %s: %w", topic, ErrNobody)
	}
	failed := sent < len(messages)
	errs := make([]error, len(messages))
	for i, m := range messages {
		switch {
		case i >= sent:
			errs[i] = fmt.Errorf("publish to %s: %w", topic, ErrNobody)
		default:
			errs[i] = awaitResult(topic, m, deadlines[i])
			failed = failed || errs[i] != nil
		}
	}
	if failed {
		return &PartialError{Errs: errs}
	}
	return nil
}

// subscriptionOf returns the subscription to a topic, nil for none.
func (l *Local) subscriptionOf(topic string) *subscription {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.subscriptions[topic]
}

// awaitResult waits for the answer to a message until its context ends. An answer that is there counts, also after the end: one
// message that is never answered must not take its neighbours along.
func awaitResult(topic string, m *message.Message, deadline <-chan struct{}) error {
	select {
	case <-m.Acked():
		return nil
	case <-m.Nacked():
		return nackError(m)
	case <-deadline:
	}
	select {
	case <-m.Acked():
		return nil
	case <-m.Nacked():
		return nackError(m)
	default:
		return fmt.Errorf("publish to %s: %w", topic, errNoResponse)
	}
}

// send returns how many messages the subscriber took before it ended.
func (s *subscription) send(messages []*message.Message, deadlines []<-chan struct{}) int {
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
		case <-deadlines[i]:
			return i
		}
	}
	return len(messages)
}

// Subscribe returns the topic's messages until ctx ends or Close. A topic has one subscription at a time: a subscriber
// has one name, and a second one of that name would be somebody else's.
func (l *Local) Subscribe(ctx context.Context, topic string) (<-chan *message.Message, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.closed:
		return nil, fmt.Errorf("subscribe to %s: %w", topic, errClosed)
	case l.subscriptions[topic] != nil:
		return nil, fmt.Errorf("subscribe to %s: it has a subscription already", topic)
	}
	sub := &subscription{messages: make(chan *message.Message), closed: make(chan struct{})}
	l.subscriptions[topic] = sub
	context.AfterFunc(ctx, func() { l.unsubscribe(topic, sub) })
	return sub.messages, nil
}

// unsubscribe closes a subscription.
func (l *Local) unsubscribe(topic string, sub *subscription) {
	l.mu.Lock()
	if l.subscriptions[topic] == sub {
		delete(l.subscriptions, topic)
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
	for topic, sub := range subscriptions {
		l.unsubscribe(topic, sub)
	}
	return nil
}

var _ message.Subscriber = (*Local)(nil)
