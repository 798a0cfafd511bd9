package user

import (
	"time"

	"holon/transport/contract"
)

// Changed is the event for an account that was created, changed or deleted. It has no personal data, because event logs outlive the
// account. A subscriber that needs more must call the module.
type Changed struct {
	ID string `json:"id"`
	// Version is the profile's version after the change. A deletion counts as a change.
	Version int64     `json:"version"`
	At      time.Time `json:"at"`
}

// The module's topics. Their key is the account's ID. Only changes of the profile are published, not changes of the account's roles.
//
// A person may belong to several tenants. So in a program with tenants, the handlers of WasUpdated and WasDeleted see the rows of all. A new
// account has no rows yet, and the handlers of WasCreated get no tenant.
var (
	WasCreated = newTopic("user.created")
	WasUpdated = forAllTenants(newTopic("user.updated"))
	WasDeleted = forAllTenants(newTopic("user.deleted"))
)

func newTopic(name string) contract.Topic[Changed] {
	return contract.Topic[Changed]{Name: name, Schema: 1,
		Key:     func(c Changed) string { return c.ID },
		Version: func(c Changed) int64 { return c.Version },
	}
}

func forAllTenants(t contract.Topic[Changed]) contract.Topic[Changed] {
	t.ConcernsAllTenants = true
	return t
}
