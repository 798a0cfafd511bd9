package invoice

import "holon/transport/contract"

// The methods of Service, each with those who may call it. Add a module's name to let it ask.
var (
	Add = contract.Method[AddRequest, Invoice]{Name: "invoice.add",
		Callers: []contract.Caller{contract.Gateway}}
	List = contract.Method[ListRequest, Invoices]{Name: "invoice.list", Idempotent: true,
		Callers: []contract.Caller{contract.Gateway}}
)

// Contract is all that the module promises.
var Contract = contract.Contract{Module: "invoice", Major: 1,
	Methods: []contract.Described{Add, List},
	Topics:  []contract.AnyTopic{WasAdded, IsDue},
}
