package broker_test

import (
	"context"
	"testing"

	"holon/modules/broker"
)

// brokerServer is a broker that a test has started on loopback. It ends with the test.
type brokerServer interface {
	// kill ends it as a crash would. revive starts it again, on the same port and with what it had confirmed, and waits until it serves.
	kill(t testing.TB)
	restart(t testing.TB)
	// target makes a new topic, queue, bus or path for an outlet.
	target(t testing.TB) outletTarget
}

// sourceServer is a server that inlets can read.
type sourceServer interface {
	brokerServer
	// source makes a new topic or queue for an inlet.
	source(t testing.TB) inletSource
}

// outletTarget is where an outlet sends to.
type outletTarget struct {
	// settings is the broker's group of an outlet in YAML's flow style, such as `kafka: {brokers: [127.0.0.1:9092], topic: t1}`.
	settings string
	// received returns all events that have arrived so far, with repeats, in the order that the broker has for each key.
	received func(t testing.TB) []broker.Event
	// refuse has the broker refuse the events of a key, until the returned function is called.
	refuse func(t testing.TB, key string) (accept func())
	// sendBare sends the events with the client library alone and the same acknowledgements, as fast as it can.
	sendBare func(ctx context.Context, all []broker.Event) error
}

// inletSource is what an inlet reads.
type inletSource struct {
	// settings is the broker's group of an inlet.
	settings string
	// send returns nil when the broker has confirmed the events. They keep their order for each key.
	send func(ctx context.Context, batch []broker.Event) error
	// sendRaw sends a message that is no CloudEvent.
	sendRaw func(ctx context.Context, id string, body []byte) error
	// unacknowledged returns how many messages the inlet has not acknowledged.
	unacknowledged func(t testing.TB) int
	// receiveBare reads and acknowledges n messages with the client library alone.
	receiveBare func(ctx context.Context, n int) error
}
