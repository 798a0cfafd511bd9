package admin

import (
	"context"
	"errors"

	"holon/cmd/internal/terminal/exit"
	"holon/transport/status"
	"holon/transport/wire"
)

// MaxCallBytes is the size of the largest encoded request of a command, in bytes: what one node can pass to another.
const MaxCallBytes = wire.MaxMessage

// CallRequest asks a node to call a module's method as the caller "node".
type CallRequest struct {
	Method string `json:"method"`
	// Request is encoded as between nodes.
	Request []byte `json:"request"`
}

// CallReply has the encoded reply, or the method's error with its code, reason and details.
type CallReply struct {
	Reply []byte        `json:"reply,omitempty"`
	Error *status.Error `json:"error,omitempty"`
}

// CallMethod sends an encoded request through the node. Its errors are those of package status, as for any call of a module.
func (t Client) CallMethod(ctx context.Context, method string, request []byte) ([]byte, error) {
	if len(request) > MaxCallBytes {
		return nil, status.New(status.TooLarge, "", "the request of %s has %d bytes, and the limit is %d", method, len(request), MaxCallBytes).
			With(status.DetailHint, "send the data in several calls")
	}
	var out CallReply
	err := t.Post(ctx, "/call", CallRequest{Method: method, Request: request}, &out)
	failure, explained := errors.AsType[*exit.Error](err)
	switch {
	case err != nil && ctx.Err() != nil:
		return nil, ctx.Err()
	case explained:
		return nil, status.New(status.Unavailable, "node_unavailable", "%s", failure.Text).With(status.DetailHint, failure.Next)
	case err != nil:
		return nil, status.New(status.Unavailable, "node_unavailable", "%v", err)
	case out.Error != nil:
		return nil, out.Error
	}
	return out.Reply, nil
}
