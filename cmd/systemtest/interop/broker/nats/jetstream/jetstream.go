// Package jetstream is an example of adding a broker: it wraps watermill-nats as a broker.Kind. Copy this file into your program, run "go
// mod tidy", and list [Kind] in cmd.Program.Brokers. docs/brokers.md shows the configuration.
//
// # Set up NATS
//
// The example creates nothing, even with the setting create. Create streams with file storage that cover your subjects, such as "shop.>"
// and "bank.payments". Without a stream, an outlet waits with the reason "no response from stream".
//
// Each inlet needs a durable push consumer. Its durable_name is the inlet's setting group, and its filter_subject is the setting topic:
//
//	{
//	  "durable_name": "holon", "filter_subject": "bank.payments", "deliver_subject": "deliver.holon",
//	  "ack_policy": "explicit", "max_ack_pending": 1
//	}
//
// The example refuses a consumer without that filter, because such a consumer would deliver every subject of its stream. Restart the node
// after you delete or replace a consumer. The inlet does not notice the change, and still shows "receiving".
//
// Send structured CloudEvents to an inlet. Plain JSON from a NATS client has no watermill UUID, and is parked.
//
// # Guarantees of an outlet
//
// The comment of broker.Watermill lists what depends on the watermill package. The following holds for watermill-nats 2.1.3:
//
//   - JetStream loses no event, and keeps the order within a stream. Core NATS confirms nothing, and can lose events.
//   - Replays arrive, unless you set TrackMsgId. JetStream then confirms and drops a replay within its duplicate window.
//   - No event is parked. A message above the server's max_payload is retried for ever, and blocks its event key.
//   - Repeats are rare. Publish ignores its context, and gives up after 5 seconds.
//
// # Guarantees of an inlet
//
//   - No message is lost, thanks to nats.ManualAck. Without that option, a stop acknowledges the message in flight.
//   - Messages keep their order only with "max_ack_pending": 1. Otherwise a redelivered message arrives after newer messages.
//   - The inlet continues where it stopped only if the consumer existed beforehand, because Close deletes a consumer that the package has
//     created. After a stop, the inlet resumes when the consumer's ack_wait has passed.
//   - A message with several values in one header is not parked. The package logs that message, which then blocks the consumer.
//   - The inlet shows a lost connection only because the example sets a closed handler.
//
// watermill-nats delivers the next message only after the previous message is acknowledged, so each message costs one write to disk. A
// subscriber with many messages in flight would be faster.
package jetstream

import (
	"context"
	"fmt"
	"time"

	wm "github.com/ThreeDotsLabs/watermill-nats/v2/pkg/nats"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/nats-io/nats.go"

	"holon/modules/broker"
)

// Kind returns the kind of broker named nats.
func Kind() broker.Kind {
	return broker.Watermill{Name: "nats", Publisher: publisher, Subscriber: subscriber}.Kind()
}

func options(c broker.WatermillConfig) []nats.Option {
	all := []nats.Option{nats.UserInfo(c.User, c.Password), nats.NoReconnect()} // holon reconnects, and shows the cause
	if c.TLS != nil {
		all = append(all, nats.Secure(c.TLS))
	}
	return all
}

func publisher(_ context.Context, c broker.WatermillConfig) (message.Publisher, error) {
	return wm.NewPublisher(wm.PublisherConfig{URL: c.URL, NatsOptions: options(c)}, c.Log)
}

func subscriber(ctx context.Context, c broker.WatermillConfig) (message.Subscriber, error) {
	conn, err := nats.Connect(c.URL, options(c)...)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, conn.Close)
	js, _ := conn.JetStream() // fails only for a bad option
	var consumer *nats.ConsumerInfo
	stream, err := js.StreamNameBySubject(c.Topic)
	if err == nil {
		consumer, err = js.ConsumerInfo(stream, c.Group)
	}
	if err != nil {
		return nil, fmt.Errorf("find the consumer %q: %w", c.Group, err)
	}
	if consumer.Config.FilterSubject != c.Topic { // without a filter it delivers the whole stream
		return nil, fmt.Errorf("the consumer %q must have the filter_subject %q", c.Group, c.Topic)
	}
	s, err := wm.NewSubscriberWithNatsConn(conn, wm.SubscriberSubscriptionConfig{CloseTimeout: time.Second, JetStream: wm.JetStreamConfig{
		DurablePrefix: c.Group, SubscribeOptions: []nats.SubOpt{nats.Bind(stream, c.Group), nats.ManualAck()},
	}}, c.Log)
	if err == nil {
		conn.SetClosedHandler(func(*nats.Conn) { _ = s.Close() })
	}
	return s, err
}
