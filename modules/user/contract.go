package user

import "holon/transport/contract"

// The methods that check tokens and API keys bypass the program's middleware (the option "nomiddleware"). A rate limiter around them
// could lock out all users.
//go:generate go run holon/cmd/generate

// Contract lists the methods and topics that the module offers.
var Contract = contract.Contract{Module: "user", Major: 1, Methods: methods,
	Topics: []contract.AnyTopic{WasCreated, WasUpdated, WasDeleted},
}
