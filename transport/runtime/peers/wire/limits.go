package wire

import (
	"errors"
	"fmt"
	"time"

	"holon/transport/runtime/calls/callsize"
)

// These limits are part of the format, so both sides must agree on them.
const (
	// MaxMessage is the maximum size in bytes of a reply, or of a call including its header.
	MaxMessage = callsize.MaxMessage
	// maxFramePayload is the maximum size in bytes of a frame without its head.
	maxFramePayload = 64 << 10
	// maxHelloSize is the maximum size in bytes of the message in which a node describes itself during the handshake.
	maxHelloSize = 256 << 10
	// maxHeaderSize is the maximum size in bytes of a call's header.
	maxHeaderSize = callsize.MaxHeader
	// maxChunkedMessages is how many chunked messages a sender may have in progress at once. Together with MaxMessage, it limits a
	// receiver's memory for partial messages to 16 MiB per connection.
	maxChunkedMessages = 4
)

// Limits are the capacities and timeouts of one side of a connection. The two sides need not agree on them.
type Limits struct {
	Calls       int           // calls in flight per connection; further calls fail with a *NotSentError
	Pending     int           // bytes queued for writing per connection; further senders wait
	Handshake   time.Duration // timeout from connecting or accepting until both hellos are exchanged
	Quiet       time.Duration // time without received data after which a ping is sent
	Answer      time.Duration // time without received data after a ping, after which the connection is closed
	Connections int           // connections per server, including those in their handshake
	Held        int64         // total bytes of a server's arriving and running calls; further calls are refused
}

// DefaultLimits returns limits that suit nodes in one data centre.
func DefaultLimits() Limits {
	return Limits{
		Calls:       4096,            // a peer with more calls in flight is overloaded, and queueing would not help
		Pending:     1 << 20,         // a few milliseconds of traffic on a slow network
		Handshake:   5 * time.Second, // TCP resends a lost packet after one and after three seconds
		Quiet:       5 * time.Second, // less causes more wake-ups, and more keeps the callers of a dead node waiting
		Answer:      5 * time.Second, // longer than a stop-the-world pause on a loaded machine
		Connections: 1024,            // far more than a cluster has nodes
		Held:        256 << 20,       // 64 messages of the maximum size
	}
}

// Validate returns an error that lists every invalid limit.
func (l Limits) Validate() error {
	var errs []error
	for _, row := range []struct {
		name string
		ok   bool
		want string
	}{
		{"Calls", l.Calls > 0, "positive"},
		{"Pending", l.Pending >= maxFramePayload, fmt.Sprintf("at least %d", maxFramePayload)},
		{"Handshake", l.Handshake > 0, "positive"},
		{"Quiet", l.Quiet > 0, "positive"},
		{"Answer", l.Answer > 0, "positive"},
		{"Connections", l.Connections > 0, "positive"},
		{"Held", l.Held >= MaxMessage, fmt.Sprintf("at least %d", MaxMessage)},
	} {
		if !row.ok {
			errs = append(errs, fmt.Errorf("limit %s must be %s", row.name, row.want))
		}
	}
	return errors.Join(errs...)
}
