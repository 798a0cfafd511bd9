package modules_test

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/broker"
	"holon/modules/modulestest"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/kernel"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

func TestEachMessageHasOneEffect(t *testing.T) {
	onBothEngines(t, func(t *testing.T, s nodeSetup) {
		s.change = func(p *kernel.Placement) { p.Strict = true } // writes run twice
		n := startInletNode(t, s)
		const trace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
		traced, mistraced := cloudEvent("/bank", "1", "any", `{"account": "ada", "n": 2, "unknown": true}`), cloudEvent("/other", "1", "any", `{"account":"ada","n":3}`)
		traced.Attributes["traceparent"], mistraced.Attributes["traceparent"] = trace, "00-\x00"
		keyed := cloudEvent("/bank", "2", "refund", `{"n":4}`)
		keyed.Key = "eve"
		batch := []broker.Message{
			plainMessage("1", "ada", 1), traced, traced, mistraced, keyed, cloudEvent("/bank", "3", "refund", `{"n":5}`), cloudEvent("/bank", "4", "ping", ""),
		}
		n.store(t, batch...)
		require.Equal(t, [4]int64{5, 1, 0, 1}, n.counts())
		n.awaitDeliveries(t)
		require.Eventually(t, func() bool { return len(n.watched.all()) == 3 }, waitTimeout, pollInterval)

		n.stop(t)
		require.Equal(t, "the module is not running", n.awaitState(t, "paused").Reason)
		require.NoError(t, n.host.StartModules(t.Context(), "pay"))
		n.store(t, batch...)
		n.awaitDeliveries(t)
		require.Equal(t, map[string]float64{"bank ignored": 2, "bank parked": 0, "bank repeated": 7, "bank stored": 5}, n.metric(t, "holon_inlet_messages_total"))
		require.ElementsMatch(t, []payment{{"ada", 1}, {"ada", 2}, {"ada", 3}, {"", 4}, {"", 5}}, n.booked.all())
		require.Equal(t, []payment{{"ada", 1}, {"ada", 2}, {"ada", 3}}, n.watched.all())

		var got []string
		entries := n.entries(t, "")
		for _, e := range entries {
			got = append(got, fmt.Sprint(e.Event.Topic, " ", e.Event.Key, " ", e.Event.Version, " ", e.Event.Cause, " ", e.Event.Trace))
		}
		require.Equal(t, []string{
			`pay.settled ada 1 inlet bank: id "1" `,
			`pay.settled ada 2 inlet bank: id "1" from "/bank" ` + trace,
			`pay.settled ada 3 inlet bank: id "1" from "/other" `,
			`pay.refunded eve 0 inlet bank: id "2" from "/bank" `,
			`pay.refunded 3 0 inlet bank: id "3" from "/bank" `,
		}, got)
		require.Equal(t, string(traced.Body), n.payload(t, entries[1]))
	})
}

func TestBadMessagesAreParked(t *testing.T) {
	onBothEngines(t, func(t *testing.T, s nodeSetup) {
		s.change = func(p *kernel.Placement) {
			p.Inlets[0].Topic, p.Inlets[0].Types = "", map[string]string{"paid": paid.Name, "audit": audited.Name}
		}
		n := startInletNode(t, s)
		const good = `{"account":"ada","n":1}`
		paid := func(id, data string) broker.Message { return cloudEvent("/bank", id, "paid", data) }
		untyped := func(id, data string) broker.Message { return broker.Message{ID: id, Body: []byte(data)} }
		bad := []struct {
			message         broker.Message
			reason, payload string
		}{
			{paid("1", `{"account":`), "the data is not JSON", `{"account":`},
			{paid("2", "\xff\x00\x1b"), "it is not UTF-8", `"\xff\x00\x1b"`},
			{untyped("3", ""), "no data", ""},
			{untyped("4", " null"), "no data", " null"},
			{cloudEvent("/bank", "5", "new\x00\n", good), `unknown type "new\x00\n": add it to inlets.bank.types`, good},
			{untyped("6", good), "the message has no type", good},
			{paid("7", good+strings.Repeat(" ", 256<<10)), "inlets.bank.max_bytes is 256KiB", good + strings.Repeat(" ", 256<<10)},
			{cloudEvent("", "8", "paid", good), "the CloudEvent has no source", good},
			{paid("9", `{"account":7}`), "does not fit topic pay.settled: json: cannot unmarshal number", `{"account":7}`},
			{paid("10", `{"n":10}`), "missing or empty", `{"n":10}`},
			{paid("11", `{"account":"boom","n":11}`), "panic: no such account", `{"account":"boom","n":11}`},
			{broker.Message{Attributes: map[string]string{"type": "paid"}, Body: []byte(good)}, "the message has no id", good},
		}
		var batch []broker.Message
		for _, b := range bad {
			batch = append(batch, b.message)
		}
		n.store(t, append(batch, paid("last", `{"account":"ada","n":2}`))...)
		parked := n.entries(t, model.Parked) // in the same transaction, so without waiting
		require.Len(t, parked, len(bad))
		for i, b := range bad {
			require.Contains(t, parked[i].Reason, b.reason)
			_, body, _ := strings.Cut(n.payload(t, parked[i]), "\n")
			require.Equal(t, b.payload, body, b.reason)
		}
		n.store(t, batch[:len(batch)-1]...) // all that have an id
		require.Equal(t, [4]int64{1, 11, 12, 0}, n.counts())
		require.Equal(t, 1, n.countInLog("a bad message is parked"))
		n.awaitDeliveries(t)
		require.Eventually(t, func() bool { return len(n.watched.all()) > 0 }, waitTimeout, pollInterval)
		require.Equal(t, []payment{{"ada", 2}}, n.booked.all())
		require.Equal(t, []payment{{"ada", 2}}, n.watched.all())

		// Without a change of the program, a retry helps only the message that lacks an id. A later message of its key has overtaken that.
		retried, err := n.host.Events().Retry(t.Context(), model.Filter{State: model.Parked})
		require.ErrorContains(t, err, ledgerSubscriber.Name+") is overtaken by event")
		require.Equal(t, len(bad)-1, retried)
		n.awaitDeliveries(t)
		require.Equal(t, []payment{{"ada", 2}}, n.booked.all())
		_, err = n.host.Events().Retry(t.Context(), model.Filter{State: model.Parked}, ledgerSubscriber.Name)
		require.NoError(t, err)
		n.awaitDeliveries(t)
		require.ElementsMatch(t, []payment{{"ada", 2}, {"ada", 1}}, n.booked.all())
		again := n.entries(t, model.Parked)
		require.Len(t, again, len(bad)-1)
		for i, e := range again {
			require.Equal(t, parked[i].Reason, e.Reason)
		}

		// A corrected message may have the id of the bad one.
		n.store(t, paid("5", `{"account":"eve","n":5}`), paid("10", `{"account":"eve","n":10}`))
		require.Equal(t, [4]int64{3, 11, 12, 0}, n.counts())
	})
}

func TestHostileTextsAndLargeBatches(t *testing.T) {
	testenv.Deep(t)
	onBothEngines(t, func(t *testing.T, s nodeSetup) {
		n := startInletNode(t, s)
		var huge, longest string // random, so that PostgreSQL cannot compress them
		for len(huge) < 100_000 {
			huge += rand.Text()
		}
		longest = huge[:512]
		var batch []broker.Message
		for i, text := range []string{"a\x00", "a\x01", "a\xff", "a\xfe", "a?", huge, huge + "x", longest, "\x1b[2J\n", `\u0000'",`} {
			m := cloudEvent(text, text, "refund", fmt.Sprintf(`{"n":%d,"account":"\u0000\ud800"}`, i))
			m.Key = text
			account, err := json.Marshal(text)
			require.NoError(t, err)
			batch = append(batch, m, broker.Message{ID: text, Body: fmt.Appendf(nil, `{"account":%s}`, account)})
		}
		n.store(t, batch...)
		n.store(t, batch...)
		require.Equal(t, [4]int64{20, 20, 0, 0}, n.counts())
		n.awaitDeliveries(t)
		require.Len(t, n.booked.all(), 20)
		for _, e := range n.entries(t, "") {
			require.True(t, utf8.ValidString(e.Event.Key+e.Event.Cause))
			require.NotContains(t, e.Event.Key+e.Event.Cause, "\x1b")
		}

		batch = numberedMessages(600, 50)
		n.store(t, batch...)
		n.awaitDeliveries(t)
		requireInOrder(t, n.booked.all()[20:], len(batch))
	})
}

// numberedMessages returns messages whose IDs do not sort in the order of the messages.
func numberedMessages(n, accounts int) (batch []broker.Message) {
	for i := 1; i <= n; i++ {
		batch = append(batch, plainMessage(fmt.Sprint(i*7919%1_000_003), fmt.Sprint("account", i%accounts), i))
	}
	return batch
}

func requireInOrder(t *testing.T, booked []payment, n int) {
	t.Helper()
	require.Len(t, booked, n)
	last := make(map[string]int64)
	for _, p := range booked {
		require.Greater(t, p.N, last[p.Account], p.Account)
		last[p.Account] = p.N
	}
}

// catchUp stores 300 messages in the background while the subscriber postpones its events. The module's backlog is limited to 100.
func catchUp(t *testing.T, s nodeSetup) (n *node, stored <-chan error) {
	s.change = func(p *kernel.Placement) { p.Delivery.MaxBacklog = 100 }
	n = startInletNode(t, s)
	n.away.Store(true)
	require.Eventually(t, func() bool { return len(n.host.Events().LastBacklog()) > 0 }, waitTimeout, pollInterval) // the first count replaces the estimate
	var batch []broker.Message
	for i := 1; i <= 300; i++ {
		batch = append(batch, plainMessage(fmt.Sprint(i), fmt.Sprint("account", i%10), i))
	}
	sink, result := n.sink(t), make(chan error, 1)
	go func() { result <- sink.Store(t.Context(), batch) }()
	return n, result
}

func TestAnInletLeavesHalfOfTheBacklogToItsModule(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, stored := catchUp(t, nodeSetup{})
		<-time.After(25 * time.Second)
		require.EqualValues(t, 50, n.state().Stored)
		require.Equal(t, "receiving", n.state().State, "a short wait is no failure")
		require.Contains(t, n.awaitState(t, "failing").Reason, "delivery.max_backlog")
		require.Equal(t, map[string]float64{"bank": 1}, n.metric(t, "holon_inlet_failing"))
		require.Empty(t, stored)

		n.away.Store(false)
		n.host.Events().Wake("pay")
		require.NoError(t, <-stored)
		require.Empty(t, n.awaitState(t, "receiving").Reason)
		n.awaitDeliveries(t)
		requireInOrder(t, n.booked.all(), 300)
		require.Equal(t, [2]int{1, 1}, [2]int{n.countInLog("cannot store messages"), n.countInLog("stores messages again")})
	})
}

// On PostgreSQL, the backlog is counted only every few seconds.
func TestAnInletStopsBetweenTwoCountsOfTheBacklog(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	n, _ := catchUp(t, nodeSetup{shared: true, database: postgrestest.Database(t)})
	require.Eventually(t, func() bool { return n.state().Stored >= 50 }, waitTimeout, pollInterval)
	require.Never(t, func() bool { return n.state().Stored > 50 }, 200*time.Millisecond, pollInterval)
}

func TestStopEndsAStoreThatWaits(t *testing.T) {
	t.Parallel()
	n := startInletNode(t, nodeSetup{change: func(p *kernel.Placement) { p.Delivery.MinFree = 1 << 61 }})
	sink, stored := n.sink(t), make(chan error, 1)
	go func() {
		stored <- sink.Store(context.WithoutCancel(t.Context()), []broker.Message{plainMessage("1", "ada", 1)})
	}()
	require.Contains(t, n.awaitState(t, "failing").Reason, "data.min_free")
	n.stop(t)
	require.ErrorIs(t, <-stored, context.Canceled)
	require.Zero(t, n.counts())
}

func TestReceiverFollowsItsModule(t *testing.T) {
	t.Parallel()
	n, err := wire(t, nodeSetup{})
	require.NoError(t, err)
	require.Zero(t, n.source.opened.Load(), "commands wire a node without its secrets")
	n.source.broken.Store(&errBroken)
	require.EqualError(t, n.host.StartModules(t.Context(), "pay"), "start module pay: inlet bank: test: password_file: no such file")

	n.source.broken.Store(nil)
	require.NoError(t, n.host.StartModules(t.Context(), "pay"))
	defer n.stop(t)
	s := n.awaitState(t, "receiving")
	require.Equal(t, kernel.InletState{Name: "bank", Module: "pay", Kind: "test", From: "queue payments", State: "receiving", Since: s.Since}, s)

	n.host.PauseRelays()
	require.Contains(t, n.awaitState(t, "paused").Reason, "draining")
	require.Nil(t, n.source.sink.Load())
	n.stop(t)
	require.NoError(t, n.host.StartModules(t.Context(), "pay"))
	require.Eventually(t, func() bool { return strings.Contains(n.state().Reason, "draining") }, waitTimeout, pollInterval)
	n.host.ResumeRelays()
	n.awaitState(t, "receiving")
	require.EqualValues(t, 3, n.source.opened.Load())
}

func TestWiringRefusesBadInlets(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*kernel.Placement){
		`inlet "bank": no module "shop"`:              func(p *kernel.Placement) { p.Inlets[0].Module = "shop" },
		`two inlets are named "bank"`:                 func(p *kernel.Placement) { p.Inlets = append(p.Inlets, p.Inlets[0]) },
		`needs either a Source or a Hook`:             func(p *kernel.Placement) { p.Inlets[0].Source = nil },
		`which has no topics in Inbound`:              func(p *kernel.Placement) { p.All[0].Inbound = nil },
		`"pay.refunded": add that topic to Inbound o`: func(p *kernel.Placement) { p.All[0].Inbound = p.All[0].Inbound[:2] },
	} {
		_, err := wire(t, nodeSetup{change: change})
		require.ErrorContains(t, err, want)
	}
}

func TestFeed(t *testing.T) {
	t.Parallel()
	l := new(ledger)
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{l.module()})
	n.Feed(t, paid, "1", payment{"ada", 1})
	n.AwaitEvents(t)
	n.Restart(t, "pay")
	n.Feed(t, paid, "1", payment{"ada", 1})
	n.Feed(t, paid, "2", []byte("{"))
	n.Feed(t, paid, "3", payment{"ada", 3})
	n.AwaitEvents(t)
	require.Equal(t, []payment{{"ada", 1}, {"ada", 3}}, l.booked.all())
}
