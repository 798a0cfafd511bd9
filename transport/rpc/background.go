package rpc

import (
	"context"

	"holon/transport/contract"
)

// BindBackground is Bind for a method that the caller polls whether anybody uses the program or not. Its calls are in the metrics,
// but not in Traffic, so an idle program looks idle in the console.
func BindBackground[Req, Resp any](l Link, m contract.Method[Req, Resp]) func(context.Context, Req) (Resp, error) {
	for _, place := range []string{placeLocal, placeRemote} {
		l.d.metrics.duration.bind(l.caller, m.Name, place).background.Store(true)
	}
	return Bind(l, m)
}
