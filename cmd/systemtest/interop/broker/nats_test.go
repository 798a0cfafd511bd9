package broker_test

import (
	"crypto/tls"
	"fmt"
	"os"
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

// natsReceiveSoon retries as an inlet does. It waits first until the server has noticed that the last subscriber is gone.
func natsReceiveSoon(t *testing.T, n *natsServer, settings string, permits <-chan struct{}) *receiving {
	t.Helper()
	stream := regexp.MustCompile(`topic: (\w+)`).FindStringSubmatch(settings)[1]
	require.Eventually(t, func() bool {
		info, err := n.js().ConsumerInfo(stream, "holon")
		return err == nil && !info.PushBound
	}, clientTimeout, 5*time.Millisecond, "the consumer must outlive a subscriber")
	in := natsClient.receive(t, settings, permits)
	require.NoError(t, in.outcome())
	return in
}

func TestNATSOut(t *testing.T) {
	t.Parallel()
	n := startNATS(t).(*natsServer)
	to, batch := n.target(t), numberedEvents("e", 100)
	s := natsClient.sender(t, to.settings)
	s.delivers(t, batch...)
	require.ElementsMatch(t, batch, to.received(t))

	n.kill(t)
	s.waits(t, "nats: ", batch[0]) // the old connection
	s.waits(t, "no servers available", batch[0])
	n.revive(t)
	s.delivers(t, batch[0])
	require.Len(t, n.read(t, "s1", 0), 101, "all that was confirmed is there, and a replay is not dropped")

	accept := to.refuse(t, "")
	s.waits(t, "no response from stream", batch[0])
	accept()

	mixed := numberedEvents("m", 3)
	mixed[1].Data = rabbitText(2 << 20)
	errs := s.results(t, mixed...)
	requireBrokerBlamed(t, errs[1], "maximum payload exceeded")
	require.ElementsMatch(t, []string{"m0", "m2"}, idsOfEvents(to.received(t)[101:]))

	stream := n.stream(t)
	natsClient.sender(t, n.group(`topic: "%s.{topic}", mode: binary`, stream)).delivers(t, batch[0])
	m := n.read(t, stream, 0)[0]
	require.Equal(t, []string{stream + ".order.created", "e0", "application/json", `{"n":0}`},
		[]string{m.Subject, m.Header.Get("ce-id"), m.Header.Get("content-type"), string(m.Data)})

	natsClient.sender(t, strings.Replace(to.settings, natsPassword, "wrong", 1)).waits(t, "Authorization Violation", batch[0])
}

func TestNATSIn(t *testing.T) {
	t.Parallel()
	n := newNATS(t, nil)
	from, all := n.source(t), numberedEvents("e", 20)
	require.NoError(t, from.send(t.Context(), all[:10]))

	// The first message is stored, and the second is not.
	permits := make(chan struct{})
	first := natsReceiveSoon(t, n, from.settings, permits)
	permits <- struct{}{}
	require.Eventually(t, func() bool { return from.unacknowledged(t) == 9 }, clientTimeout, 2*time.Millisecond)
	first.messages(t, 2)
	first.stop()

	// ids waits until all is acknowledged. It leaves out repeats, which come if an acknowledgement takes long.
	ids := func(in *receiving) []string {
		require.Eventually(t, func() bool { return from.unacknowledged(t) == 0 }, clientTimeout, 2*time.Millisecond)
		return slices.Compact(idsOfEvents(in.events(t, 1)))
	}
	second := natsReceiveSoon(t, n, from.settings, nil)
	require.Equal(t, idsOfEvents(all[1:10]), ids(second))
	require.Equal(t, all[1], second.events(t, 1)[0])

	n.kill(t)
	require.ErrorContains(t, second.failure(t), "the subscriber has closed its channel")
	require.ErrorContains(t, natsClient.receive(t, from.settings, nil).outcome(), "no servers available")
	n.revive(t)
	require.NoError(t, from.send(t.Context(), all[10:]))
	require.NoError(t, from.sendRaw(t.Context(), "plain", []byte("1")))
	got := ids(natsReceiveSoon(t, n, from.settings, nil)) // the kill may have lost acknowledgements
	require.Equal(t, append(idsOfEvents(all[10:]), "plain"), got[max(0, len(got)-11):])

	require.ErrorContains(t, natsClient.receive(t, n.group("topic: %s, group: none", n.stream(t)), nil).outcome(), `find the consumer "none"`)

	stream := n.stream(t)
	_, err := n.js().AddConsumer(stream, &nats.ConsumerConfig{Durable: "all", DeliverSubject: "deliver." + stream, AckPolicy: nats.AckExplicitPolicy})
	require.NoError(t, err)
	require.ErrorContains(t, natsClient.receive(t, n.group("topic: %s.paid, group: all", stream), nil).outcome(), "must have the filter_subject")
}

func TestNATSWithTLS(t *testing.T) {
	t.Parallel()
	certs := certificates(t)
	n := newNATS(t, []string{"--tls", "--tlscert", certs.serverCert, "--tlskey", certs.serverKey}, nats.Secure(&tls.Config{RootCAs: certs.pool(t)}))
	stream, e := n.stream(t), numberedEvents("e", 1)
	n.consumer(t, stream)
	natsClient.sender(t, n.group("topic: %s, use_tls: true", stream)).waits(t, "unknown authority", e...)
	secure := fmt.Sprintf("topic: %s, tls: {ca_file: %s}", stream, certs.ca)
	natsClient.sender(t, n.group("%s, mode: binary", secure)).delivers(t, e...)
	delete(e[0].Attributes, "datacontenttype")
	require.Equal(t, e[0], natsClient.receive(t, n.group("%s, group: holon", secure), nil).events(t, 1)[0])
}

func TestManualQuotesTheNATSProgram(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/brokers/other.md")
	require.NoError(t, err)
	quotes := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	files := []string{"nats/jetstream/jetstream.go", "nats/main.go"}
	require.Len(t, quotes, len(files))
	for i, file := range files {
		code, err := os.ReadFile(file)
		require.NoError(t, err)
		_, belowImports, _ := strings.Cut(string(code), "\n)\n\n")
		require.Equal(t, belowImports, quotes[i][1], file)
	}
}
