package broker_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"holon/modules/broker"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// adaptLine is the test program's own adapter. It takes messages such as "key=7".
func adaptLine(m broker.Message) (broker.Message, error) {
	key, version, found := strings.Cut(string(m.Body), "=")
	if !found {
		return m, errors.New("no equals sign")
	}
	m.Body = fmt.Appendf(nil, `{"key":%q,"version":%s}`, key, version)
	return m, nil
}

// foreignSender sends changes in a shape that an inlet can take only with an adapter. It sends each batch twice, with the id of a
// message only in a header.
type foreignSender struct {
	*brokerLink
	send func(context.Context, []change) error
}

func changeID(c change) string { return fmt.Sprint(c.Key, "#", c.Version) }

// debeziumSender writes records as Debezium's outbox router does with Connect's JsonConverter.
func debeziumSender(t *testing.T, c *cluster, s *kafkaServer) foreignSender {
	topic := s.createTopic(t)
	source := new(topic.source(2 * time.Second))
	source.settings += ", adapters: [connect], id_header: id"
	return foreignSender{&brokerLink{cluster: c, kind: "debezium", source: source}, func(ctx context.Context, changes []change) error {
		var records []*kgo.Record
		for _, change := range append(changes, changes...) {
			data, err := json.Marshal(change)
			if err != nil {
				return err
			}
			records = append(records, &kgo.Record{
				Topic: topic.name, Key: []byte(change.Key), Headers: []kgo.RecordHeader{{Key: "id", Value: []byte(changeID(change))}},
				Value: []byte(`{"schema":{"type":"string"},"payload":` + strconv.Quote(string(data)) + `}`),
			})
		}
		return topic.client.ProduceSync(ctx, records...).FirstErr()
	}}
}

// watermillSender publishes lines of text without a message_id, with watermill's header.
func watermillSender(t *testing.T, c *cluster, r *rabbitServer) foreignSender {
	queue := r.newQueue(t, rabbitQuorumArgs)
	source := &inletSource{
		settings:       fmt.Sprintf("adapters: [line], id_header: _watermill_message_uuid, rabbitmq: {%s, queue: %s}", r.loginSettings(), queue),
		unacknowledged: func(t testing.TB) int { return r.queueDepth(t, queue) },
	}
	return foreignSender{&brokerLink{cluster: c, kind: "watermill", source: source}, func(ctx context.Context, changes []change) error {
		var messages []amqp.Publishing
		for _, change := range append(changes, changes...) {
			messages = append(messages, amqp.Publishing{
				DeliveryMode: amqp.Persistent, Headers: amqp.Table{"_watermill_message_uuid": changeID(change)},
				Body: fmt.Append(nil, change.Key, "=", change.Version),
			})
		}
		return r.publish(ctx, queue, "paid", messages...)
	}}
}

// TestAdaptedMessagesSurviveKills kills each node three times and both brokers once with SIGKILL, while messages arrive through
// adapters. Each message must have one effect, in the order of its key.
func TestAdaptedMessagesSurviveKills(t *testing.T) {
	testenv.LongProof(t)
	kafka, rabbit := startKafka(t), newRabbit(t)
	clusters := []*cluster{newCluster(t, "", 1), newCluster(t, postgrestest.Database(t), 3)}
	var senders []foreignSender
	for _, c := range clusters {
		settings := "inlets:\n"
		for _, s := range []foreignSender{debeziumSender(t, c, kafka), watermillSender(t, c, rabbit)} {
			settings += fmt.Sprintf("  %s: {topic: %s, %s}\n", s.kind, inboundTopic, s.source.settings)
			senders = append(senders, s)
		}
		c.start(t, settings)
	}
	var all loads
	for _, s := range senders {
		all = append(all, startLoad(t, &load{
			name: s.kind, prefix: s.kind + "/",
			send: func(ctx context.Context, _ string, changes []change) error { return s.send(ctx, changes) },
			countArrived: func() int {
				n, _ := s.countEffects(t.Context(), "till", s.kind+"/") // 0 while a node restarts
				return n
			},
		}))
	}

	for range 3 {
		all.awaitProgress(t)
		for _, c := range clusters {
			for _, n := range c.nodes {
				n.process.Kill()
				c.startNode(t, n)
			}
		}
	}
	for _, b := range []brokerServer{kafka, rabbit} {
		all.awaitProgress(t)
		b.kill(t)
		all.setPaused(true) // on a busy machine, RabbitMQ takes minutes to start
		b.restart(t)
		all.setPaused(false)
	}
	all.awaitProgress(t)

	for _, l := range all {
		l.stop()
	}
	for i, s := range senders {
		sent := all[i].awaitConfirmed(t)
		s.awaitEffects(t, s.kind+"/", sent)
		t.Logf("%s into %d nodes: %d messages, each sent at least twice, and as many effects", s.kind, len(s.nodes), sent.count())
	}
}
