// Package giftcardfx is the one package that implements the contract.
package giftcardfx

import (
	"context"

	cards "holon/cmd/internal/develop/generate/testdata/gift_card"
	cash "holon/cmd/internal/develop/generate/testdata/money/v2"
)

// The generated file cannot import packages under these names.
var giftcard, money, rpc int

var Handlers = Methods(service{})

type service struct{}

func (service) Issue(_ context.Context, worth cash.Amount) (cards.Card, error) {
	return cards.Card{Worth: worth}, nil
}

func (service) Card(context.Context, string) (*cards.Card, error) { return &cards.Card{}, nil }

func (service) Void(context.Context, cards.Card) (struct{}, error) { return struct{}{}, nil }

func (service) ListAPIKeyIDs(context.Context, [2]int) (map[string][]cash.Pair[cards.Card, cash.Amount], error) {
	return nil, nil
}
