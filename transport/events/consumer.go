package events

import (
	"cmp"
	"log/slog"

	"github.com/ThreeDotsLabs/watermill/message"
	"go.opentelemetry.io/otel/trace"

	"holon/transport/contract"
	"holon/transport/events/internal/bus"
	"holon/transport/events/internal/consumer"
)

// Consumer runs the handlers of one module's subscribers, so that each event has its effect once. Call Start to receive events, and Stop
// before the store is closed. It is holon's machinery.
type Consumer = consumer.Consumer

// ConsumerParams are the arguments of NewConsumer.
type ConsumerParams struct {
	Module string
	// Declared are the module's subscribers as its contract declares them. Subscriptions must have exactly one for each.
	Declared      []contract.Subscriber
	Subscriptions []Subscription
	// Ports is the module's database. If it is nil, Inbox is used, which should implement the interface [Store].
	Ports *Ports
	Inbox Inbox
	// Middleware wraps the handling of each event. The first one is the outermost.
	Middleware []message.HandlerMiddleware
	// Source delivers the module's messages, with the subscriber's name as the topic. Only a *Local, or a value that embeds one, also
	// delivers a Publisher's requests. With another source, a new subscriber does not catch up, and no subscriber is reconciled after a restore.
	Source   message.Subscriber
	Settings Settings
	Log      *slog.Logger
	Metrics  *Metrics
	// Clock decides when receipts expire. If it is nil, the consumer creates its own.
	Clock *Clock
	// Release is the program's version, for the error about an event of a later release. It may be empty.
	Release string
	// Tracer records a span for each handled event. It may be nil.
	Tracer trace.TracerProvider
}

// NewConsumer validates the subscriptions against the declared subscribers, and returns their consumer.
func NewConsumer(p ConsumerParams) (*Consumer, error) {
	inbox, attach := p.Ports, bus.AttachFuncOf(p.Source)
	if inbox == nil || attach == nil {
		inbox, attach = adaptConsumerParams(p)
	}
	subscriptions := make([]consumer.Subscription, len(p.Subscriptions))
	for i, s := range p.Subscriptions {
		subscriptions[i] = consumer.Subscription{Subscriber: s.Subscriber, Handlers: s.handlers}
	}
	return consumer.New(consumer.Config{
		Module: p.Module, Store: inbox, Middleware: p.Middleware, Source: p.Source, Attach: attach, Settings: p.Settings, Log: p.Log,
		Release: p.Release, Tracer: p.Tracer, Now: cmp.Or(p.Clock, NewClock(p.Log)).now, Metrics: consumerMetrics{p.Metrics},
	}, p.Declared, subscriptions)
}
