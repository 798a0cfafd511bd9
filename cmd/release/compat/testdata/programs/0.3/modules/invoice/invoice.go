// Package invoice is the contract of the invoice module: all that other modules may know of it.
package invoice

import (
	"context"
	"strconv"
	"time"

	"holon/transport/contract"
)

//go:generate go run holon/cmd/generate

// Contract lists the module's methods and topics.
var Contract = contract.Contract{Module: "invoice", Major: 1, Methods: methods, Topics: []contract.AnyTopic{WasAdded, IsDue}}

// Service is what the module answers. To add a method, declare it here, implement it in internal/core, give it a route in internal/api,
// and run go generate ./... For the options of a method, see: go doc holon/cmd/generate
type Service interface {
	// Add keeps a new invoice. It fails with Invalid for a blank name.
	Add(ctx context.Context, r AddRequest) (Invoice, error)
	// List returns the newest invoices.
	//holon:idempotent
	List(ctx context.Context, r ListRequest) (Invoices, error)
}

// Invoice is what the module keeps. Noticed is set a moment later, by an event, and Reminded a day later, by another.
type Invoice struct {
	ID        int64     `json:"id"`
	Name      string    `json:"name"`
	Noticed   bool      `json:"noticed"`
	Reminded  bool      `json:"reminded"`
	CreatedAt time.Time `json:"created_at"`
	// Version counts the changes, from 1.
	Version int64 `json:"version"`
}

// AddRequest asks for a new invoice.
type AddRequest struct {
	Name string `json:"name" maxLength:"100" example:"first"`
}

// ListRequest asks for up to Limit invoices.
type ListRequest struct {
	Limit int `json:"limit"`
}

// Invoices is a list.
type Invoices struct {
	Items []Invoice `json:"items"`
}

// WasAdded is announced with each new invoice, and IsDue a day later. Any module may subscribe to them.
var WasAdded, IsDue = topic("invoice.added"), topic("invoice.due")

func topic(name string) contract.Topic[Invoice] {
	return contract.Topic[Invoice]{Name: name, Schema: 1,
		Key:     func(t Invoice) string { return strconv.FormatInt(t.ID, 10) },
		Version: func(t Invoice) int64 { return t.Version },
	}
}
