package broker_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"holon/modules/broker"
	"holon/modules/broker/rabbitmq"
	"holon/transport/runtime/testkit/testenv"
)

var rabbitClient = kindClient(rabbitmq.Kind())

// settings returns a YAML group with the server's address and credentials, followed by the formatted fields.
func (r *rabbitServer) settings(format string, args ...any) string {
	return fmt.Sprintf("rabbitmq: {%s, %s}", r.loginSettings(), fmt.Sprintf(format, args...))
}

// TestRabbit shares one server among all its checks, because a start takes seconds.
func TestRabbit(t *testing.T) {
	t.Parallel()
	r := newRabbit(t)
	t.Run("together", func(t *testing.T) {
		for name, check := range map[string]func(*testing.T, *rabbitServer){
			"logins": checkRabbitLogins, "wrong password": checkRabbitWrongPassword, "permissions": checkRabbitPermissions,
			"formats": checkRabbitFormats, "concurrent sends": checkRabbitConcurrentSends, "routing keys": checkRabbitRoutingKeys, "unroutable": checkRabbitUnroutable,
			"full queue": checkRabbitFullQueue, "too large": checkRabbitTooLarge, "outlet creates": checkRabbitOutletCreates,
			"foreign messages": checkRabbitForeignMessages, "queue types": checkRabbitQueueTypes, "inlet creates": checkRabbitInletCreates,
			"stream": checkRabbitRefusesAStream,
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				check(t, r)
			})
		}
	})
	t.Run("alarm", func(t *testing.T) { checkRabbitAlarm(t, r) })
	t.Run("connections closed", func(t *testing.T) { checkRabbitConnectionsClosed(t, r) })
}

func checkRabbitLogins(t *testing.T, r *rabbitServer) {
	queue, e := r.newQueue(t, nil), numberedEvents("e", 1)
	secure := func(fields string) string {
		return fmt.Sprintf(`rabbitmq: {url: "amqps://127.0.0.1:%d", %s}`, r.tlsPort, fields)
	}
	password := fmt.Sprintf("exchange: %s, user: holon, password: %s", queue, rabbitPassword)
	rabbitClient.openSender(t, secure(fmt.Sprintf("%s, tls: {ca_file: %s}", password, r.certs.ca))).requireDelivered(t, e...)
	rabbitClient.openSender(t, secure(password)).requireBrokerError(t, "unknown authority", e...)
	rabbitClient.openSender(t, secure(fmt.Sprintf("%s, tls: {ca_file: %s, server_name: other}", password, r.certs.ca))).requireBrokerError(t, "not other", e...)

	certificate := fmt.Sprintf("tls: {ca_file: %s, cert_file: %s, key_file: %s}", r.certs.ca, r.certs.clientCert, r.certs.clientKey)
	rabbitClient.openSender(t, secure(certificate+", exchange: "+queue)).requireDelivered(t, e...)
	rabbitClient.startReceiver(t, secure(certificate+", queue: "+queue), nil).awaitEvents(t, 2)

	rabbitClient.openSender(t, fmt.Sprintf(`rabbitmq: {url: "amqp://127.0.0.1:%d/none", %s}`, r.port, password)).requireBrokerError(t, "check the virtual host", e...)
	rabbitClient.openSender(t, fmt.Sprintf(`rabbitmq: {url: "amqp://127.0.0.1:%d", %s}`, r.tlsPort, password)).requireBrokerError(t, "amqps://", e...)
}

func checkRabbitWrongPassword(t *testing.T, r *rabbitServer) {
	file, e := filepath.Join(t.TempDir(), "password"), numberedEvents("e", 1)
	require.NoError(t, os.WriteFile(file, []byte("turnip\n"), 0o600))
	s := rabbitClient.openSender(t, fmt.Sprintf(`rabbitmq: {url: "amqp://127.0.0.1:%d", user: holon, password_file: %s, exchange: %s}`, r.port, file, r.newQueue(t, nil)))
	err := s.sendEach(t, e...)[0]
	requireBrokerFault(t, err, "RabbitMQ refused the user holon: check user and the password")
	require.NotContains(t, err.Error(), "turnip")
	require.NoError(t, os.WriteFile(file, []byte(rabbitPassword+"\n"), 0o600))
	s.requireDelivered(t, e...)
}

// checkRabbitPermissions checks that a user needs no configure permission for existing queues and exchanges, even with create: true.
func checkRabbitPermissions(t *testing.T, r *rabbitServer) {
	mine, other, e := r.newQueue(t, rabbitQuorumArgs), r.newQueue(t, nil), numberedEvents("e", 1)
	require.Equal(t, "ok", r.eval(t, fmt.Sprintf(`rabbit_auth_backend_internal:add_user(<<"few">>, <<"rights">>, <<"test">>),
		rabbit_auth_backend_internal:set_permissions(<<"few">>, <<"/">>, <<"^$">>, <<"^%[1]s$">>, <<"^%[1]s$">>, <<"test">>)`, mine)))
	few := fmt.Sprintf(`rabbitmq: {url: "amqp://127.0.0.1:%d", user: few, password: rights, create: true, `, r.port)
	rabbitClient.openSender(t, few+"exchange: "+mine+"}").requireDelivered(t, e...)
	rabbitClient.startReceiver(t, few+"queue: "+mine+"}", nil).awaitEvents(t, 1)
	rabbitClient.openSender(t, few+"exchange: "+other+"}").requireBrokerError(t, "check the user's permissions", e...)
	require.ErrorContains(t, rabbitClient.startReceiver(t, few+"queue: "+other+"}", nil).awaitConnection(), "check the user's permissions")
}

func checkRabbitAlarm(t *testing.T, r *rabbitServer) {
	queue := r.newQueue(t, nil)
	s := rabbitClient.openSender(t, r.settings("exchange: %s", queue))
	s.requireDelivered(t, numberedEvents("before", 1)...)
	r.eval(t, "vm_memory_monitor:set_vm_memory_high_watermark(0)")
	require.Eventually(t, func() bool { return r.eval(t, "rabbit_alarm:get_alarms()") != "[]" }, clientTimeout, 10*time.Millisecond)

	// Send more than the socket buffers hold, so that the write blocks.
	large := numberedEvents("large", 64)
	for i := range large {
		large[i].Data = jsonStringOfSize(256 << 10)
	}
	require.Eventually(t, func() bool { return s.sendEach(t, large...)[63] != nil }, clientTimeout, time.Millisecond)
	s.requireBrokerError(t, "RabbitMQ blocks publishers because it is low on memory", numberedEvents("during", 1)...)
	closing := rabbitClient.openSender(t, r.settings("exchange: %s", r.newQueue(t, nil)))
	requireBrokerFault(t, closing.sendEach(t, large...)[63], "low on memory")
	require.NoError(t, closing.Close())
	require.Equal(t, "before0", rabbitClient.startReceiver(t, r.settings("queue: %s, prefetch: 1", queue), nil).awaitEvents(t, 1)[0].ID(), "inlets go on")

	r.eval(t, "vm_memory_monitor:set_vm_memory_high_watermark(0.9)")
	s.requireDeliveredEventually(t, numberedEvents("after", 1)...)
}

func checkRabbitConnectionsClosed(t *testing.T, r *rabbitServer) {
	queue, all := r.newQueue(t, rabbitQuorumArgs), numberedEvents("e", 2)
	s, in := rabbitClient.openSender(t, r.settings("exchange: %s", queue)), r.receiveWhenFree(t, queue, nil)
	s.requireDelivered(t, all[0])
	require.Eventually(t, func() bool { return r.queueDepth(t, queue) == 0 }, clientTimeout, 5*time.Millisecond)
	require.Equal(t, "ok", r.eval(t, `[rabbit_networking:close_connection(C, "maintenance") || C <- rabbit_networking:local_connections()], ok`))
	require.ErrorContains(t, in.awaitFailure(t), "CONNECTION_FORCED - maintenance")
	s.requireDeliveredEventually(t, all[1])
	require.Equal(t, "e1", r.receiveWhenFree(t, queue, nil).awaitEvents(t, 1)[0].ID())
}

func TestRabbitKill(t *testing.T) {
	testenv.LongProof(t)
	r := newRabbit(t)
	type flow struct {
		queue string
		out   testSender
		in    *testReceiver
	}
	before, after := numberedEvents("before", 100), numberedEvents("after", 100)
	var flows []flow
	for _, args := range []amqp.Table{nil, rabbitQuorumArgs} {
		queue := r.newQueue(t, args)
		f := flow{queue, rabbitClient.openSender(t, r.settings("exchange: %s", queue)), nil}
		f.out.requireDelivered(t, before...)
		permits := make(chan struct{})
		f.in = rabbitClient.startReceiver(t, r.settings("queue: %s", queue), permits)
		f.in.awaitMessages(t, 1)
		defer close(permits)
		flows = append(flows, f)
	}
	idle := rabbitClient.startReceiver(t, r.settings("queue: %s", r.newQueue(t, nil)), nil)
	require.NoError(t, idle.awaitConnection())

	r.kill(t)
	require.ErrorContains(t, idle.awaitFailure(t), "the connection to RabbitMQ was lost")
	for _, f := range flows {
		f.in.stop()
		f.out.requireBrokerError(t, "connect", after...) // the connection was lost, or the next one is refused
	}
	r.restart(t)
	for _, f := range flows {
		f.out.requireDeliveredEventually(t, after...)
		require.Equal(t, eventIDs(slices.Concat(before, after)), eventIDs(r.receiveWhenFree(t, f.queue, nil).awaitEvents(t, 200)))
	}
}

// receiveWhenFree starts a receiver. Like an inlet, it retries while RabbitMQ still has the previous consumer registered.
func (r *rabbitServer) receiveWhenFree(t *testing.T, queue string, permits <-chan struct{}) (in *testReceiver) {
	t.Helper()
	require.Eventually(t, func() bool {
		in = rabbitClient.startReceiver(t, r.settings("queue: %s, prefetch: 40", queue), permits)
		return in.awaitConnection() == nil
	}, clientTimeout, 10*time.Millisecond)
	return in
}

// jsonStringOfSize returns a JSON string of n bytes.
func jsonStringOfSize(n int) []byte { return []byte(`"` + strings.Repeat("x", n-2) + `"`) }

func TestRabbitDialThatHangs(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	// hang accepts a connection and never responds. It calls end, and requires that the client then closes its socket.
	hang := func(end func()) {
		conn, err := l.Accept()
		require.NoError(t, err)
		defer conn.Close()
		require.NoError(t, conn.SetDeadline(time.Now().Add(5*time.Second))) // shorter than the dial's own timeout
		_, err = conn.Read(make([]byte, 1))
		require.NoError(t, err)
		end()
		_, err = io.Copy(io.Discard, conn)
		require.NotErrorIs(t, err, os.ErrDeadlineExceeded)
	}
	for _, scheme := range []string{"amqp", "amqps"} {
		login := fmt.Sprintf(`rabbitmq: {url: "%s://%s", user: u, password: p, `, scheme, l.Addr())
		s := rabbitClient.openSender(t, login+"exchange: e}")
		ctx, cancel := context.WithCancel(t.Context())
		result := make(chan error)
		go func() { result <- s.Send(ctx, numberedEvents("e", 1)) }()
		hang(cancel)
		require.ErrorIs(t, <-result, context.Canceled)

		go func() { result <- s.Send(t.Context(), numberedEvents("e", 1)) }()
		hang(func() { require.NoError(t, s.Close()) })
		require.Error(t, <-result)

		hang(rabbitClient.startReceiver(t, login+"queue: q}", nil).stop)
	}
}

func TestRabbitSettings(t *testing.T) {
	t.Parallel()
	const url, long = `url: "amqp://127.0.0.1:1", `, 256
	for fields, want := range map[string]string{
		`exchange: e`: "url is missing",
		`url: "amqp://holon:turnip@localhost", exchange: e`:         "must have no user or password",
		`url: "http://localhost", exchange: e`:                      "must have the form",
		`url: "amqp:///shop", exchange: e`:                          "must have the form",
		`url: "amqps://localhost?heartbeat=1", exchange: e`:         "must have the form",
		`url: "amqp://rabbit.invalid", exchange: e`:                 "without TLS",
		url + `exchange: e, tls: {server_name: a}`:                  "write amqps://",
		url + `mode: binary`:                                        "exchange is missing",
		url + `routing_key: "q.{key}"`:                              "exchange is missing",
		url + `exchange: e, routing_key: "{subject}"`:               "unknown placeholder {subject}: use {topic} or {key}",
		url + `exchange: e, mode: json`:                             "binary, structured",
		url + `exchange: e, exchange_type: ""`:                      "name a type",
		url + `exchange: ` + strings.Repeat("e", long):              "256 bytes",
		url + `routing_key: ` + strings.Repeat("q", long):           "256 bytes",
		`url: "amqp://rabbit.invalid", insecure: true, exchange: e`: "",
		`url: "amqps://rabbit.invalid/shop", routing_key: q`:        "",
	} {
		err := rabbitClient.loadSettings(t, rabbitClient.Target(), "rabbitmq: {"+fields+"}")
		if want == "" {
			require.NoError(t, err, fields)
		} else {
			require.ErrorContains(t, err, want, fields)
		}
	}
	for fields, want := range map[string]string{
		`prefetch: 1`:                               "queue is missing",
		`queue: q, prefetch: 0`:                     "between 1 and",
		`queue: q, bindings: [e=k]`:                 "only with create",
		`queue: q, create: true, bindings: [order]`: "EXCHANGE=ROUTING_KEY",
	} {
		require.ErrorContains(t, rabbitClient.loadSettings(t, rabbitClient.Source(), "rabbitmq: {"+url+fields+"}"), want, fields)
	}
	for fields, want := range map[string]string{
		`mode: binary`:                           "user is missing",
		`password: p`:                            "user is missing",
		`user: u`:                                "has no password",
		`user: u, password_file: /none/password`: "password_file",
	} {
		settings := rabbitClient.Target()
		require.NoError(t, rabbitClient.loadSettings(t, settings, "rabbitmq: {"+url+"exchange: e, "+fields+"}"), "only Open demands secrets")
		require.Equal(t, "exchange e at amqp://127.0.0.1:1", settings.String())
		_, err := settings.Open(broker.Env{})
		require.ErrorContains(t, err, want, fields)
	}
}
