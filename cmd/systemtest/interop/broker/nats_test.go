package broker_test

import (
	"crypto/tls"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/stretchr/testify/require"

	"holon/cmd/systemtest/interop/broker/nats/jetstream"
)

var natsClient = kindClient(jetstream.Kind())

// natsReceiveWhenFree starts a receiver, after waiting until the server has released the consumer's previous subscriber.
func natsReceiveWhenFree(t *testing.T, n *natsServer, settings string, permits <-chan struct{}) *testReceiver {
	t.Helper()
	stream := regexp.MustCompile(`topic: (\w+)`).FindStringSubmatch(settings)[1]
	require.Eventually(t, func() bool {
		info, err := n.js().ConsumerInfo(stream, "holon")
		return err == nil && !info.PushBound
	}, clientTimeout, 5*time.Millisecond, "the consumer must outlive a subscriber")
	in := natsClient.startReceiver(t, settings, permits)
	require.NoError(t, in.awaitConnection())
	return in
}

func TestNATSOutlet(t *testing.T) {
	t.Parallel()
	n := startNATS(t).(*natsServer)
	to, batch := n.target(t), numberedEvents("e", 100)
	s := natsClient.openSender(t, to.settings)
	s.requireDelivered(t, batch...)
	require.ElementsMatch(t, batch, to.received(t))

	n.kill(t)
	s.requireBrokerError(t, "nats: ", batch[0]) // fails on the old connection
	s.requireBrokerError(t, "no servers available", batch[0])
	n.restart(t)
	s.requireDelivered(t, batch[0])
	require.Len(t, n.read(t, "s1", 0), 101, "all that was confirmed is there, and a replay is not dropped")

	accept := to.refuse(t, "")
	s.requireBrokerError(t, "no response from stream", batch[0])
	accept()

	mixed := numberedEvents("m", 3)
	mixed[1].Data = jsonStringOfSize(2 << 20)
	errs := s.sendEach(t, mixed...)
	requireBrokerFault(t, errs[1], "maximum payload exceeded")
	require.ElementsMatch(t, []string{"m0", "m2"}, eventIDs(to.received(t)[101:]))

	stream := n.newStream(t)
	natsClient.openSender(t, n.settings(`topic: "%s.{topic}", mode: binary`, stream)).requireDelivered(t, batch[0])
	m := n.read(t, stream, 0)[0]
	require.Equal(t, []string{stream + ".order.created", "e0", "application/json", `{"n":0}`},
		[]string{m.Subject, m.Header.Get("ce-id"), m.Header.Get("content-type"), string(m.Data)})

	natsClient.openSender(t, strings.Replace(to.settings, natsPassword, "wrong", 1)).requireBrokerError(t, "Authorization Violation", batch[0])
}

func TestNATSInlet(t *testing.T) {
	t.Parallel()
	n := newNATS(t, nil)
	from, all := n.source(t), numberedEvents("e", 20)
	require.NoError(t, from.send(t.Context(), all[:10]))

	// The first message is stored, and the second is not.
	permits := make(chan struct{})
	first := natsReceiveWhenFree(t, n, from.settings, permits)
	permits <- struct{}{}
	require.Eventually(t, func() bool { return from.unacknowledged(t) == 9 }, clientTimeout, 2*time.Millisecond)
	first.awaitMessages(t, 2)
	first.stop()

	// ids waits until all messages are acknowledged, and returns their IDs. It drops duplicates, which a slow acknowledgement can
	// cause.
	ids := func(in *testReceiver) []string {
		require.Eventually(t, func() bool { return from.unacknowledged(t) == 0 }, clientTimeout, 2*time.Millisecond)
		return slices.Compact(eventIDs(in.awaitEvents(t, 1)))
	}
	second := natsReceiveWhenFree(t, n, from.settings, nil)
	require.Equal(t, eventIDs(all[1:10]), ids(second))
	require.Equal(t, all[1], second.awaitEvents(t, 1)[0])

	n.kill(t)
	require.ErrorContains(t, second.awaitFailure(t), "the subscriber has closed its channel")
	require.ErrorContains(t, natsClient.startReceiver(t, from.settings, nil).awaitConnection(), "no servers available")
	n.restart(t)
	require.NoError(t, from.send(t.Context(), all[10:]))
	require.NoError(t, from.sendRaw(t.Context(), "plain", []byte("1")))
	got := ids(natsReceiveWhenFree(t, n, from.settings, nil)) // the kill may have lost acknowledgements
	require.Equal(t, append(eventIDs(all[10:]), "plain"), got[max(0, len(got)-11):])

	require.ErrorContains(t, natsClient.startReceiver(t, n.settings("topic: %s, group: none", n.newStream(t)), nil).awaitConnection(), `find the consumer "none"`)

	stream := n.newStream(t)
	_, err := n.js().AddConsumer(stream, &nats.ConsumerConfig{Durable: "all", DeliverSubject: "deliver." + stream, AckPolicy: nats.AckExplicitPolicy})
	require.NoError(t, err)
	require.ErrorContains(t, natsClient.startReceiver(t, n.settings("topic: %s.paid, group: all", stream), nil).awaitConnection(), "must have the filter_subject")
}

func TestNATSWithTLS(t *testing.T) {
	t.Parallel()
	certs := newCertificates(t)
	n := newNATS(t, []string{"--tls", "--tlscert", certs.serverCert, "--tlskey", certs.serverKey}, nats.Secure(&tls.Config{RootCAs: certs.pool(t)}))
	stream, e := n.newStream(t), numberedEvents("e", 1)
	n.addConsumer(t, stream)
	natsClient.openSender(t, n.settings("topic: %s, use_tls: true", stream)).requireBrokerError(t, "unknown authority", e...)
	secure := fmt.Sprintf("topic: %s, tls: {ca_file: %s}", stream, certs.ca)
	natsClient.openSender(t, n.settings("%s, mode: binary", secure)).requireDelivered(t, e...)
	delete(e[0].Attributes, "datacontenttype")
	require.Equal(t, e[0], natsClient.startReceiver(t, n.settings("%s, group: holon", secure), nil).awaitEvents(t, 1)[0])
}
