package main

import (
	"holon/modules/broker"
	"holon/modules/broker/eventbridge"
	"holon/modules/broker/kafka"
	"holon/modules/broker/rabbitmq"
	"holon/modules/broker/webhook"
)

// brokers returns the kinds of brokers that outlets and inlets may use. A broker's client library is linked only if it is listed here.
func brokers() []broker.Kind {
	return []broker.Kind{
		eventbridge.Kind(),
		kafka.Kind(),
		rabbitmq.Kind(),
		webhook.Kind(),
	}
}
