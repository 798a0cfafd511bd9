package delivery

import (
	"cmp"
	"log/slog"

	"github.com/ThreeDotsLabs/watermill/message"
	"go.opentelemetry.io/otel/trace"

	"holon/transport/contract"
	"holon/transport/runtime/delivery/consumer"
	"holon/transport/runtime/delivery/model"
)

// ConsumerParams are the arguments of NewConsumer.
type ConsumerParams struct {
	Module string
	// Declared lists the module's subscribers as its contract declares them. Subscriptions must have exactly one entry for each
	// declared subscriber.
	Declared      []contract.Subscriber
	Subscriptions []Subscription
	// Ports gives access to the module's database, with one interface for each concern.
	Ports *model.Ports
	// Middleware wraps the handling of each event. The first one is the outermost.
	Middleware []message.HandlerMiddleware
	// Source delivers the module's messages. The consumer subscribes with each subscriber's name as the watermill topic.
	Source   model.Source
	Settings model.Settings
	Log      *slog.Logger
	Metrics  *Metrics
	// Clock decides when the records of handled events (receipts) are old enough to delete. If it is nil, the consumer creates its own
	// Clock.
	Clock *Clock
	// Release is the program's version. It appears in the error for an event that this version is too old to handle. It may be empty.
	Release string
	// Tracer records a span for each handled event. It may be nil.
	Tracer trace.TracerProvider
	// HasCrashed is true if the node's last run has ended with a panic. A job that was often interrupted is then parked sooner.
	HasCrashed bool
	// SharedCommits lets handlers share a transaction, as modules.SharedCommits describes.
	SharedCommits bool
	// TenantRules has a rule for each topic whose handlers do not get the publisher's tenant.
	TenantRules map[string]consumer.TenantRule
}

// NewConsumer validates the subscriptions against the declared subscribers, and returns their consumer.
func NewConsumer(p ConsumerParams) (*consumer.Consumer, error) {
	subscriptions := make([]consumer.Subscription, len(p.Subscriptions))
	for i, s := range p.Subscriptions {
		subscriptions[i] = consumer.Subscription{Subscriber: s.Subscriber, Handlers: s.handlers}
	}
	return consumer.New(consumer.Config{
		Module: p.Module, Ports: p.Ports, Middleware: p.Middleware, Source: p.Source, Settings: p.Settings, Log: p.Log,
		Release: p.Release, Tracer: p.Tracer, Now: cmp.Or(p.Clock, NewClock(p.Log)).now, Metrics: consumerMetrics{p.Metrics},
		HasCrashed: p.HasCrashed, SharedCommits: p.SharedCommits, TenantRules: p.TenantRules,
	}, p.Declared, subscriptions)
}
