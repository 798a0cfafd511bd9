// Package invoice is the contract of the invoice module: all that other modules may know of it.
package invoice

import (
	"context"
	"time"
)

// Invoice is what the module keeps. Noticed is set a moment later, by an event, and Reminded a day later, by another.
type Invoice struct {
	ID        string    `json:"id"`
	Name      string    `json:"name"`
	Noticed   bool      `json:"noticed"`
	Reminded  bool      `json:"reminded"`
	CreatedAt time.Time `json:"created_at"`
	// Version counts the changes, from 1.
	Version int64 `json:"version"`
}

// Service is what the module answers.
type Service interface {
	// Add keeps a new invoice. Invalid for a name without a letter.
	Add(ctx context.Context, r AddRequest) (Invoice, error)
	// List returns the newest invoices.
	List(ctx context.Context, r ListRequest) (Invoices, error)
}

// AddRequest asks for a new invoice.
type AddRequest struct {
	Name string `json:"name"`
}

// ListRequest asks for up to Limit invoices.
type ListRequest struct {
	Limit int `json:"limit"`
}

// Invoices are several.
type Invoices struct {
	Items []Invoice `json:"items"`
}
