package order

import "holon/transport/contract"

// What the module announces, keyed by the order's id. The event is the order as the change left it, so that whoever
// listens need not ask back.
var (
	WasCreated   = newTopic("order.created")
	WasConfirmed = newTopic("order.confirmed")
	WasCancelled = newTopic("order.cancelled")
)

func newTopic(name string) contract.Topic[Order] {
	return contract.Topic[Order]{Name: name, Schema: 1,
		Key:     func(o Order) string { return o.ID },
		Version: func(o Order) int64 { return o.Version },
	}
}
