package broker_test

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/modules/broker"
)

const natsPassword = "acorn-51c9"

// natsServer is Debian's nats-server with JetStream.
type natsServer struct {
	// owner is the test whose end stops the server.
	owner        testing.TB
	program, dir string
	port         int
	flags        []string
	options      []nats.Option
	nameCounter  atomic.Int64

	process *nodetest.Node
	conn    atomic.Pointer[nats.Conn]
}

func startNATS(t testing.TB) sourceServer { return newNATS(t, nil) }

// newNATS starts a server with additional flags. The options apply to the tests' own connection.
func newNATS(t testing.TB, flags []string, options ...nats.Option) *natsServer {
	t.Helper()
	program, err := exec.LookPath("nats-server")
	if err != nil {
		if program, err = exec.LookPath("/usr/sbin/nats-server"); err != nil {
			skipNotInstalled(t, "NATS server", "apt-get install nats-server")
		}
	}
	n := &natsServer{owner: t, program: program, dir: t.TempDir(), port: freePort(t), flags: flags, options: options}
	n.restart(t)
	return n
}

func (n *natsServer) url() string { return fmt.Sprint("nats://127.0.0.1:", n.port) }

func (n *natsServer) restart(t testing.TB) {
	t.Helper()
	// setpriv makes the kernel kill the server if the test process exits without running its cleanups.
	cmd := exec.Command("setpriv", append([]string{"--pdeathsig", "KILL",
		n.program, "-js", "-a", "127.0.0.1", "-p", fmt.Sprint(n.port), "-sd", n.dir, "--user", "holon", "--pass", natsPassword}, n.flags...)...)
	n.process = nodetest.StartProcess(n.owner, cmd)
	require.Eventually(t, func() bool {
		conn, err := nats.Connect(n.url(), append(n.options, nats.UserInfo("holon", natsPassword), nats.NoReconnect())...)
		if err == nil {
			n.conn.Store(conn)
			n.owner.Cleanup(conn.Close)
		}
		return err == nil
	}, time.Minute, 10*time.Millisecond, "NATS has not started")
}

func (n *natsServer) kill(testing.TB) { n.process.Kill() }

func (n *natsServer) js() nats.JetStreamContext {
	js, _ := n.conn.Load().JetStream(nats.MaxWait(10 * time.Second)) // fails only for a bad option
	return js
}

// settings returns a YAML group with the server's address and credentials, followed by the formatted fields.
func (n *natsServer) settings(format string, args ...any) string {
	return fmt.Sprintf("nats: {url: %q, user: holon, password: %s, %s}", n.url(), natsPassword, fmt.Sprintf(format, args...))
}

// newStream creates a stream and returns its name. The stream receives the subject of that name, and all subjects below it.
func (n *natsServer) newStream(t testing.TB) string {
	t.Helper()
	name := fmt.Sprint("s", n.nameCounter.Add(1))
	_, err := n.js().AddStream(&nats.StreamConfig{Name: name, Subjects: []string{name, name + ".>"}})
	require.NoError(t, err)
	return name
}

// addConsumer creates the durable consumer "holon" as package jetstream describes it, but with a short acknowledgement timeout.
func (n *natsServer) addConsumer(t testing.TB, stream string) {
	t.Helper()
	_, err := n.js().AddConsumer(stream, &nats.ConsumerConfig{
		Durable: "holon", DeliverSubject: "deliver." + stream, FilterSubject: stream,
		AckPolicy: nats.AckExplicitPolicy, MaxAckPending: 1, AckWait: 250 * time.Millisecond,
	})
	require.NoError(t, err)
}

// send publishes events in structured mode, and waits for the confirmation of each.
func (n *natsServer) send(ctx context.Context, subject string, batch []broker.Event) error {
	js := n.js()
	for _, e := range batch {
		if _, err := js.Publish(subject, e.Structured()); err != nil || ctx.Err() != nil {
			return errors.Join(err, ctx.Err())
		}
	}
	return nil
}

// read returns the messages of a stream, except for the first skip messages.
func (n *natsServer) read(t testing.TB, stream string, skip int) (all []*nats.RawStreamMsg) {
	t.Helper()
	for js := n.js(); ; {
		m, err := js.GetMsg(stream, uint64(skip+len(all)+1))
		if errors.Is(err, nats.ErrMsgNotFound) {
			return all
		}
		require.NoError(t, err)
		all = append(all, m)
	}
}

// target creates a stream for an outlet. Its refuse function removes the subject from the stream, which affects all keys and counts as
// a fault of the broker.
func (n *natsServer) target(t testing.TB) outletTarget {
	stream := n.newStream(t)
	listen := func(t testing.TB, subject string) {
		_, err := n.js().UpdateStream(&nats.StreamConfig{Name: stream, Subjects: []string{subject}})
		require.NoError(t, err)
	}
	var mu sync.Mutex
	var all []broker.Event
	return outletTarget{
		settings: n.settings("topic: %s", stream),
		received: func(t testing.TB) []broker.Event {
			mu.Lock()
			defer mu.Unlock()
			for _, m := range n.read(t, stream, len(all)) {
				e, err := broker.Message{ContentType: m.Header.Get("content-type"), Body: m.Data}.Event()
				require.NoError(t, err)
				all = append(all, e)
			}
			return slices.Clone(all)
		},
		refuse: func(t testing.TB, _ string) func() {
			listen(t, stream+".other")
			return func() { listen(t, stream) }
		},
		sendBare: func(ctx context.Context, all []broker.Event) error { return n.send(ctx, stream, all) },
	}
}

func (n *natsServer) source(t testing.TB) inletSource {
	stream := n.newStream(t)
	n.addConsumer(t, stream)
	return inletSource{
		settings: n.settings("topic: %s, group: holon", stream),
		send:     func(ctx context.Context, batch []broker.Event) error { return n.send(ctx, stream, batch) },
		sendRaw: func(_ context.Context, id string, body []byte) error {
			_, err := n.js().PublishMsg(&nats.Msg{Subject: stream, Data: body, Header: nats.Header{"_watermill_message_uuid": {id}}})
			return err
		},
		unacknowledged: func(t testing.TB) int {
			info, err := n.js().ConsumerInfo(stream, "holon")
			require.NoError(t, err)
			return int(info.NumPending) + info.NumAckPending
		},
		receiveBare: func(ctx context.Context, count int) error {
			sub, err := n.js().SubscribeSync(stream, nats.Bind(stream, "holon"))
			if err != nil {
				return err
			}
			for i := 0; i < count && err == nil; i++ {
				var m *nats.Msg
				if m, err = sub.NextMsgWithContext(ctx); err == nil {
					err = m.AckSync()
				}
			}
			return errors.Join(err, sub.Unsubscribe())
		},
	}
}
