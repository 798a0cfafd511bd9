package broker_test

import (
	"math"
	"slices"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"holon/modules/broker"
)

// rabbitCreatedQueueArgs are the arguments of a queue that holon creates. They set a delivery limit, because RabbitMQ 4 defaults to
// 20.
var rabbitCreatedQueueArgs = amqp.Table{"x-queue-type": "quorum", "x-single-active-consumer": true, "x-delivery-limit": int32(math.MaxInt32)}

func checkRabbitForeignMessages(t *testing.T, r *rabbitServer) {
	queue, e := r.newQueue(t, rabbitQuorumArgs), numberedEvents("e", 1)[0]
	require.NoError(t, r.send(t.Context(), queue, []broker.Event{e}))
	require.NoError(t, r.publish(t.Context(), queue, "paid",
		amqp.Publishing{ContentType: broker.StructuredType, Body: e.Structured()},
		amqp.Publishing{Body: []byte("1"), Headers: amqp.Table{
			"cloudEvents:specversion": "1.0", "cloudEvents:id": []byte("c"), "cloudEvents:source": "bank", "cloudEvents:type": "paid",
			"cloudEvents:time": time.Unix(86400, 0), "cloudEvents:tries": int64(3), "traceparent": "trace", "other": "header",
		}},
		amqp.Publishing{MessageId: "plain", Body: []byte("2")},
	))
	in := rabbitClient.startReceiver(t, r.settings("queue: %s", queue), nil)
	require.Equal(t, []broker.Event{e, e, {Data: []byte("1"), Attributes: map[string]string{
		"specversion": "1.0", "id": "c", "source": "bank", "type": "paid", "time": "1970-01-02T00:00:00Z", "tries": "3", "traceparent": "trace", "partitionkey": "paid",
	}}, {Data: []byte("2"), Attributes: map[string]string{"id": "plain", "source": "", "partitionkey": "paid"}}}, in.awaitEvents(t, 4))

	require.NoError(t, r.publish(t.Context(), queue, "paid", amqp.Publishing{Body: []byte("3"), Type: "paid", Headers: amqp.Table{"_Watermill_Message_UUID": "u"}}))
	withoutID := in.awaitMessages(t, 5)[4]
	require.Equal(t, map[string]string{"type": "paid", "_watermill_message_uuid": "u"}, withoutID.Headers)
	_, err := withoutID.Event()
	require.ErrorContains(t, err, "has no id")
	require.Eventually(t, func() bool { return r.queueDepth(t, queue) == 0 }, clientTimeout, 5*time.Millisecond, "bad messages are acknowledged too")
}

func checkRabbitQueueTypes(t *testing.T, r *rabbitServer) {
	for name, args := range map[string]amqp.Table{
		"classic": nil, "classic with a single active consumer": {"x-single-active-consumer": true},
		"quorum": {"x-queue-type": "quorum"}, "quorum with a single active consumer": rabbitQuorumArgs,
	} {
		t.Run(name, func(t *testing.T) {
			queue, all := r.newQueue(t, args), numberedEvents("e", 200)
			require.NoError(t, r.send(t.Context(), queue, all))

			// Two batches are stored, and the third is not.
			permits := make(chan struct{})
			first := r.receiveWhenFree(t, queue, permits)
			first.awaitMessages(t, 1)
			require.ErrorContains(t, rabbitClient.startReceiver(t, r.settings("queue: %s", queue), nil).awaitConnection(), "it has another consumer")
			permits <- struct{}{}
			permits <- struct{}{}
			require.Eventually(t, func() bool { return len(first.storeCalls()) == 3 }, clientTimeout, 2*time.Millisecond)
			first.stop()
			stored := len(slices.Concat(first.storeCalls()[:2]...))
			require.Greater(t, stored, 2, "messages are stored in batches")
			require.Equal(t, eventIDs(all[:stored]), eventIDs(first.awaitEvents(t, stored)[:stored]))

			second := r.receiveWhenFree(t, queue, nil)
			require.Equal(t, eventIDs(all[stored:]), eventIDs(second.awaitEvents(t, len(all)-stored)))
			r.mustWithChannel(t, func(ch *amqp.Channel) error {
				_, err := ch.QueueDelete(queue, false, false, false)
				return err
			})
			require.ErrorContains(t, second.awaitFailure(t), "RabbitMQ cancelled the consumer")
		})
	}
}

func checkRabbitInletCreates(t *testing.T, r *rabbitServer) {
	queue, exchange := r.newName(), r.newQueue(t, nil)
	require.ErrorContains(t, rabbitClient.startReceiver(t, r.settings("queue: %s", queue), nil).awaitConnection(), "create it in RabbitMQ, or set create to true")
	require.ErrorContains(t, rabbitClient.startReceiver(t, r.settings("queue: %s, create: true, bindings: [none=a]", r.newName()), nil).awaitConnection(), "no exchange 'none'")

	in := rabbitClient.startReceiver(t, r.settings(`queue: %s, create: true, bindings: ["%s=user.*"]`, queue, exchange), nil)
	require.NoError(t, in.awaitConnection())
	batch := numberedEvents("e", 2)
	batch[1].Attributes["type"] = "user.created"
	rabbitClient.openSender(t, r.settings("exchange: %s", exchange)).requireDelivered(t, batch...)
	require.Equal(t, []string{"e1"}, eventIDs(in.awaitEvents(t, 1)))
	r.mustWithChannel(t, func(ch *amqp.Channel) error {
		_, differs := ch.QueueDeclare(queue, true, false, false, false, rabbitCreatedQueueArgs)
		return differs
	})

	// An existing classic queue is used unchanged, and the inlet consumes it exclusively.
	require.NoError(t, rabbitClient.startReceiver(t, r.settings("queue: %s, create: true", exchange), nil).awaitConnection())
	require.ErrorContains(t, r.withChannel(func(ch *amqp.Channel) error {
		_, err := ch.Consume(exchange, "", false, false, false, false, nil)
		return err
	}), "exclusive use")
}
