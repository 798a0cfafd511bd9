// Package review is the contract of the review module: what buyers say of products.
//
// It is, with package market, a program as a team wrote it against the first release of holon. It is never changed to follow
// holon's API: where it no longer compiles or its tests fail, holon has broken what teams have.
package review

import (
	"context"
	"time"

	"holon/transport/contract"
)

// Review is what somebody says of a product.
type Review struct {
	ID        string    `json:"id"`
	UserID    string    `json:"user_id"`
	SKU       string    `json:"sku"`
	Stars     int       `json:"stars"`
	Text      string    `json:"text"`
	CreatedAt time.Time `json:"created_at"`
}

// MaxStars is the best that can be said.
const MaxStars = 5

// Service is what the module answers.
type Service interface {
	// Write keeps a review of who asks. Invalid; PermissionDenied "not_bought" for who has not ordered the product; Conflict
	// "already_reviewed".
	Write(ctx context.Context, r WriteRequest) (Review, error)
	// List returns reviews of a product, newest first. Invalid.
	List(ctx context.Context, r ListRequest) (Page, error)
}

// WriteRequest is a review to be. Once guards against a second one by a request that is sent again.
type WriteRequest struct {
	SKU   string        `json:"sku"`
	Stars int           `json:"stars"`
	Text  string        `json:"text"`
	Once  contract.Once `json:"once,omitzero"`
}

// ListRequest asks for a page.
type ListRequest struct {
	SKU    string `json:"sku"`
	Cursor string `json:"cursor,omitempty"`
	Limit  int    `json:"limit,omitempty"`
}

// Page is a part of the list; NextCursor is empty on the last one.
type Page struct {
	Items      []Review `json:"items"`
	NextCursor string   `json:"next_cursor,omitempty"`
}

// The methods of Service, each with those who may call it.
var (
	Write = contract.Method[WriteRequest, Review]{Name: "review.write", Callers: []contract.Caller{contract.Gateway}}
	List  = contract.Method[ListRequest, Page]{Name: "review.list", Idempotent: true, Callers: []contract.Caller{contract.Gateway, "market"}}
)

// WasWritten is announced with every review.
var WasWritten = contract.Topic[Review]{Name: "review.written", Schema: 1,
	Key:     func(r Review) string { return r.ID },
	Version: func(Review) int64 { return 1 },
}

// Contract is all that the module promises.
var Contract = contract.Contract{Module: "review", Major: 1,
	Methods: []contract.Described{Write, List},
	Topics:  []contract.AnyTopic{WasWritten},
}
