package main

import (
	"holon/modules/broker"
	"holon/modules/broker/eventbridge"
	"holon/modules/broker/kafka"
	"holon/modules/broker/rabbitmq"
	"holon/modules/broker/webhook"
)

// brokers are the kinds that outlets and inlets may name. Without its line here, a client is not linked.
func brokers() []broker.Kind {
	return []broker.Kind{
		eventbridge.Kind(),
		kafka.Kind(),
		rabbitmq.Kind(),
		webhook.Kind(),
	}
}
