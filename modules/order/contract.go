package order

import "holon/transport/contract"

// The methods that change an order are safe to repeat only with a key, so they lack the option idempotent.
//go:generate go run holon/cmd/generate

// Contract is all that the module promises.
var Contract = contract.Contract{Module: "order", Major: 1, Methods: methods,
	Topics: []contract.AnyTopic{WasCreated, WasConfirmed, WasCancelled},
}
