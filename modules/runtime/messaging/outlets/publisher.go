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
	"holon/modules/runtime/work/eventlog"
	"holon/transport/contract"
	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/delivery/model"
)

// Params holds the dependencies of a Publisher.
type Params struct {
	// Module is the name of the module that publishes the events. Public lists the module's topics that may be sent to external
	// brokers and webhooks.
	Module string
	Public []contract.AnyTopic
	// Outlets are all external brokers and webhooks to which the node sends events. New ignores an entry that has no topic of the
	// module.
	Outlets []Destination
	// Env is the environment, such as the logger, for the clients of the brokers and webhooks. Each client gets a copy with its own
	// Name.
	Env    broker.Env
	Store  *eventlog.Log
	Direct *bus.Direct
}

// Publisher routes the events that a module's relay sends. Events for an external broker or webhook go to that destination. Events for
// all other subscribers go to the embedded bus.Direct. Each start of the module creates a new Publisher.
type Publisher struct {
	*bus.Direct

	// outlets holds the external brokers and webhooks, keyed by the subscriber name that the relay uses for each.
	outlets map[string]*outlet
}

// New returns a publisher whose broker clients are not open yet. It returns nil if the configuration sends no topic of the module to a
// broker or webhook.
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

// Start opens the clients of the brokers and webhooks. Call it after the module's database is open and before the relay starts.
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

// CheckBrokerCredentials checks that the secrets and certificates of each broker and webhook can be read, by opening and closing its
// client. It does not need the module's database.
func (p *Publisher) CheckBrokerCredentials() error {
	for _, name := range slices.Sorted(maps.Keys(p.outlets)) {
		o := p.outlets[name]
		sender, err := o.Target.Open(o.env)
		if err == nil {
			err = sender.Close()
		}
		if err != nil {
			return fmt.Errorf("outlet %s: %w", o.Name, redactSecrets(err))
		}
	}
	return nil
}

// Stop closes the clients of the brokers and webhooks. Call it after the relay has stopped.
func (p *Publisher) Stop() {
	var closing sync.WaitGroup // close concurrently, because each sender may wait for its broker
	for _, o := range p.outlets {
		closing.Go(o.close)
	}
	closing.Wait()
}

// Publish delivers messages to a subscriber, and returns when the result of each message is known.
func (p *Publisher) Publish(subscriber string, messages ...*message.Message) error {
	if o := p.outlets[subscriber]; o != nil {
		return o.publish(messages)
	}
	return p.Direct.Publish(subscriber, messages...)
}

// Since returns, for each topic of a subscriber, the time from which the subscriber receives its events.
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

// Query asks a subscriber about the events that it has received, so that they can be compared with the module's event log. An
// external broker or webhook cannot answer that. For those subscribers, Query returns the empty response, which means that no comparison
// is possible.
func (p *Publisher) Query(ctx context.Context, subscriber string, q model.ReconcileRequest) (model.ReconcileResponse, error) {
	if p.outlets[subscriber] != nil {
		return model.ReconcileResponse{}, nil
	}
	return p.Direct.Query(ctx, subscriber, q)
}
