package events_test

import (
	"context"
	"fmt"
	"time"

	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/delivery"
)

// The handler of one event sets a timer for another.
func ExampleSubscribe() {
	type Invoice struct{ ID string }
	key := func(i Invoice) string { return i.ID }
	wasSent := contract.Topic[Invoice]{Name: "invoice.sent", Schema: 1, Key: key, Version: func(Invoice) int64 { return 1 }}
	isDue := contract.Topic[Invoice]{Name: "invoice.due", Schema: 1, Key: key, Version: func(Invoice) int64 { return 2 }}
	reminders := contract.Subscriber{Name: "invoice.reminders", Topics: []contract.AnyTopic{wasSent}}

	// Pass this constructor to modules.Subscriptions, and list reminders in Module.Subscribers.
	_ = func(outbox *delivery.Outbox) []delivery.Subscription {
		return []delivery.Subscription{delivery.Subscribe(reminders,
			delivery.On(wasSent, func(ctx context.Context, i Invoice) error {
				return outbox.PublishAt(ctx, time.Now().AddDate(0, 0, 30), isDue.Fact(i))
			}),
		)}
	}
}

func ExampleFeed_Follow() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var feed events.Feed[string]

	feed.Send(ctx, "before the client") // in a module, the watchers of feed.Watch call Send
	client := feed.Follow(ctx)
	feed.Send(ctx, "after the client")
	for e := range client {
		fmt.Println(e)
		cancel()
	}
	// Output: after the client
}
