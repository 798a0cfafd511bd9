// Package rabbitmq lets outlets send to a RabbitMQ exchange, and inlets read a RabbitMQ queue. It speaks AMQP 0-9-1.
// docs/brokers/rabbitmq.md lists the settings.
package rabbitmq

import (
	"holon/modules/broker"
	"holon/modules/broker/internal/pattern"
)

// Kind returns the kind of broker named rabbitmq.
func Kind() broker.Kind {
	return broker.Kind{
		Name: "rabbitmq",
		Target: func() broker.Target {
			return &target{ExchangeType: "topic", RoutingKey: pattern.Topic, Mode: broker.Binary}
		},
		Source: func() broker.Source { return &source{Prefetch: 512} },
	}
}
