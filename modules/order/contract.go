package order

import "holon/transport/contract"

// The methods that change an order are not marked idempotent. A caller may retry them only with an idempotency key.
//go:generate go run holon/cmd/generate

// Contract lists the methods and topics that the module offers.
var Contract = contract.Contract{Module: "order", Major: 1, Methods: methods,
	Topics: []contract.AnyTopic{WasCreated, WasConfirmed, WasCancelled},
}
