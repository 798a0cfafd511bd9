package events

import (
	"context"
	"time"

	"holon/transport/contract"
	"holon/transport/rpc"
)

// Deprecated: Use [Outbox.Publish].
//
//go:fix inline
func (o *Outbox) Announce(ctx context.Context, f contract.Fact) error { return o.Publish(ctx, f) }

// Deprecated: Use [StateProvider].
//
//go:fix inline
type Present = StateProvider

// Deprecated: Use [Outbox.SetStateProvider].
//
//go:fix inline
func (o *Outbox) Presents(p StateProvider) { o.SetStateProvider(p) }

// Deprecated: Use [Transport].
//
//go:fix inline
type Carrier = Transport

// Deprecated: Use [InstanceTransport].
//
//go:fix inline
type InstanceCarrier = InstanceTransport

// Deprecated: Use [FirstTransport].
//
//go:fix inline
type FirstCarrier = FirstTransport

// Deprecated: Use [Consumer].
//
//go:fix inline
type Intake = Consumer

// Deprecated: Use [ConsumerParams].
//
//go:fix inline
type IntakeParams = ConsumerParams

// Deprecated: Use [NewConsumer].
//
//go:fix inline
func NewIntake(p ConsumerParams) (*Consumer, error) { return NewConsumer(p) }

// Deprecated: Use [Admin].
//
//go:fix inline
type Office = Admin

// Deprecated: Use [NewAdmin].
//
//go:fix inline
func NewOffice(outboxes []*Outbox, subscribers []contract.Subscriber) *Admin {
	return NewAdmin(outboxes, subscribers)
}

// Deprecated: Use [RelayState].
//
//go:fix inline
type LineState = RelayState

// Deprecated: Use [Outbox.RelayStates].
//
//go:fix inline
func (o *Outbox) Lines() []RelayState { return o.RelayStates() }

// Deprecated: Use [Admin.RelayStates].
//
//go:fix inline
func (a *Admin) Lines() []RelayState { return a.RelayStates() }

// Deprecated: Use [Permanent].
//
//go:fix inline
func Hopeless(err error) error { return Permanent(err) }

// Deprecated: Use [NewTransport].
//
//go:fix inline
func NewCarrier(d *rpc.Dispatcher, remote *rpc.Remote, subscribers []contract.Subscriber) Transport {
	return NewTransport(d, remote, subscribers)
}

// Deprecated: Use [LogAdmin].
//
//go:fix inline
type Desk = LogAdmin

// Deprecated: Use [Outbox.PublishAt].
//
//go:fix inline
func (o *Outbox) Later(ctx context.Context, at time.Time, f contract.Fact) error {
	return o.PublishAt(ctx, at, f)
}
