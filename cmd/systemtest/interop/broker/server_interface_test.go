package broker_test

import (
	"context"
	"testing"

	"holon/modules/broker"
)

// outletServer is a broker that a test has started on loopback. It stops when the test ends.
type outletServer interface {
	// target creates a topic, queue, bus or path for an outlet.
	target(t testing.TB) outletTarget
}

// brokerServer is a broker that a test can kill.
type brokerServer interface {
	outletServer
	// kill stops the broker as a crash would. restart starts it again with the same port and the confirmed data, and waits until it is
	// ready.
	kill(t testing.TB)
	restart(t testing.TB)
}

// sourceServer is a brokerServer from which inlets can read.
type sourceServer interface {
	brokerServer
	inletServer
}

// inletServer is a broker from which inlets can read.
type inletServer interface {
	// source creates a topic or queue for an inlet.
	source(t testing.TB) inletSource
}

// outletTarget is the topic, queue, bus or path to which an outlet sends.
type outletTarget struct {
	// settings is the broker's YAML group in the outlet's configuration, such as `kafka: {brokers: [127.0.0.1:9092], topic: t1}`.
	settings string
	// received returns all events that have arrived so far, including duplicates. The events of each key are in the broker's order.
	received func(t testing.TB) []broker.Event
	// refuse makes the broker refuse the events of a key, until accept is called.
	refuse func(t testing.TB, key string) (accept func())
	// sendBare is the benchmarks' baseline. It sends the events with the client library alone, with the same acknowledgements as an
	// outlet.
	sendBare func(ctx context.Context, all []broker.Event) error
}

// inletSource is the topic, queue or endpoint from which an inlet receives.
type inletSource struct {
	// settings is the broker's YAML group in the inlet's configuration.
	settings string
	// send sends the events, in order for each key, and waits until the broker has confirmed them.
	send func(ctx context.Context, batch []broker.Event) error
	// sendRaw sends a message that is not a CloudEvent.
	sendRaw func(ctx context.Context, id string, body []byte) error
	// unacknowledged returns how many messages the inlet has not acknowledged.
	unacknowledged func(t testing.TB) int
	// receiveBare is the benchmarks' baseline. It reads and acknowledges n messages with the client library alone.
	receiveBare func(ctx context.Context, n int) error
}
