package broker_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"holon/modules/broker"
	"holon/transport/runtime/delivery/model"
)

// takeIDs removes the messages of a queue, and returns their message ids.
func (r *rabbitServer) takeIDs(t *testing.T, queue string) (ids []string) {
	t.Helper()
	for _, d := range r.take(t, queue) {
		ids = append(ids, d.MessageId)
	}
	return ids
}

func checkRabbitFormats(t *testing.T, r *rabbitServer) {
	queue, e := r.newQueue(t, nil), numberedEvents("e", 1)[0]
	rabbitClient.openSender(t, r.settings("exchange: %s", queue)).requireDelivered(t, e)
	rabbitClient.openSender(t, r.settings("routing_key: %s, mode: structured", queue)).requireDelivered(t, e)
	got := r.take(t, queue)
	require.Len(t, got, 2)
	for _, d := range got {
		require.Equal(t, []any{"e0", "order.created", amqp.Persistent, e.Attributes["traceparent"]}, []any{d.MessageId, d.Type, d.DeliveryMode, d.Headers["traceparent"]})
	}
	require.Equal(t, "order.created", got[0].RoutingKey)
	require.Equal(t, e, rabbitEvent(got[0]))
	require.NotContains(t, got[0].Headers, "cloudEvents_datacontenttype")

	require.Equal(t, "application/cloudevents+json", got[1].ContentType)
	var read cloudevents.Event
	require.NoError(t, json.Unmarshal(got[1].Body, &read))
	require.NoError(t, read.Validate())
	require.Equal(t, []any{"e0", "shop/order", e.Data}, []any{read.ID(), read.Source(), read.Data()})
}

func checkRabbitConcurrentSends(t *testing.T, r *rabbitServer) {
	queue := r.newQueue(t, rabbitQuorumArgs)
	s := rabbitClient.openSender(t, r.settings("exchange: %s", queue))
	all := numberedEvents("e", 20*32)
	results := make(chan error, 20)
	for batch := range slices.Chunk(all, 32) {
		go func() { results <- s.Send(t.Context(), batch) }()
	}
	for range cap(results) {
		require.NoError(t, <-results)
	}
	require.ElementsMatch(t, eventIDs(all), r.takeIDs(t, queue))
}

func checkRabbitRoutingKeys(t *testing.T, r *rabbitServer) {
	exchange, shards := r.newName(), []string{r.newQueue(t, nil), r.newQueue(t, nil)}
	s := rabbitClient.openSender(t, r.settings(`exchange: %s, exchange_type: x-consistent-hash, create: true, routing_key: "{key}"`, exchange))
	batch := numberedEvents("e", 64)
	s.requireBrokerError(t, "no queue is bound", batch...)
	r.mustWithChannel(t, func(ch *amqp.Channel) error {
		return errors.Join(ch.QueueBind(shards[0], "1", exchange, false, nil), ch.QueueBind(shards[1], "1", exchange, false, nil))
	})
	s.requireDelivered(t, batch...)
	first, second := r.takeIDs(t, shards[0]), r.takeIDs(t, shards[1])
	require.NotEmpty(t, first)
	require.NotEmpty(t, second)
	require.ElementsMatch(t, eventIDs(batch), slices.Concat(first, second))

	batch = numberedEvents("e", 4)
	batch[1].Attributes["partitionkey"] = strings.Repeat("k", 255-len("order.created/"))
	batch[2].Attributes["partitionkey"] = batch[1].Key() + "k"
	errs := rabbitClient.openSender(t, r.settings(`exchange: %s, routing_key: "{topic}/{key}"`, shards[0])).sendEach(t, batch...)
	require.ErrorAs(t, errs[2], new(*model.RefusedError))
	require.ErrorContains(t, errs[2], "the routing key has 256 bytes")
	require.NoError(t, errors.Join(errs[0], errs[1], errs[3]))
	got := r.take(t, shards[0])
	require.Len(t, got, 3)
	require.Equal(t, "order.created/e0", got[0].RoutingKey)
}

// checkRabbitUnroutable sends more messages than a publisher keeps in flight, and causes more returns than it can buffer.
func checkRabbitUnroutable(t *testing.T, r *rabbitServer) {
	exchange, queue := r.newName(), r.newQueue(t, nil)
	s := rabbitClient.openSender(t, r.settings("exchange: %s", exchange))
	batch := numberedEvents("e", 400)
	s.requireBrokerError(t, fmt.Sprintf("no exchange '%s' in vhost '/': create it in RabbitMQ, or set create to true", exchange), batch...)
	r.mustWithChannel(t, func(ch *amqp.Channel) error {
		return errors.Join(ch.ExchangeDeclare(exchange, "topic", true, false, false, false, nil), ch.QueueBind(queue, "user.*", exchange, false, nil))
	})
	batch[7].Attributes["type"] = "user.created"
	for i, err := range s.sendEach(t, batch...) {
		if i == 7 {
			require.NoError(t, err)
		} else {
			requireBrokerFault(t, err, `for the routing key "order.created": bind one`)
		}
	}
	require.Equal(t, []string{"e7"}, r.takeIDs(t, queue))
	r.mustWithChannel(t, func(ch *amqp.Channel) error { return ch.QueueBind(queue, "order.*", exchange, false, nil) })
	s.requireDelivered(t, batch...)
	require.Equal(t, eventIDs(batch), r.takeIDs(t, queue))

	rabbitClient.openSender(t, r.settings("routing_key: none")).requireBrokerError(t, `RabbitMQ has no queue "none"`, batch[0])
}

func checkRabbitFullQueue(t *testing.T, r *rabbitServer) {
	queue := r.newQueue(t, amqp.Table{"x-max-length": 2, "x-overflow": "reject-publish"})
	s := rabbitClient.openSender(t, r.settings("exchange: %s", queue))
	batch := numberedEvents("e", 4)
	errs := s.sendEach(t, batch...)
	require.NoError(t, errors.Join(errs[:2]...))
	requireBrokerFault(t, errs[2], "a queue is full")
	requireBrokerFault(t, errs[3], "a queue is full")
	require.Equal(t, []string{"e0", "e1"}, r.takeIDs(t, queue))
	s.requireDelivered(t, batch[2:]...)
}

func checkRabbitTooLarge(t *testing.T, r *rabbitServer) {
	queue := r.newQueue(t, nil)
	s := rabbitClient.openSender(t, r.settings("exchange: %s", queue))
	batch := numberedEvents("e", 7)
	batch[1].Data, batch[3].Data, batch[5].Data = jsonStringOfSize(rabbitMaxSize+2), jsonStringOfSize(rabbitMaxSize), jsonStringOfSize(rabbitMaxSize+1)
	batch[2].Attributes["subject"] = strings.Repeat("s", 128<<10)
	blamed := map[int]string{1: "raise its max_message_size", 2: "set mode to structured", 5: "raise its max_message_size"}
	var again []broker.Event
	for i, err := range s.sendEach(t, batch...) {
		if reason, ok := blamed[i]; ok {
			require.ErrorAs(t, err, new(*model.RefusedError))
			require.ErrorContains(t, err, reason)
		} else if err != nil {
			requireBrokerFault(t, err, "another message was too large")
			again = append(again, batch[i])
		}
	}
	s.requireDelivered(t, again...)
	require.Equal(t, []string{"e0", "e3", "e4", "e6"}, slices.Compact(slices.Sorted(slices.Values(r.takeIDs(t, queue)))))
}

func checkRabbitOutletCreates(t *testing.T, r *rabbitServer) {
	queue, e := r.newName(), numberedEvents("e", 1)
	s := rabbitClient.openSender(t, r.settings("routing_key: %s, create: true", queue))
	s.requireDelivered(t, e...)
	r.mustWithChannel(t, func(ch *amqp.Channel) error {
		_, differs := ch.QueueDeclare(queue, true, false, false, false, rabbitCreatedQueueArgs)
		_, err := ch.QueueDelete(queue, false, false, false)
		return errors.Join(differs, err)
	})
	s.requireDeliveredEventually(t, e...)
	require.Equal(t, []string{"e0"}, r.takeIDs(t, queue))

	exchange := r.newName()
	rabbitClient.openSender(t, r.settings("exchange: %s, create: true", exchange)).requireBrokerError(t, "no queue is bound", e...)
	r.mustWithChannel(t, func(ch *amqp.Channel) error {
		return ch.ExchangeDeclare(exchange, "topic", true, false, false, false, nil)
	})
	rabbitClient.openSender(t, r.settings("exchange: %s, create: true, exchange_type: fanout", r.newQueue(t, nil))).requireDelivered(t, e...)
	rabbitClient.openSender(t, r.settings("exchange: %s, create: true, exchange_type: none", r.newName())).requireBrokerError(t, "exchange type 'none'", e...)
}
