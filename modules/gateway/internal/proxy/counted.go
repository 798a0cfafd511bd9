package proxy

import (
	"context"
	"errors"
	"io"

	"holon/transport/balance"
)

// counted tells the balancer when an answer has been read, and whether all of it came.
type counted struct {
	body  io.ReadCloser
	entry balance.Attempt
	// client ends when the client has gone, or the instance was silent for too long by the clock.
	client context.Context
	clock  *clock
	// sent is the request body, whose failure breaks the response too and is not the instance's.
	sent *sending
	// paused says that the clock stands still, as it does between two reads.
	paused bool
	broke  bool
	over   bool
}

func (c *counted) Read(p []byte) (int, error) {
	if c.paused {
		c.clock.resume()
	} else {
		c.clock.restart()
	}
	n, err := c.body.Read(p)
	c.clock.pause()
	c.paused = true
	c.broke = c.broke || err != nil && err != io.EOF
	return n, err
}

// Write is for connections that became another protocol.
func (c *counted) Write(p []byte) (int, error) {
	w, ok := c.body.(io.Writer)
	if !ok {
		return 0, errors.ErrUnsupported
	}
	return w.Write(p)
}

func (c *counted) Close() error {
	if !c.over {
		c.over = true
		switch {
		case c.clock.lasts >= balance.HangThreshold && errors.Is(context.Cause(c.client), errLate):
			c.entry.Done(balance.Failed)
		case errors.Is(context.Cause(c.client), errLate):
			c.entry.Done(balance.Late)
		case c.client.Err() != nil, c.sent.failure() != nil:
			c.entry.Done(balance.Unknown)
		case c.broke:
			c.entry.Done(balance.Broken)
		default:
			c.entry.Done(balance.Worked)
		}
	}
	return c.body.Close()
}
