// Package stock is the contract of the module that docs/reference/idempotency.md shows.
package stock

import (
	"context"

	"holon/transport/contract"
)

//go:generate go run holon/cmd/generate

var Contract = contract.Contract{Module: "stock", Major: 1, Methods: methods}

type Service interface {
	//holon:callers=gateway,loan
	Reserve(ctx context.Context, r ReserveRequest) (string, error)
	// Count returns the number of reservations.
	//holon:idempotent
	Count(ctx context.Context, r CountRequest) (int, error)
}

type ReserveRequest struct {
	SKU  string        `json:"sku"`
	Once contract.Once `json:"once"`
}

type CountRequest struct {
	SKU string `json:"sku" path:"sku"`
}
