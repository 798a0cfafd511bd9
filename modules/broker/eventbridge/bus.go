package eventbridge

import (
	"context"
	"fmt"
	"time"

	api "github.com/aws/aws-sdk-go-v2/service/eventbridge"
	"golang.org/x/sync/semaphore"

	"holon/modules/broker"
)

// busExistenceChecker periodically verifies that the event bus exists. This is necessary because PutEvents reports success for a missing bus,
// and drops the events.
type busExistenceChecker struct {
	bus      string
	interval time.Duration
	env      broker.Env

	// lock guards lastSeen. It is a semaphore, so that a caller can stop waiting when its context ends.
	lock *semaphore.Weighted
	// lastSeen is the time of the last check that found the bus. It is zero before the first check, and while the bus is missing.
	lastSeen time.Time
}

func newBusChecker(bus string, interval time.Duration, env broker.Env) *busExistenceChecker {
	return &busExistenceChecker{bus: bus, interval: interval, env: env, lock: semaphore.NewWeighted(1)}
}

// ensureExists returns nil if the bus exists. It calls the API only if the last successful check is older than the interval. An
// interval of 0 turns the check off.
func (b *busExistenceChecker) ensureExists(ctx context.Context, client *api.Client) error {
	if b.interval == 0 {
		return nil
	}
	if err := b.lock.Acquire(ctx, 1); err != nil {
		return shortenAPIError(err)
	}
	defer b.lock.Release(1)
	now := time.Now()
	if now.Sub(b.lastSeen) < b.interval {
		return nil
	}
	out, err := client.DescribeEventBus(ctx, &api.DescribeEventBusInput{Name: &b.bus})
	switch code := errorCode(err); {
	case code == "ResourceNotFoundException":
		if !b.lastSeen.IsZero() {
			b.env.Log.ErrorContext(ctx, "the event bus was deleted, and EventBridge may have dropped events", "outlet", b.env.Name, "bus", b.bus,
				"hint", "create the bus again, and replay the events that were sent since "+b.lastSeen.UTC().Format(time.RFC3339))
		}
		b.lastSeen = time.Time{}
		return fmt.Errorf("EventBridge has no bus %s in %s: create it, or correct bus and region", b.bus, client.Options().Region)
	case code == "AccessDeniedException":
		return fmt.Errorf("cannot check that the bus exists (allow events:DescribeEventBus, or set check_bus_every: 0s): %w", shortenAPIError(err))
	case err != nil:
		return shortenAPIError(err)
	case out.Arn == nil:
		return errUnexpectedResponse
	}
	b.lastSeen = now
	return nil
}
