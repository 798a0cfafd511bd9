package rpc

import (
	"bytes"
	"context"

	"holon/transport/runtime/peers/wire"
)

// Deprecated: Use [Dispatcher.HandleRequest].
//
//go:fix inline
func (d *Dispatcher) Answer(ctx context.Context, r *wire.Request, reply *bytes.Buffer) error {
	return d.HandleRequest(ctx, r, reply)
}
