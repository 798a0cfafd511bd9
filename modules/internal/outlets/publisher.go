// Package outlets hands a module's events to the brokers that the configuration names. Each outlet is a subscriber of the module's relay,
// which keeps the order, retries, parks and bounds the backlog.
package outlets

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"holon/modules/broker"
	"holon/modules/storage/eventlog"
	"holon/transport/contract"
	"holon/transport/events"
)

// Params are what a Publisher needs.
type Params struct {
	// Module announces the events, and Public are its topics that may leave.
	Module string
	Public []contract.AnyTopic
	// Outlets are all of the node. Those without a topic of the module are left out.
	Outlets []broker.Outlet
	// Env lacks the outlet's name.
	Env    broker.Env
	Store  *eventlog.Log
	Direct *events.Direct
}

// Publisher is the events.Publisher of one run of a module. It sends to outlets, and leaves all other subscribers to Direct.
type Publisher struct {
	*events.Direct

	// outlets are by subscriber.
	outlets map[string]*outlet
}

// New returns nil if no outlet has a topic of the module. It opens nothing.
func New(p Params) *Publisher {
	var public []string
	for _, t := range p.Public {
		public = append(public, t.Info().Name)
	}
	outlets := make(map[string]*outlet)
	for _, o := range p.Outlets {
		o.Topics = slices.DeleteFunc(slices.Clone(o.Topics), func(topic string) bool { return !slices.Contains(public, topic) })
		if len(o.Topics) > 0 {
			outlets[o.Subscriber()] = newOutlet(o, public, p)
		}
	}
	if len(outlets) == 0 {
		return nil
	}
	return &Publisher{Direct: p.Direct, outlets: outlets}
}

// Start opens the senders. It is called while the module's store is open, before the relay starts.
func (p *Publisher) Start(ctx context.Context) error {
	for _, name := range slices.Sorted(maps.Keys(p.outlets)) {
		o := p.outlets[name]
		if err := o.open(ctx); err != nil {
			p.Stop()
			return fmt.Errorf("outlet %s: %w", o.Name, err)
		}
	}
	return nil
}

// CheckSenders opens and closes the senders, which reads their secrets and certificates. It needs no store.
func (p *Publisher) CheckSenders() error {
	for _, name := range slices.Sorted(maps.Keys(p.outlets)) {
		o := p.outlets[name]
		sender, err := o.Target.Open(o.env)
		if err == nil {
			err = sender.Close()
		}
		if err != nil {
			return fmt.Errorf("outlet %s: %w", o.Name, redact(err))
		}
	}
	return nil
}

// Stop closes the senders. It is called after the relay has stopped.
func (p *Publisher) Stop() {
	var closing sync.WaitGroup // at once: each may wait for a broker
	for _, o := range p.outlets {
		closing.Go(o.close)
	}
	closing.Wait()
}

// Publish returns when each message has its result.
func (p *Publisher) Publish(subscriber string, messages ...*message.Message) error {
	if o := p.outlets[subscriber]; o != nil {
		return o.publish(messages)
	}
	return p.Direct.Publish(subscriber, messages...)
}

// Since returns since when a subscriber listens to each of its topics.
func (p *Publisher) Since(ctx context.Context, subscriber string) (map[string]time.Time, error) {
	if o := p.outlets[subscriber]; o != nil {
		s, err := o.currentSession()
		if err != nil {
			return nil, err
		}
		return s.since, nil
	}
	return p.Direct.Since(ctx, subscriber)
}

// Ask answers for an outlet that it cannot be compared with the log: a broker does not tell what it has got.
func (p *Publisher) Ask(ctx context.Context, subscriber string, q events.ReconcileRequest) (events.ReconcileResponse, error) {
	if p.outlets[subscriber] != nil {
		return events.ReconcileResponse{}, nil
	}
	return p.Direct.Ask(ctx, subscriber, q)
}
