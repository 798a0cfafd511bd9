package eventbridge

import (
	"context"
	"fmt"
	"time"

	api "github.com/aws/aws-sdk-go-v2/service/eventbridge"
	"golang.org/x/sync/semaphore"

	"holon/modules/broker"
)

// busCheck makes sure that the bus exists. PutEvents reports success for a bus that does not, and drops the events.
type busCheck struct {
	bus   string
	every time.Duration
	env   broker.Env

	// turn is a lock for seen that a context can interrupt.
	turn *semaphore.Weighted
	// seen is when the bus last existed. It is zero before the first check, and while the bus is missing.
	seen time.Time
}

func newBusCheck(bus string, every time.Duration, env broker.Env) *busCheck {
	return &busCheck{bus: bus, every: every, env: env, turn: semaphore.NewWeighted(1)}
}

// ensure returns nil if the bus has been seen recently enough.
func (b *busCheck) ensure(ctx context.Context, client *api.Client) error {
	if b.every == 0 {
		return nil
	}
	if err := b.turn.Acquire(ctx, 1); err != nil {
		return callError(err)
	}
	defer b.turn.Release(1)
	now := time.Now()
	if now.Sub(b.seen) < b.every {
		return nil
	}
	out, err := client.DescribeEventBus(ctx, &api.DescribeEventBusInput{Name: &b.bus})
	switch code := errorCode(err); {
	case code == "ResourceNotFoundException":
		if !b.seen.IsZero() {
			b.env.Log.ErrorContext(ctx, "the event bus was deleted, and EventBridge may have dropped events", "outlet", b.env.Name, "bus", b.bus,
				"hint", "create the bus again, and replay the events that were sent since "+b.seen.UTC().Format(time.RFC3339))
		}
		b.seen = time.Time{}
		return fmt.Errorf("EventBridge has no bus %s in %s: create it, or correct bus and region", b.bus, client.Options().Region)
	case code == "AccessDeniedException":
		return fmt.Errorf("cannot check that the bus exists (allow events:DescribeEventBus, or set check_bus_every: 0s): %w", callError(err))
	case err != nil:
		return callError(err)
	case out.Arn == nil:
		return errNotTheAPI
	}
	b.seen = now
	return nil
}
