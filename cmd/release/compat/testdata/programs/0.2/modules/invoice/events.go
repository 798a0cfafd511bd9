package invoice

import "holon/transport/contract"

// WasAdded is announced with each new invoice. Any module may subscribe to it.
var WasAdded = contract.Topic[Invoice]{Name: "invoice.added", Schema: 1,
	Key:     func(t Invoice) string { return t.ID },
	Version: func(t Invoice) int64 { return t.Version },
}

// IsDue is announced a day after WasAdded.
var IsDue = contract.Topic[Invoice]{Name: "invoice.due", Schema: 1,
	Key:     func(t Invoice) string { return t.ID },
	Version: func(t Invoice) int64 { return t.Version },
}
