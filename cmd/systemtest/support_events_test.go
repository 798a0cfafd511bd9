package systemtest

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli"
	"holon/cmd/internal/program"
	"holon/modules"
	"holon/modules/order"
	"holon/modules/storage/schedule"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"
)

// clerk is a module that hears of orders and refuses them as long as it is told to.
type clerk struct {
	refuses atomic.Bool
	heard   atomic.Int64
}

const refusal = "the books are closed until somebody opens them, which \x1b[31mmay\x1b[0m take a while"

// The clerk's subscribers: one that may be told again, and one that may not.
var (
	books = contract.Subscriber{Name: "clerk.books", Topics: []contract.AnyTopic{order.WasCreated}, Replayable: true}
	mails = contract.Subscriber{Name: "clerk.mails", Topics: []contract.AnyTopic{order.WasCreated}}
)

// reminded is what the clerk has himself told an hour after each order.
var reminded = contract.Topic[order.Order]{Name: "clerk.reminded", Schema: 1,
	Key: func(o order.Order) string { return o.ID }, Version: func(order.Order) int64 { return 1 }}

var clerkTables = fstest.MapFS{"00001_clerk.sql": {Data: []byte("-- +goose Up\nCREATE TABLE unused (id text PRIMARY KEY);\n")}}

func (c *clerk) module() modules.Module {
	mail := func(context.Context, order.Order) error { return nil }
	return modules.Module{
		Name: "clerk", About: "books", Contract: contract.Contract{Module: "clerk", Major: 1, Topics: []contract.AnyTopic{reminded}},
		Subscribers: []contract.Subscriber{books, mails},
		Offer: fx.Options(
			modules.Schedules(func() []schedule.Schedule {
				return []schedule.Schedule{{Name: "clerk.accounts", Cron: "30 2 * * *", Zone: "Europe/Berlin", Run: func(context.Context) error {
					if c.refuses.Load() {
						return errors.New("the books are closed")
					}
					return nil
				}}}
			}),
			modules.Storage(func() (fs.FS, error) { return clerkTables, nil }),
			modules.Subscriptions(func(o *events.Outbox) []events.Subscription {
				book := func(ctx context.Context, made order.Order) error {
					if c.refuses.Load() {
						return status.New(status.Conflict, "", "%s", refusal)
					}
					c.heard.Add(1)
					return o.PublishAt(ctx, time.Now().Add(time.Hour), reminded.Fact(made))
				}
				return []events.Subscription{
					events.Subscribe(books, events.On(order.WasCreated, book)), events.Subscribe(mails, events.On(order.WasCreated, mail)),
				}
			}),
		),
	}
}

// office is a node in this process, with a clerk among its modules.
type office struct {
	person
	clerk   *clerk
	program program.Program
	// admin is the host:port of its admin port, key the token of that one, which lies in the data dir.
	admin, key, dir string
	gossip          string
	stop            func() int
}

// openOffice runs a node that parks what was refused twice.
func openOffice(t *testing.T) *office {
	t.Helper()
	o := &office{person: person{t: t}, clerk: &clerk{}, program: tested}
	o.program.Modules = append(slices.Clone(tested.Modules), o.clerk.module())
	o.open(t, "delivery: {retry: 1ms}")
	return o
}

// open runs the program with a configuration until the test ends. Unlike nodetest it runs the node in this process, so that a test can
// reach into its modules.
func (o *office) open(t *testing.T, config string, args ...string) {
	t.Helper()
	o.dir = t.TempDir()
	file := configFile(t, t.TempDir(), config)
	var output lockedBuffer
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	code := make(chan int, 1)
	go func() {
		code <- cli.Run(ctx, append([]string{"run", "--config", file, "--data-dir", o.dir, "--name", "n1",
			"--http-addr", "127.0.0.1:0", "--admin-addr", "127.0.0.1:0", "--node-addr", "127.0.0.1:0", "--gossip-addr", "127.0.0.1:0"}, args...),
			program.Environment{Program: o.program, Out: &output, Err: &output})
	}()
	o.stop = sync.OnceValue(func() int { cancel(); return <-code })
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the output of the node:\n%s", &output)
		}
		require.Zero(t, o.stop(), "%s", &output)
	})
	require.Eventually(t, func() bool {
		recorded, err := admin.LocalNodeClients(o.program, o.dir)
		var s admin.NodeStatus
		if err != nil || len(recorded) == 0 || recorded[0].Get(t.Context(), "/status", &s) != nil || !s.Started() {
			return false
		}
		o.url, o.admin, o.gossip, o.key = "http://"+s.Addresses["http"], s.Addresses["admin"], s.Addresses["gossip"], recorded[0].Token
		return true
	}, 30*time.Second, 10*time.Millisecond, "%s", &output)
}

// order places orders of a new account and returns the account's id.
func (o *office) order(n int) (id string) {
	o.t.Helper()
	id = o.register("ada@example.com")
	for range n {
		o.ask(http.StatusCreated, "POST", "/orders", oneBook)
	}
	return id
}

// backlog waits until the events that wait are as they should be.
func (o *office) backlog(right func(admin.BacklogStatus) bool) {
	o.t.Helper()
	require.Eventually(o.t, func() bool {
		var l admin.BacklogList
		require.NoError(o.t, admin.Client{Name: "n1", AdminAddr: o.admin}.Get(o.t.Context(), "/events/backlog", &l))
		return !slices.ContainsFunc(l.Items, func(b admin.BacklogStatus) bool { return !right(b) })
	}, 10*time.Second, 5*time.Millisecond)
}

// settled returns when every event is delivered or parked.
func (o *office) settled() {
	o.t.Helper()
	o.backlog(func(b admin.BacklogStatus) bool { return b.Open == 0 })
}

// parked waits until so many events of the clerk's books are parked, and nothing is open.
func (o *office) parked(n int) {
	o.t.Helper()
	o.backlog(func(b admin.BacklogStatus) bool { return b.Open == 0 && (b.Subscriber != books.Name || b.Parked == n) })
}

// verb types a command line for the office and returns what it prints.
func (o *office) verb(code int, args ...string) string {
	o.t.Helper()
	return typedIn(o.t, o.program, code, o.dir, args...)
}

// get asks the admin port and fills in out.
func (o *office) get(code int, token, path string, out any) {
	o.t.Helper()
	a := (&person{t: o.t, url: "http://" + o.admin, token: token}).ask(code, "GET", path, "")
	require.NoError(o.t, json.Unmarshal(a.raw, out), "%s", a.raw)
}
