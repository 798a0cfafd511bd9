package user

import "holon/transport/contract"

// The methods that check tokens and API keys have the option nomiddleware: a limiter around them would lock everybody out.
//go:generate go run holon/cmd/generate

// Contract is all that the module promises.
var Contract = contract.Contract{Module: "user", Major: 1, Methods: methods,
	Topics: []contract.AnyTopic{WasCreated, WasUpdated, WasDeleted},
}
