// Package jetstream is an example of adding a broker: it wraps watermill-nats as a broker.Kind. docs/brokers.md quotes it.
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
