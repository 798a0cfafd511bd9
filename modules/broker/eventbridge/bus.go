package eventbridge

import (
	"context"
	"errors"
	"fmt"
	"time"

	api "github.com/aws/aws-sdk-go-v2/service/eventbridge"
	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"holon/modules/broker"
)

// busCheckGrace is how long events are still sent after a check of the bus was due, if the checks fail without a result.
const busCheckGrace = 5 * time.Minute

// busExistenceChecker periodically verifies that the event bus exists. This is necessary because PutEvents reports success for a missing bus,
// and drops the events.
type busExistenceChecker struct {
	bus      string
	interval time.Duration
	env      broker.Env

	// lock guards the fields below. It is a semaphore, so that a caller can stop waiting when its context ends.
	lock *semaphore.Weighted
	// lastSeen is the time of the last check that found the bus. It is zero before the first check, and while the bus is missing.
	lastSeen time.Time
	// nextCheckAt is the time until which events are sent without another check.
	nextCheckAt time.Time
	failureLog  rate.Sometimes
}

func newBusChecker(bus string, interval time.Duration, env broker.Env) *busExistenceChecker {
	return &busExistenceChecker{bus: bus, interval: interval, env: env, lock: semaphore.NewWeighted(1), failureLog: rate.Sometimes{Interval: time.Minute}}
}

// ensureExists returns nil if the bus exists. It calls the API once in each interval, and an interval of 0 turns the check off.
//
// If the call fails without a result, as when it is throttled, a bus that was seen recently counts as existing. Should the bus turn out
// to be deleted, the log still names the time from which to replay events.
func (b *busExistenceChecker) ensureExists(ctx context.Context, client *api.Client) error {
	if b.interval == 0 {
		return nil
	}
	if err := b.lock.Acquire(ctx, 1); err != nil {
		return shortenAPIError(err)
	}
	defer b.lock.Release(1)
	now := time.Now()
	if now.Before(b.nextCheckAt) {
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
	case err != nil && !errors.Is(err, context.Canceled) && now.Sub(b.lastSeen) < b.interval+busCheckGrace:
		b.nextCheckAt = now.Add(min(b.interval, busCheckGrace/10))
		b.failureLog.Do(func() {
			b.env.Log.WarnContext(ctx, "an outlet could not check its event bus, and keeps sending for now", "outlet", b.env.Name, "bus", b.bus,
				"err", busCheckError(err))
		})
		return nil
	case err != nil:
		return busCheckError(err)
	case out.Arn == nil:
		return errUnexpectedResponse
	}
	b.lastSeen, b.nextCheckAt = now, now.Add(b.interval)
	return nil
}

// busCheckError describes a failed call of DescribeEventBus. That call has its own quota, so its throttling must not slow down PutEvents.
func busCheckError(err error) error {
	if errorCode(err) == "ThrottlingException" {
		return errors.New("cannot check that the bus exists: EventBridge throttles DescribeEventBus (raise check_bus_every, or set it to 0s)")
	}
	return fmt.Errorf("cannot check that the bus exists: %w", shortenAPIError(err))
}
