package events

import (
	"context"
	"errors"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
)

// Publisher is what the relay needs to reach subscribers. The topic of each call is the subscriber's name.
//
// Publish must settle every message before it returns. Its error is nil when all were acknowledged, a *PartialError when it knows the
// result of each, and any other error when they are to be sent again. Such an error counts as no attempt.
//
// NewOutbox also takes a plain message.Publisher, and logs what it then does without. A wrapper keeps everything if it embeds the
// *Direct that it wraps.
type Publisher interface {
	message.Publisher
	// Without Asked, a new subscriber does not get the events that were announced before the publishing node was upgraded.
	Asked
	// Without Inquired, a subscriber is not compared with the log after a restore.
	Inquired
}

var (
	_ Publisher = (*Local)(nil)
	_ Publisher = (*Direct)(nil)
	_ spreader  = (*Direct)(nil)
	_ Publisher = publisher{}
)

// publisher is any message.Publisher as a Publisher.
type publisher struct {
	message.Publisher
	Asked
	Inquired
	spreader
}

// adaptPublisher fills in what p lacks with plain.
func adaptPublisher(p message.Publisher, m *missing) publisher {
	return publisher{
		Publisher: p,
		Asked:     optional[Asked](p, plain{}, m, catchingUp),
		Inquired:  optional[Inquired](p, plain{}, m, comparison),
		spreader:  optional[spreader](p, plain{}, nil),
	}
}

// plain answers for a Publisher that can only publish: its subscribers cannot be asked anything, and each has one instance.
type plain struct{}

var errCannotAsk = errors.New("the publisher cannot ask a subscriber")

func (plain) Since(context.Context, string) (map[string]time.Time, error) { return nil, errCannotAsk }
func (plain) Ask(context.Context, string, Question) (Reply, error)        { return Reply{}, nil }
func (plain) instances(string) []string                                   { return nil }

// inquiredSource is a message.Subscriber that also brings a Publisher's questions to the intake.
type inquiredSource interface {
	// attach has Since and Ask answered for a subscriber until detach.
	attach(h *subscriberHandler, since map[string]time.Time)
	detach(h *subscriberHandler)
}

var _ inquiredSource = (*Local)(nil)

// carrier is any Carrier with the methods of InstanceTransport and FirstTransport.
type carrier struct {
	Transport
	InstanceTransport
	FirstTransport
}

// adaptCarrier fills in what c lacks with plainCarrier. It returns nil for nil.
func adaptCarrier(c Transport) *carrier {
	if c == nil {
		return nil
	}
	return &carrier{
		Transport:         c,
		InstanceTransport: optional[InstanceTransport](c, plainCarrier{c}, nil),
		FirstTransport:    optional[FirstTransport](c, plainCarrier{c}, nil),
	}
}

// plainCarrier answers for a Carrier that chooses the instance itself and does not reach nodes of the first release.
type plainCarrier struct{ Transport }

func (plainCarrier) Instances(string) []string { return nil }

func (c plainCarrier) CarryTo(ctx context.Context, _, subscriber string, batch []byte, onResponse func([]byte) error) error {
	return c.Carry(ctx, subscriber, batch, onResponse)
}

func (plainCarrier) CarryFirst(context.Context, string, []byte, func([]byte) error) error {
	return ErrFirstRelease
}
