// Package thing is the contract of the thing module: its methods, types and events.
// Other modules import only this package.
package thing

import (
	"context"
	"strconv"
	"time"

	"holon/transport/contract"
)

//go:generate go run holon/cmd/generate

// Contract lists the module's methods and topics.
var Contract = contract.Contract{Module: "thing", Major: 1, Methods: methods, Topics: []contract.AnyTopic{WasAdded, IsDue}}

// Service has the methods that the module offers to its callers.
//
// To add a method, declare it here, implement it in internal/core, add its route in internal/api,
// and run "go generate ./...". For the options of a method, run "go doc holon/cmd/generate".
type Service interface {
	// Add stores a new thing. It fails with status.Invalid if the name is blank.
	Add(ctx context.Context, r AddRequest) (Thing, error)
	// List returns the newest things.
	//holon:idempotent
	List(ctx context.Context, r ListRequest) (Things, error)
}

// Thing is the record that the module stores, and the payload of its events.
// The handler of WasAdded sets Noticed, and the handler of IsDue sets Reminded.
type Thing struct {
	ID        int64     `json:"id"`
	Name      string    `json:"name"`
	Noticed   bool      `json:"noticed"`
	Reminded  bool      `json:"reminded"`
	CreatedAt time.Time `json:"created_at"`
	// Version is the record's version number, which its events carry. It starts at 1.
	Version int64 `json:"version"`
}

// AddRequest is the request of Service.Add.
type AddRequest struct {
	Name string `json:"name" maxLength:"100" example:"first"`
}

// ListRequest is the request of Service.List. Limit is the maximum number of results.
type ListRequest struct {
	Limit int `json:"limit"`
}

// Things is the reply of Service.List.
type Things struct {
	Items []Thing `json:"items"`
}

// WasAdded is the event that is published for each new thing. IsDue is published one day later.
// Any module may subscribe to both.
var WasAdded, IsDue = topic("thing.added"), topic("thing.due")

func topic(name string) contract.Topic[Thing] {
	return contract.Topic[Thing]{Name: name, Schema: 1,
		Key:     func(t Thing) string { return strconv.FormatInt(t.ID, 10) },
		Version: func(t Thing) int64 { return t.Version },
	}
}
