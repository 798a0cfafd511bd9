package data_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/modules"
	"holon/modules/broker"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/kernel"
	"holon/modules/storage/schedule"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/testkit/testenv"
)

// switchedBroker is a broker that the test takes away and brings back.
type switchedBroker struct {
	away     atomic.Bool
	messages chan broker.Message
}

var errBrokerAway = errors.New("the broker is away")

func (b *switchedBroker) Send(_ context.Context, batch []broker.Event) error {
	if b.away.Load() {
		return errBrokerAway
	}
	return nil
}

func (b *switchedBroker) Receive(ctx context.Context, sink broker.Sink) error {
	if b.away.Load() {
		return errBrokerAway
	}
	sink.Connected()
	for {
		select {
		case <-ctx.Done():
			return nil
		case m := <-b.messages:
			if err := sink.Store(ctx, []broker.Message{m}); err != nil {
				return err
			}
		}
	}
}

func (*switchedBroker) Close() error { return nil }
func (*switchedBroker) Shared() bool { return true }

type switchedTarget struct {
	Queue  string `yaml:"queue" help:"name of the queue"`
	broker *switchedBroker
}

func (s *switchedTarget) String() string                         { return "queue " + s.Queue }
func (s *switchedTarget) Open(broker.Env) (broker.Sender, error) { return s.broker, nil }

type switchedSource switchedTarget

func (s *switchedSource) String() string                           { return "queue " + s.Queue }
func (s *switchedSource) Open(broker.Env) (broker.Receiver, error) { return s.broker, nil }

type note struct {
	ID string `json:"id"`
}

// noting returns a module with the public topic NAME.noted, which the schedule NAME.note announces n times, and the inbound topic NAME.told.
func noting(name string, n int) modules.Module {
	topic := func(verb string) contract.Topic[note] {
		return contract.Topic[note]{Name: name + "." + verb, Schema: 1, Key: func(n note) string { return n.ID }, Version: func(note) int64 { return 1 }}
	}
	noted, told := topic("noted"), topic("told")
	listener := contract.Subscriber{Name: name + ".listener", Topics: []contract.AnyTopic{told}}
	return modules.New(contract.Contract{Module: name, Major: 1, Topics: []contract.AnyTopic{noted, told}},
		modules.About("notes"),
		modules.Public(noted),
		modules.Inbound(told),
		modules.Database(fstest.MapFS{"00001_notes.sql": {Data: []byte("-- +goose Up\nCREATE TABLE notes (note text NOT NULL);\n")}}),
		modules.Subscribe(listener, modules.On(told, func(context.Context, note) error { return nil })),
		modules.Schedules(func(db *moduledb.DB, outbox *events.Outbox) []schedule.Schedule {
			q := moduledb.Bind(db, func(_ context.Context, tx sqlconn.DBTX) (sqlconn.DBTX, error) { return tx, nil })
			return []schedule.Schedule{{Name: name + ".note", Cron: "@every 876000h", Run: func(ctx context.Context) error {
				return q.Write(ctx, func(ctx context.Context, _ sqlconn.DBTX) (err error) {
					for i := 0; i < n && err == nil; i++ {
						err = outbox.Publish(ctx, noted.Fact(note{uuid.New().String()}))
					}
					return err
				})
			}}}
		}))
}

// liveOutput collects what a command prints while the test reads it.
type liveOutput struct {
	mu   sync.Mutex
	text strings.Builder
}

func (t *liveOutput) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.Write(p)
}

func (t *liveOutput) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.String()
}

// operator types commands without the configuration of the nodes.
type operator struct {
	t       *testing.T
	program program.Program
	dir     string
}

func (o operator) run(ctx context.Context, line string, out io.Writer) int {
	env := []string{"HOLON_CONFIG=none", "HOLON_DATA_DIR=" + o.dir}
	return cli.Run(ctx, strings.Fields(line), program.CommandEnvironment{Program: o.program, Env: env, Out: out, Err: out})
}

// background runs a command until the test ends.
func (o operator) background(line string) *liveOutput {
	var out liveOutput
	var running sync.WaitGroup
	running.Go(func() { o.run(o.t.Context(), line, &out) })
	o.t.Cleanup(running.Wait)
	return &out
}

func (o operator) typed(code int, line string) string {
	o.t.Helper()
	var out liveOutput
	require.Equal(o.t, code, o.run(o.t.Context(), line, &out), "%s: %s", line, &out)
	return out.String()
}

// await returns the first match of a pattern in a text that changes.
func (o operator) await(text func() string, pattern string) []string {
	o.t.Helper()
	for began := time.Now(); ; <-time.After(20 * time.Millisecond) {
		now := text()
		if found := regexp.MustCompile(pattern).FindStringSubmatch(now); found != nil {
			return found
		}
		require.Less(o.t, time.Since(began), time.Minute, "%s is not in\n%s", pattern, now)
	}
}

// sees repeats a command until it prints the pattern. The command may fail only while the nodes have not yet found each other.
func (o operator) sees(line, pattern string) []string {
	o.t.Helper()
	return o.await(func() string {
		var out liveOutput
		if code := o.run(o.t.Context(), line, &out); code != exit.OK {
			require.Contains(o.t, out.String(), "the answer of a node is missing", line)
			return ""
		}
		return out.String()
	}, pattern)
}

// TestOperatorSeesBrokers splits two modules over two nodes. One outlet sends the events of both, and another those of one.
func TestOperatorSeesBrokers(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	b := &switchedBroker{messages: make(chan broker.Message, 3)}
	b.away.Store(true)
	o := operator{t: t, dir: t.TempDir(), program: program.Program{
		Name: "holon", Version: "0.1.0", Modules: kernel.OpenAll(noting("shop", 1), noting("stock", 1200)),
		Brokers: []broker.Kind{{
			Name:   "switched",
			Target: func() broker.Target { return &switchedTarget{broker: b} },
			Source: func() broker.Source { return &switchedSource{broker: b} },
		}},
	}}
	config := filepath.Join(t.TempDir(), "holon.yaml")
	require.NoError(t, os.WriteFile(config, []byte(`
log: {format: text}
outlets:
  both: {topics: ["*"], switched: {queue: all}}
  small: {topics: [stock.noted], max_backlog: 1000, switched: {queue: few}}
inlets:
  bank: {topic: shop.told, switched: {queue: payments}}
`), 0o600))
	require.Regexp(t, `(?s)shop.noted +schema 1 +to outlet.both +\(public\)\n.*shop.told .*\(inbound\)\n.*inlet +bank +switched +from queue payments into shop.told\n  brokers +switched\n`,
		o.typed(exit.OK, "describe --config "+config))

	run := "run --config " + config + " --admin-addr 127.0.0.1:0 --node-addr 127.0.0.1:0 --gossip-addr 127.0.0.1:0"
	first := o.await(o.background(run+" --name a -m shop").String, `(?s)gossip on (\S+)\).*`+
		`Outlet +both to switched queue all +\(shop.noted\)\n +Inlet +bank from switched queue payments +\(shop.told\)\n`)
	o.await(o.background(run+" --name b -m stock --join "+first[1]).String, "node ready")
	tail := o.background("events tail --subscriber outlet.both --node a")

	// The broker is away.
	o.typed(exit.OK, "schedules run shop.note --node a")
	o.typed(exit.OK, "schedules run stock.note --node b")
	o.sees("events ls", `stock +b +outlet.both +1200 `)
	o.sees("events ls", `(?s)outlet both cannot send the events of shop .*away\n.*outlet both cannot send the events of stock .*`+
		`bank +shop +failing .*!! inlet bank on node a: .*the broker is away`)
	o.sees("events ls --subscriber outlet.both --node b", `^  !! outlet both cannot send the events of stock \(for \w+, next attempt in \w+\): .*the broker is away\n`)
	o.sees("describe --node a", `(?s)is ready.*!! inlet bank has been failing.*outlet +both +switched +to queue all\n`)
	require.Contains(t, o.typed(exit.OK, "__complete events replay --subscriber outlet"), "outlet.both\noutlet.small\n")
	o.sees("events ls", `1200 events of stock wait for outlet small, .*\n +→ to discard them: holon events drop --subscriber outlet.small\n`)
	top := o.typed(exit.OK, "top --once")
	for _, pattern := range []string{
		`! outlet both cannot send: .*away`, `! 1200 events of stock wait for outlet small`, `! inlet bank cannot receive on node a`,
		`stock ⇢ outlet.both +remote .* 1200 events`, `inlet.bank ⇢ shop`,
	} {
		require.Regexp(t, pattern, top)
	}
	require.NotContains(t, top, "nowhere")

	// It is back. The commands find the nodes that have events for an outlet, and name a module that they leave out.
	b.away.Store(false)
	require.Contains(t, o.typed(exit.OK, "events retry --subscriber outlet.small"), "it tries again now")
	require.NotContains(t, o.typed(exit.OK, "events retry --subscriber outlet.both"), "not done")
	require.Contains(t, o.typed(exit.Failed, "events retry --all"), "choose one with --node")
	require.Contains(t, o.typed(exit.Failed, "events drop --subscriber outlet.bohh"), "unknown subscriber")
	require.Regexp(t, `^1201 events go to outlet.both again, as replay \S+,\S+\n$`, o.typed(exit.OK, "events replay --subscriber outlet.both --all"))
	require.Regexp(t, `^1 event goes .*\n$`, o.typed(exit.OK, "events replay --subscriber outlet.both --topic shop.noted"))
	require.Regexp(t, `^1 event goes .*\n!! not done for module stock: .* --node b\n$`, o.typed(exit.OK, "events replay --subscriber outlet.both --all --node a"))
	require.Regexp(t, `"missing": \[\s+"module stock`, o.typed(exit.Failed, "events retry --subscriber outlet.both --node a -o json"))
	ofStock := o.sees("events ls --topic stock.noted", `(\S+) +stock.noted`)[1]
	require.Contains(t, o.typed(exit.OK, "events replay --subscriber outlet.both --id "+ofStock), "1 event goes")
	o.sees("events ls --state waiting", "no such events")
	require.NotContains(t, o.sees("events ls --subscriber outlet.small", "delivered"), "dropped")

	good := broker.Message{ID: "m1", Body: []byte(`{"id":"7"}`)}
	for _, m := range []broker.Message{good, good, {ID: "m2", Body: []byte("<xml>")}} {
		b.messages <- m
	}
	o.sees("events ls", `bank +shop +receiving +\S+ +1 +1 +1 +0 +switched queue payments`)
	parked := o.sees("events ls --state parked", `(\S+) +shop.told`)[1]
	require.Regexp(t, `(?s)received by +inlet bank: id "m2".*not JSON.*<xml>`, o.typed(exit.OK, "events show "+parked))
	stored := o.sees("events ls --topic shop.told --key 7", `(\S+) +shop.told`)[1]
	require.Regexp(t, `received by +inlet bank: id "m1"\n *attribute +id = m1\n`, o.typed(exit.OK, "events show "+stored))

	var described []struct {
		admin.Brokers
		BrokerKinds []string `json:"broker_kinds"`
	}
	require.NoError(t, json.Unmarshal([]byte(o.typed(exit.OK, "describe --node a -o json")), &described))
	require.Equal(t, []string{"switched"}, described[0].BrokerKinds)
	require.Equal(t, "receiving", described[0].Inlets[0].State)
	require.Equal(t, []string{"shop.noted"}, described[0].Outlets[0].Topics)

	o.typed(exit.OK, "schedules run shop.note --node a")
	o.await(tail.String, `(?s)shop.noted.*shop.noted`)
	require.NotContains(t, tail.String(), "shop.told")
}
