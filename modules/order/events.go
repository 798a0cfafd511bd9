package order

import "holon/transport/contract"

// The module's topics. Their key is the order's ID. Each event is the whole order after the change, so subscribers need not call the
// module. An event takes about 300 bytes, for as long as the log keeps it.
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
