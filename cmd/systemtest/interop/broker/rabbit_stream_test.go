package broker_test

import (
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

func checkRabbitRefusesAStream(t *testing.T, r *rabbitServer) {
	stream := r.newQueue(t, amqp.Table{"x-queue-type": "stream"})
	for _, more := range []string{"create: false", "create: true"} {
		err := rabbitClient.startReceiver(t, r.settings("queue: %s, %s", stream, more), nil).awaitConnection()
		requireBrokerFault(t, err, "it is a stream, and the inlet would miss messages")
	}
}
