package events_test

import (
	"context"
	"fmt"
	"time"

	"holon/transport/contract"
	"holon/transport/events"
)

// The handler of one event sets a timer for another.
func ExampleOutbox_PublishAt() {
	type Invoice struct{ ID string }
	key := func(i Invoice) string { return i.ID }
	isDue := contract.Topic[Invoice]{Name: "invoice.due", Schema: 1, Key: key, Version: func(Invoice) int64 { return 2 }}

	// This function is a handler of the topic invoice.sent, for modules.On.
	_ = func(ctx context.Context, i Invoice, outbox *events.Outbox) error {
		return outbox.PublishAt(ctx, time.Now().AddDate(0, 0, 30), isDue.Fact(i))
	}
}

func ExampleFeed_Follow() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var feed events.Feed[string]

	feed.Send(ctx, "before the client") // in a module, modules.Feed calls Send
	client := feed.Follow(ctx)
	feed.Send(ctx, "after the client")
	for e := range client {
		fmt.Println(e)
		cancel()
	}
	// Output: after the client
}
