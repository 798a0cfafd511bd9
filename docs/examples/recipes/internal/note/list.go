package note

import (
	"context"

	"holon/transport/contract"
)

// Finder finds notes.
type Finder interface {
	// List returns the notes that are not drafts, the newest first.
	//holon:idempotent
	List(ctx context.Context, r ListRequest) (contract.Page[Note], error)
}

// ListRequest selects a page of notes. An empty Author does not filter.
type ListRequest struct {
	contract.PageRequest
	Author string `json:"author,omitempty" query:"author"`
}
