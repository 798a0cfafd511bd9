// Package thing is the contract of the thing module: all that other modules may know of it.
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

// Service is what the module answers. To add a method, declare it here, implement it in internal/core, give it a route in internal/api,
// and run go generate ./... For the options of a method, see: go doc holon/cmd/generate
type Service interface {
	// Add keeps a new thing. It fails with Invalid for a blank name.
	Add(ctx context.Context, r AddRequest) (Thing, error)
	// List returns the newest things.
	//holon:idempotent
	List(ctx context.Context, r ListRequest) (Things, error)
}

// Thing is what the module keeps. Noticed is set a moment later, by an event, and Reminded a day later, by another.
type Thing struct {
	ID        int64     `json:"id"`
	Name      string    `json:"name"`
	Noticed   bool      `json:"noticed"`
	Reminded  bool      `json:"reminded"`
	CreatedAt time.Time `json:"created_at"`
	// Version counts the changes, from 1.
	Version int64 `json:"version"`
}

// AddRequest asks for a new thing.
type AddRequest struct {
	Name string `json:"name" maxLength:"100" example:"first"`
}

// ListRequest asks for up to Limit things.
type ListRequest struct {
	Limit int `json:"limit"`
}

// Things is a list.
type Things struct {
	Items []Thing `json:"items"`
}

// WasAdded is announced with each new thing, and IsDue a day later. Any module may subscribe to them.
var WasAdded, IsDue = topic("thing.added"), topic("thing.due")

func topic(name string) contract.Topic[Thing] {
	return contract.Topic[Thing]{Name: name, Schema: 1,
		Key:     func(t Thing) string { return strconv.FormatInt(t.ID, 10) },
		Version: func(t Thing) int64 { return t.Version },
	}
}
