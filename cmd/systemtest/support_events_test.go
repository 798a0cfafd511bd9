package systemtest

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli"
	"holon/cmd/internal/program"
	"holon/modules"
	"holon/modules/order"
	"holon/modules/runtime/kernel"
	"holon/modules/storage/schedule"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"
)

// clerk is a test module that subscribes to new orders, and fails to handle them while refuses is set.
type clerk struct {
	refuses atomic.Bool
	handled atomic.Int64
}

const clerkError = "the books are closed until somebody opens them, which \x1b[31mmay\x1b[0m take a while"

// The clerk's subscribers. Only clerkBooks allows replays.
var (
	clerkBooks = contract.Subscriber{Name: "clerk.books", Topics: []contract.AnyTopic{order.WasCreated}, Replayable: true}
	clerkMails = contract.Subscriber{Name: "clerk.mails", Topics: []contract.AnyTopic{order.WasCreated}}
)

// clerkReminded is the topic that the clerk publishes an hour after each order.
var clerkReminded = contract.Topic[order.Order]{Name: "clerk.reminded", Schema: 1,
	Key: func(o order.Order) string { return o.ID }, Version: func(order.Order) int64 { return 1 }}

var clerkTables = fstest.MapFS{"00001_clerk.sql": {Data: []byte("-- +goose Up\nCREATE TABLE unused (id text PRIMARY KEY);\n")}}

func (c *clerk) module() modules.Module {
	mail := func(context.Context, order.Order) error { return nil }
	book := func(ctx context.Context, made order.Order, o *events.Outbox) error {
		if c.refuses.Load() {
			return status.New(status.Conflict, "", "%s", clerkError)
		}
		c.handled.Add(1)
		return o.PublishAt(ctx, time.Now().Add(time.Hour), clerkReminded.Fact(made))
	}
	return modules.New(contract.Contract{Module: "clerk", Major: 1, Topics: []contract.AnyTopic{clerkReminded}},
		modules.About("books"),
		modules.Schedules(func() []schedule.Schedule {
			return []schedule.Schedule{{Name: "clerk.accounts", Cron: "30 2 * * *", Zone: "Europe/Berlin", Run: func(context.Context) error {
				if c.refuses.Load() {
					return errors.New("the books are closed")
				}
				return nil
			}}}
		}),
		modules.Database(clerkTables),
		modules.Subscribe(clerkBooks, modules.On(order.WasCreated, book)),
		modules.Subscribe(clerkMails, modules.On(order.WasCreated, mail)))
}

// inProcessNode is a node that runs in the test's process, with a client of its public API.
type inProcessNode struct {
	apiClient
	clerk   *clerk
	program program.Program
	// admin is the address of the admin port, and adminToken its token.
	admin, adminToken, dir string
	gossip                 string
	stop                   func() int
	output                 *lockedBuffer
}

// startClerkNode starts a node with the clerk module. The node parks a delivery after two failures.
func startClerkNode(t *testing.T) *inProcessNode {
	t.Helper()
	o := &inProcessNode{apiClient: apiClient{t: t}, clerk: &clerk{}, program: testedProgram}
	o.program.Modules = append(slices.Clone(testedProgram.Modules), kernel.Open(o.clerk.module()))
	o.start(t, "delivery: {retry: 1ms}")
	return o
}

// start runs the program with a configuration until the test ends. Unlike nodetest it runs the node in this process, so that a test
// can control its modules.
func (o *inProcessNode) start(t *testing.T, config string, args ...string) {
	t.Helper()
	o.dir = t.TempDir()
	file := writeConfig(t, t.TempDir(), config)
	var output lockedBuffer
	o.output = &output
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	code := make(chan int, 1)
	go func() {
		code <- cli.Run(ctx, append([]string{"run", "--config", file, "--data-dir", o.dir, "--name", "n1",
			"--http-addr", "127.0.0.1:0", "--admin-addr", "127.0.0.1:0", "--node-addr", "127.0.0.1:0", "--gossip-addr", "127.0.0.1:0"}, args...),
			program.CommandEnvironment{Program: o.program, Out: &output, Err: &output})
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
		o.url, o.admin, o.gossip, o.adminToken = "http://"+s.Addresses["http"], s.Addresses["admin"], s.Addresses["gossip"], recorded[0].Token
		return true
	}, time.Minute, 10*time.Millisecond, "%s", &output)
}

// placeOrders places orders of a new account and returns the account's id.
func (o *inProcessNode) placeOrders(n int) (id string) {
	o.t.Helper()
	id = o.register("ada@example.com")
	for range n {
		o.expect(http.StatusCreated, "POST", "/orders", oneBookOrder)
	}
	return id
}

// awaitBacklog waits until right returns true for the backlog of every subscriber.
func (o *inProcessNode) awaitBacklog(right func(admin.BacklogStatus) bool) {
	o.t.Helper()
	require.Eventually(o.t, func() bool {
		var l admin.BacklogList
		require.NoError(o.t, admin.Client{Name: "n1", AdminAddr: o.admin}.Get(o.t.Context(), "/events/backlog", &l))
		return !slices.ContainsFunc(l.Items, func(b admin.BacklogStatus) bool { return !right(b) })
	}, time.Minute, 5*time.Millisecond)
}

// awaitDelivered returns when every event is delivered or parked.
func (o *inProcessNode) awaitDelivered() {
	o.t.Helper()
	o.awaitBacklog(func(b admin.BacklogStatus) bool { return b.Open == 0 })
}

// awaitParked waits until n events of clerkBooks are parked, and no event is open.
func (o *inProcessNode) awaitParked(n int) {
	o.t.Helper()
	o.awaitBacklog(func(b admin.BacklogStatus) bool {
		return b.Open == 0 && (b.Subscriber != clerkBooks.Name || b.Parked == n)
	})
}

// runCommand runs a command on the node's data dir, requires an exit code, and returns the output.
func (o *inProcessNode) runCommand(code int, args ...string) string {
	o.t.Helper()
	return runProgramCLI(o.t, o.program, code, o.dir, args...)
}

// adminGet sends a GET to the admin port, requires a status, and decodes the body into out.
func (o *inProcessNode) adminGet(code int, token, path string, out any) {
	o.t.Helper()
	a := (&apiClient{t: o.t, url: "http://" + o.admin, token: token}).expect(code, "GET", path, "")
	require.NoError(o.t, json.Unmarshal(a.body, out), "%s", a.body)
}
