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
	"holon/transport/events"
)

// ids removes the messages of a queue, and returns their message ids.
func (r *rabbit) ids(t *testing.T, queue string) (ids []string) {
	t.Helper()
	for _, d := range r.take(t, queue) {
		ids = append(ids, d.MessageId)
	}
	return ids
}

func rabbitFormats(t *testing.T, r *rabbit) {
	queue, e := r.queue(t, nil), numberedEvents("e", 1)[0]
	rabbitClient.sender(t, r.group("exchange: %s", queue)).delivers(t, e)
	rabbitClient.sender(t, r.group("routing_key: %s, mode: structured", queue)).delivers(t, e)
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

func rabbitConcurrentSends(t *testing.T, r *rabbit) {
	queue := r.queue(t, rabbitQuorum)
	s := rabbitClient.sender(t, r.group("exchange: %s", queue))
	all := numberedEvents("e", 20*32)
	results := make(chan error, 20)
	for batch := range slices.Chunk(all, 32) {
		go func() { results <- s.Send(t.Context(), batch) }()
	}
	for range cap(results) {
		require.NoError(t, <-results)
	}
	require.ElementsMatch(t, idsOfEvents(all), r.ids(t, queue))
}

func rabbitRoutingKeys(t *testing.T, r *rabbit) {
	exchange, shards := r.name(), []string{r.queue(t, nil), r.queue(t, nil)}
	s := rabbitClient.sender(t, r.group(`exchange: %s, exchange_type: x-consistent-hash, create: true, routing_key: "{key}"`, exchange))
	batch := numberedEvents("e", 64)
	s.waits(t, "no queue is bound", batch...)
	r.must(t, func(ch *amqp.Channel) error {
		return errors.Join(ch.QueueBind(shards[0], "1", exchange, false, nil), ch.QueueBind(shards[1], "1", exchange, false, nil))
	})
	s.delivers(t, batch...)
	first, second := r.ids(t, shards[0]), r.ids(t, shards[1])
	require.NotEmpty(t, first)
	require.NotEmpty(t, second)
	require.ElementsMatch(t, idsOfEvents(batch), slices.Concat(first, second))

	batch = numberedEvents("e", 4)
	batch[1].Attributes["partitionkey"] = strings.Repeat("k", 255-len("order.created/"))
	batch[2].Attributes["partitionkey"] = batch[1].Key() + "k"
	errs := rabbitClient.sender(t, r.group(`exchange: %s, routing_key: "{topic}/{key}"`, shards[0])).results(t, batch...)
	require.ErrorAs(t, errs[2], new(*events.RefusedError))
	require.ErrorContains(t, errs[2], "the routing key has 256 bytes")
	require.NoError(t, errors.Join(errs[0], errs[1], errs[3]))
	got := r.take(t, shards[0])
	require.Len(t, got, 3)
	require.Equal(t, "order.created/e0", got[0].RoutingKey)
}

// rabbitUnroutable sends more than a publisher has in flight, and more returns than it has room for.
func rabbitUnroutable(t *testing.T, r *rabbit) {
	exchange, queue := r.name(), r.queue(t, nil)
	s := rabbitClient.sender(t, r.group("exchange: %s", exchange))
	batch := numberedEvents("e", 400)
	s.waits(t, fmt.Sprintf("no exchange '%s' in vhost '/': create it in RabbitMQ, or set create to true", exchange), batch...)
	r.must(t, func(ch *amqp.Channel) error {
		return errors.Join(ch.ExchangeDeclare(exchange, "topic", true, false, false, false, nil), ch.QueueBind(queue, "user.*", exchange, false, nil))
	})
	batch[7].Attributes["type"] = "user.created"
	for i, err := range s.results(t, batch...) {
		if i == 7 {
			require.NoError(t, err)
		} else {
			requireBrokerBlamed(t, err, `for the routing key "order.created": bind one`)
		}
	}
	require.Equal(t, []string{"e7"}, r.ids(t, queue))
	r.must(t, func(ch *amqp.Channel) error { return ch.QueueBind(queue, "order.*", exchange, false, nil) })
	s.delivers(t, batch...)
	require.Equal(t, idsOfEvents(batch), r.ids(t, queue))

	rabbitClient.sender(t, r.group("routing_key: none")).waits(t, `RabbitMQ has no queue "none"`, batch[0])
}

func rabbitFullQueue(t *testing.T, r *rabbit) {
	queue := r.queue(t, amqp.Table{"x-max-length": 2, "x-overflow": "reject-publish"})
	s := rabbitClient.sender(t, r.group("exchange: %s", queue))
	batch := numberedEvents("e", 4)
	errs := s.results(t, batch...)
	require.NoError(t, errors.Join(errs[:2]...))
	requireBrokerBlamed(t, errs[2], "a queue is full")
	requireBrokerBlamed(t, errs[3], "a queue is full")
	require.Equal(t, []string{"e0", "e1"}, r.ids(t, queue))
	s.delivers(t, batch[2:]...)
}

func rabbitTooLarge(t *testing.T, r *rabbit) {
	queue := r.queue(t, nil)
	s := rabbitClient.sender(t, r.group("exchange: %s", queue))
	batch := numberedEvents("e", 7)
	batch[1].Data, batch[3].Data, batch[5].Data = rabbitText(rabbitMaxSize+2), rabbitText(rabbitMaxSize), rabbitText(rabbitMaxSize+1)
	batch[2].Attributes["subject"] = strings.Repeat("s", 128<<10)
	blamed := map[int]string{1: "raise its max_message_size", 2: "set mode to structured", 5: "raise its max_message_size"}
	var again []broker.Event
	for i, err := range s.results(t, batch...) {
		if reason, ok := blamed[i]; ok {
			require.ErrorAs(t, err, new(*events.RefusedError))
			require.ErrorContains(t, err, reason)
		} else if err != nil {
			requireBrokerBlamed(t, err, "another message was too large")
			again = append(again, batch[i])
		}
	}
	s.delivers(t, again...)
	require.Equal(t, []string{"e0", "e3", "e4", "e6"}, slices.Compact(slices.Sorted(slices.Values(r.ids(t, queue)))))
}

func rabbitOutletCreates(t *testing.T, r *rabbit) {
	queue, e := r.name(), numberedEvents("e", 1)
	s := rabbitClient.sender(t, r.group("routing_key: %s, create: true", queue))
	s.delivers(t, e...)
	r.must(t, func(ch *amqp.Channel) error {
		_, differs := ch.QueueDeclare(queue, true, false, false, false, rabbitCreated)
		_, err := ch.QueueDelete(queue, false, false, false)
		return errors.Join(differs, err)
	})
	s.deliversSoon(t, e...)
	require.Equal(t, []string{"e0"}, r.ids(t, queue))

	exchange := r.name()
	rabbitClient.sender(t, r.group("exchange: %s, create: true", exchange)).waits(t, "no queue is bound", e...)
	r.must(t, func(ch *amqp.Channel) error {
		return ch.ExchangeDeclare(exchange, "topic", true, false, false, false, nil)
	})
	rabbitClient.sender(t, r.group("exchange: %s, create: true, exchange_type: fanout", r.queue(t, nil))).delivers(t, e...)
	rabbitClient.sender(t, r.group("exchange: %s, create: true, exchange_type: none", r.name())).waits(t, "exchange type 'none'", e...)
}
