package adapter

import (
	"bufio"
	"context"
	"errors"
	"net"
	"net/http"
	"time"
)

// helloRequest is the handshake that a gateway sends first on each new connection, to check that the node is serving.
//
// The operating system may accept a connection that a stopping node never reads. A real request on such a connection would be lost,
// and the gateway could not know whether a retry is safe.
const helloRequest = "OPTIONS * HTTP/1.1\r\nHost: node\r\n" + headerHello + ": 1\r\n\r\n"

// errNodeRefuses is the error of a handshake that the node has rejected.
var errNodeRefuses = errors.New("the node does not accept requests")

// Dial wraps the function with which a gateway dials other nodes, and adds a handshake. The wrapper returns a connection only after
// the node has confirmed, within the timeout, that it accepts requests. A failed handshake is reported as a dial error.
func Dial(dial func(ctx context.Context, network, addr string) (net.Conn, error), timeout time.Duration) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		if err := handshake(ctx, c, timeout); err != nil {
			_ = c.Close() // the handshake's error is the one to report
			return nil, &net.OpError{Op: "dial", Net: network, Addr: c.RemoteAddr(), Err: err}
		}
		return c, nil
	}
}

// handshake sends helloRequest on c and waits for the node to confirm it.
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
	_ = resp.Body.Close() // the body is empty
	if resp.StatusCode != http.StatusNoContent {
		return errNodeRefuses
	}
	return c.SetDeadline(time.Time{})
}
