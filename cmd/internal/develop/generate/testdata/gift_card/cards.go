// Package giftcard is a contract with everything that makes generating difficult.
package giftcard

import (
	"context"

	"holon/cmd/internal/develop/generate/testdata/money/v2"
	"holon/transport/contract"
)

//go:generate go run holon/cmd/generate

const name = "gift_card"

var Contract = contract.Contract{Module: name, Major: 1, Methods: methods}

type Audit interface {
	reader
	//holon:callers=none
	Void(context.Context, Card) (struct{}, error)
}

type Service interface {
	reader
	Issuer

	// Card has the name of a type.
	//
	//holon:idempotent var=CardMethod
	//holon:callers=node,order,gateway name=one // as it was released
	Card(ctx context.Context, id string) (card *Card, err error)
	Issue(context.Context, money.Amount) (Card, error)
}

type Card struct{ Worth money.Amount }

// Printer is not for calls.
//
//holon:skip
type Printer interface{ Print(Card) }
