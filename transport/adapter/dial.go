package adapter

import (
	"bufio"
	"context"
	"errors"
	"net"
	"net/http"
	"time"
)

// helloRequest is what a gateway says on a new connection before it sends a request: one that the kernel has taken, and a node that is
// going has not, would swallow the request, and nobody could say whether it was begun.
const helloRequest = "OPTIONS * HTTP/1.1\r\nHost: node\r\n" + headerHello + ": 1\r\n\r\n"

// errNodeRefuses says that a node takes no requests.
var errNodeRefuses = errors.New("the node does not accept requests")

// Dial wraps what opens connections to node ports: they are open when the node has said so.
func Dial(dial func(ctx context.Context, network, addr string) (net.Conn, error), timeout time.Duration) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		if err := handshake(ctx, c, timeout); err != nil {
			_ = c.Close() // it was never open
			return nil, &net.OpError{Op: "dial", Net: network, Addr: c.RemoteAddr(), Err: err}
		}
		return c, nil
	}
}

// handshake returns when the node has answered.
func handshake(ctx context.Context, c net.Conn, timeout time.Duration) error {
	deadline := time.Now().Add(timeout)
	if d, ok := ctx.Deadline(); ok && d.Before(deadline) {
		deadline = d
	}
	if err := c.SetDeadline(deadline); err != nil {
		return err
	}
	if _, err := c.Write([]byte(helloRequest)); err != nil {
		return err
	}
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return err
	}
	_ = resp.Body.Close() // it is empty
	if resp.StatusCode != http.StatusNoContent {
		return errNodeRefuses
	}
	return c.SetDeadline(time.Time{})
}
