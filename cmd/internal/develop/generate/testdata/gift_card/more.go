package giftcard

import (
	std "context"

	rpc "holon/cmd/internal/develop/generate/testdata/money/v2"
)

type (
	Issuer interface {
		Issue(ctx std.Context, worth rpc.Amount) (Card, error)
	}
	reader interface {
		ListAPIKeyIDs(std.Context, [2]int) (map[string][]rpc.Pair[Card, rpc.Amount], error) //holon:idempotent nomiddleware
	}
)
