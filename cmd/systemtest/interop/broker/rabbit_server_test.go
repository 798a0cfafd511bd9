package broker_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/modules/broker"
)

const (
	rabbitPassword = "carrot-7f3a"
	rabbitMaxSize  = 1 << 20
)

// rabbitServer is Debian's RabbitMQ. It listens for AMQP with and without TLS, and has neither epmd nor a port for other Erlang nodes.
type rabbitServer struct {
	// owner is the test whose end stops the server.
	owner                     testing.TB
	dir, plugins              string
	port, tlsPort, unusedPort int
	certs                     certificateFiles
	nameCounter               atomic.Int64

	process *nodetest.Node
	console io.Writer

	mu   sync.Mutex
	conn *amqp.Connection
}

func startRabbit(t testing.TB) sourceServer { return newRabbit(t) }

func newRabbit(t testing.TB) *rabbitServer {
	t.Helper()
	found, _ := filepath.Glob("/usr/lib/rabbitmq/lib/rabbitmq_server-*/plugins")
	if len(found) == 0 {
		skipNotInstalled(t, "RabbitMQ", "apt-get install rabbitmq-server")
	}
	r := &rabbitServer{owner: t, dir: t.TempDir(), plugins: found[0], port: freePort(t), tlsPort: freePort(t), unusedPort: freePort(t), certs: newCertificates(t)}
	// Erlang's own format loads faster than rabbitmq.conf. The user holon is also the name in the client certificate.
	config := fmt.Sprintf(`[{rabbit, [
		{ssl_listeners, [{"127.0.0.1", %d}]},
		{ssl_options, [{cacertfile, %q}, {certfile, %q}, {keyfile, %q}, {verify, verify_peer}, {fail_if_no_peer_cert, false}]},
		{auth_mechanisms, ['PLAIN', 'EXTERNAL']}, {ssl_cert_login_from, common_name},
		{default_user, <<"holon">>}, {default_pass, <<%q>>}, {max_message_size, %d},
		{log, [{console, [{enabled, true}, {level, warning}]}, {file, [{file, false}]}]}]},
		{syslog, [{logger, []}, {syslog_error_logger, false}]}, {kernel, [{prevent_overlapping_partitions, false}]}].`,
		r.tlsPort, r.certs.ca, r.certs.serverCert, r.certs.serverKey, rabbitPassword, rabbitMaxSize)
	require.NoError(t, os.WriteFile(filepath.Join(r.dir, "erlang.config"), []byte(config), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(r.dir, "plugins"), []byte("[rabbitmq_auth_mechanism_ssl, rabbitmq_consistent_hash_exchange]."), 0o600))
	r.restart(t)
	t.Cleanup(func() {
		if r.conn != nil {
			_ = r.conn.Close()
		}
	})
	return r
}

// rabbitConsole is Erlang code that evaluates expressions from standard input. It halts the server at EOF, so the server cannot
// outlive the tests.
const rabbitConsole = `spawn(fun Loop() -> case io:parse_erl_exprs('') of {ok, E, _} -> spawn(erl_eval, exprs, [E, []]), Loop(); _ -> halt() end end)`

func (r *rabbitServer) restart(t testing.TB) {
	t.Helper()
	cmd := exec.Command("erl", "-noshell", "-sname", "rabbit@localhost", "-setcookie", "unused", "-boot", "start_sasl", "-config", "erlang.config",
		"+S", "2:2", "+SDcpu", "1:1", "+sbwt", "none", "+sbwtdcpu", "none", "+sbwtdio", "none", "-eval", rabbitConsole, "-s", "rabbit", "boot")
	cmd.Dir = r.dir
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + r.dir, "LANG=C.UTF-8", "ERL_LIBS=" + r.plugins, "ERL_CRASH_DUMP_SECONDS=0",
		// These flags are in a variable so that they also apply to the erl process that RabbitMQ runs every minute to start epmd.
		fmt.Sprint("ERL_AFLAGS=-start_epmd false -dist_listen false -erl_epmd_port ", r.unusedPort), fmt.Sprint("ERL_EPMD_PORT=", r.unusedPort),
		// These two variables default to port 5672 on all addresses, and override tcp_listeners in erlang.config.
		"RABBITMQ_NODE_IP_ADDRESS=127.0.0.1", fmt.Sprint("RABBITMQ_NODE_PORT=", r.port),
		"RABBITMQ_NODENAME=rabbit@localhost", "RABBITMQ_PLUGINS_DIR=" + r.plugins,
	}
	for name, file := range map[string]string{
		"CONF_ENV_FILE": "none", "CONFIG_FILE": "none.conf", "CONFIG_FILES": "none.d", "ADVANCED_CONFIG_FILE": "none.config",
		"MNESIA_BASE": "data", "LOG_BASE": "log", "ENABLED_PLUGINS_FILE": "plugins",
	} {
		cmd.Env = append(cmd.Env, "RABBITMQ_"+name+"="+filepath.Join(r.dir, file))
	}
	var err error
	r.console, err = cmd.StdinPipe()
	require.NoError(t, err)
	r.process = nodetest.StartProcess(r.owner, cmd)
	// RabbitMQ opens the port without TLS last, so a connection to it means that the server is ready.
	require.Eventually(t, func() bool {
		return r.withChannel(func(*amqp.Channel) error { return nil }) == nil
	}, 2*time.Minute, 50*time.Millisecond, "RabbitMQ has not started")
}

func (r *rabbitServer) kill(testing.TB) { r.process.Kill() }

// eval evaluates Erlang expressions in the server, and returns the last value or the exception.
func (r *rabbitServer) eval(t testing.TB, expressions string) (value string) {
	t.Helper()
	file := filepath.Join(r.dir, r.newName())
	_, err := fmt.Fprintf(r.console, "file:write_file(%q, io_lib:format(\"~p.\", [catch begin %s end])).\n", file, expressions)
	require.NoError(t, err)
	require.Eventually(t, func() (done bool) {
		text, _ := os.ReadFile(file)
		value, done = strings.CutSuffix(string(text), ".")
		return done
	}, time.Minute, 5*time.Millisecond)
	return value
}

// loginSettings returns the YAML fields for the address and the credentials, which outlets and inlets share.
func (r *rabbitServer) loginSettings() string {
	return fmt.Sprintf(`url: "amqp://127.0.0.1:%d", user: holon, password: %s`, r.port, rabbitPassword)
}

func (r *rabbitServer) newName() string { return fmt.Sprint("n", r.nameCounter.Add(1)) }

// withChannel runs f on a new channel of the tests' own connection.
func (r *rabbitServer) withChannel(f func(*amqp.Channel) error) (err error) {
	r.mu.Lock()
	if r.conn == nil || r.conn.IsClosed() {
		var conn *amqp.Connection
		if conn, err = amqp.Dial(fmt.Sprintf("amqp://holon:%s@127.0.0.1:%d", rabbitPassword, r.port)); err == nil {
			r.conn = conn
		}
	}
	conn := r.conn
	r.mu.Unlock()
	if err != nil {
		return err
	}
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	defer ch.Close()
	return f(ch)
}

func (r *rabbitServer) mustWithChannel(t testing.TB, f func(*amqp.Channel) error) {
	t.Helper()
	require.NoError(t, r.withChannel(f))
}

var rabbitQuorumArgs = amqp.Table{"x-queue-type": "quorum", "x-single-active-consumer": true}

// newQueue creates a durable queue, and a topic exchange of the same name that routes everything to it. It returns the name.
func (r *rabbitServer) newQueue(t testing.TB, args amqp.Table) string {
	t.Helper()
	name := r.newName()
	r.mustWithChannel(t, func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare(name, true, false, false, false, args)
		return errors.Join(err, ch.ExchangeDeclare(name, "topic", true, false, false, false, nil), ch.QueueBind(name, "#", name, false, nil))
	})
	// RabbitMQ 3.10 writes the name of a new quorum queue to disk only after a while, and a kill before that ruins the queue.
	require.Equal(t, "ok", r.eval(t, "lists:foreach(fun dets:sync/1, dets:all())"))
	return name
}

// take removes and returns all messages in a queue.
func (r *rabbitServer) take(t testing.TB, queue string) (all []amqp.Delivery) {
	t.Helper()
	r.mustWithChannel(t, func(ch *amqp.Channel) error {
		q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
		if err != nil || q.Messages == 0 {
			return err
		}
		return rabbitConsume(t.Context(), ch, queue, q.Messages, func(d amqp.Delivery) { all = append(all, d) })
	})
	return all
}

// rabbitConsume reads and acknowledges n messages, with the same prefetch and batch size as an inlet.
func rabbitConsume(ctx context.Context, ch *amqp.Channel, queue string, n int, each func(amqp.Delivery)) error {
	if err := ch.Qos(512, 0, false); err != nil {
		return err
	}
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	for i := 1; i <= n && err == nil; i++ {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case d, ok := <-deliveries:
			if !ok {
				return amqp.ErrClosed
			}
			if each(d); i%256 == 0 || i == n {
				err = d.Ack(true)
			}
		}
	}
	return err
}

// publish sends persistent messages and waits for their confirms. It keeps as many in flight as an outlet can.
func (r *rabbitServer) publish(ctx context.Context, exchange, key string, all ...amqp.Publishing) error {
	return r.withChannel(func(ch *amqp.Channel) error {
		if err := ch.Confirm(false); err != nil {
			return err
		}
		const inFlight = 512
		confirms := make([]*amqp.DeferredConfirmation, len(all))
		for i := range len(all) + inFlight {
			if i >= inFlight {
				if acked, err := confirms[i-inFlight].WaitContext(ctx); !acked {
					return errors.Join(errors.New("not confirmed"), err)
				}
			}
			if i < len(all) {
				var err error
				all[i].DeliveryMode = amqp.Persistent
				if confirms[i], err = ch.PublishWithDeferredConfirm(exchange, key, true, false, all[i]); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// send publishes events in binary mode to the exchange of a queue.
func (r *rabbitServer) send(ctx context.Context, queue string, batch []broker.Event) error {
	all := make([]amqp.Publishing, len(batch))
	for i, e := range batch {
		all[i] = amqp.Publishing{ContentType: "application/json", MessageId: e.ID(), Body: e.Data, Headers: amqp.Table{}}
		for name, value := range e.Attributes {
			all[i].Headers["cloudEvents_"+name] = value
		}
	}
	return r.publish(ctx, queue, "sent", all...)
}

// rabbitEvent decodes a message in the binary mode of CloudEvents.
func rabbitEvent(d amqp.Delivery) broker.Event {
	e := broker.Event{Attributes: map[string]string{"datacontenttype": d.ContentType}, Data: d.Body}
	for header, value := range d.Headers {
		if name, ok := strings.CutPrefix(header, "cloudEvents_"); ok {
			e.Attributes[name], _ = value.(string)
		}
	}
	return e
}

// target creates a queue for an outlet. Its refuse function removes the queue's binding, which affects all keys and counts as a fault
// of the broker. RabbitMQ refuses a single message only for its size.
func (r *rabbitServer) target(t testing.TB) outletTarget {
	queue := r.newQueue(t, rabbitQuorumArgs)
	var mu sync.Mutex
	var all []broker.Event
	return outletTarget{
		settings: fmt.Sprintf("rabbitmq: {%s, exchange: %s}", r.loginSettings(), queue),
		received: func(t testing.TB) []broker.Event {
			mu.Lock()
			defer mu.Unlock()
			for _, d := range r.take(t, queue) {
				all = append(all, rabbitEvent(d))
			}
			return slices.Clone(all)
		},
		refuse: func(t testing.TB, _ string) func() {
			r.mustWithChannel(t, func(ch *amqp.Channel) error { return ch.QueueUnbind(queue, "#", queue, nil) })
			return func() {
				r.mustWithChannel(t, func(ch *amqp.Channel) error { return ch.QueueBind(queue, "#", queue, false, nil) })
			}
		},
		sendBare: func(ctx context.Context, all []broker.Event) error { return r.send(ctx, queue, all) },
	}
}

func (r *rabbitServer) source(t testing.TB) inletSource {
	queue := r.newQueue(t, rabbitQuorumArgs)
	return inletSource{
		settings: fmt.Sprintf("rabbitmq: {%s, queue: %s}", r.loginSettings(), queue),
		send:     func(ctx context.Context, batch []broker.Event) error { return r.send(ctx, queue, batch) },
		sendRaw: func(ctx context.Context, id string, body []byte) error {
			return r.publish(ctx, queue, "raw", amqp.Publishing{MessageId: id, Body: body})
		},
		unacknowledged: func(t testing.TB) int { return r.queueDepth(t, queue) },
		receiveBare: func(ctx context.Context, n int) error {
			return r.withChannel(func(ch *amqp.Channel) error { return rabbitConsume(ctx, ch, queue, n, func(amqp.Delivery) {}) })
		},
	}
}

// queueDepth returns the number of messages in a quorum queue, including unacknowledged ones. AMQP does not report this number. The
// call of ra:process_command makes the query wait until a restarted queue has replayed its log.
func (r *rabbitServer) queueDepth(t testing.TB, queue string) int {
	t.Helper()
	n, err := strconv.Atoi(r.eval(t, fmt.Sprintf(`{ok, Q} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<%q>>)),
		{ok, _, _} = ra:process_command(amqqueue:get_pid(Q), rabbit_fifo:make_garbage_collection(), 30000),
		{ok, {_, N}, _} = ra:local_query(amqqueue:get_pid(Q), fun rabbit_fifo:query_messages_total/1), N`, queue)))
	require.NoError(t, err)
	return n
}
