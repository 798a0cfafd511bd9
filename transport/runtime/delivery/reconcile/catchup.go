package reconcile

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"holon/transport/runtime/delivery/model"
)

// requestTimeout bounds a request to the subscriber, which may have to search its whole inbox.
const requestTimeout = time.Minute

// Peer has what a publishing node needs to compare its event log with one subscriber: the subscriber's name, the log's database, and
// the publisher that reaches the subscriber.
type Peer struct {
	Subscriber string
	Ports      *model.Ports
	Publisher  model.Publisher
	Log        *slog.Logger
}

// MissedDeliveryCreator creates the deliveries that a new subscriber has missed during a rolling upgrade.
//
// The subscriber may start on an upgraded node while the publishing node still runs the old release. That node does not know the
// subscriber, and creates no deliveries for it. After its own upgrade, the publishing node asks the subscriber when it first
// subscribed, and creates the deliveries from that time on.
type MissedDeliveryCreator struct {
	Peer
	// Topics are the module's topics that the subscriber gets.
	Topics []string
	// OnCreated is called with the number of new deliveries, if there are any.
	OnCreated func(n int)
}

// HasMissingDeliveries reports whether the log has events of the subscriber's topics for which no delivery to the subscriber was created.
func (c *MissedDeliveryCreator) HasMissingDeliveries(ctx context.Context) (bool, error) {
	return c.Ports.CatchUp.HasMissingDeliveries(ctx, c.Subscriber, c.Topics)
}

// Run creates the missing deliveries.
func (c *MissedDeliveryCreator) Run(ctx context.Context) error {
	requestCtx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	since, err := c.Publisher.Since(requestCtx, c.Subscriber)
	if err != nil {
		return fmt.Errorf("could not find out since when %s listens: %w", c.Subscriber, err)
	}
	from := make(map[string]time.Time, len(c.Topics))
	for _, topic := range c.Topics {
		if at, listens := since[topic]; listens { // otherwise the subscriber's release does not know the topic yet
			from[topic] = at
		}
	}
	n, err := c.Ports.CatchUp.CatchUp(ctx, c.Subscriber, from)
	if n > 0 {
		c.OnCreated(n)
		c.Log.InfoContext(ctx, "a new subscriber gets earlier events", "subscriber", c.Subscriber, "events", n)
	}
	return err
}
