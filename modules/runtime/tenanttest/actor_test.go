package tenanttest_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/runtime/delivery/model"
)

// The number of each invoice is the subject of the user who has caused it.
var (
	ordered   = topicOf("shop.ordered")
	reminded  = topicOf("shop.reminded")
	confirmed = topicOf("shop.confirmed")
	packed    = topicOf("depot.packed")
	stamped   = topicOf("depot.stamped")
	shipping  = steps.Flow[invoice]{Name: "shop.shipping", Key: byNumber}

	placeOrder = contract.Method[operation, outcome]{Name: "shop.order", Callers: []contract.Caller{contract.Gateway}}
	stamp      = contract.Method[operation, outcome]{Name: "depot.stamp", Callers: []contract.Caller{contract.Gateway}}
)

var actors = []contract.Actor{{Subject: "ada"}, {Subject: "bob", Key: "key 1"}, {Subject: "issuer|cy"}}

// actorLog records for each kind of work its actor, and whether it had a user's rights.
type actorLog struct {
	mu   sync.Mutex
	seen map[string]bool
}

func (l *actorLog) note(ctx context.Context, work string, i invoice) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p := contract.PrincipalOf(ctx); !p.Anonymous() && !p.Module() {
		work += " as the user"
	}
	l.seen[fmt.Sprintf("%s for %s by %v", work, i.Number, contract.ActorOf(ctx))] = true
}

func (l *actorLog) handler(work string) func(context.Context, invoice) error {
	return func(ctx context.Context, i invoice) error {
		l.note(ctx, work, i)
		return nil
	}
}

// require checks that exactly the given work was done for each actor since the last call.
func (l *actorLog) require(t *testing.T, works ...string) {
	t.Helper()
	want := make(map[string]bool)
	for _, actor := range actors {
		for _, work := range works {
			want[fmt.Sprintf("%s for %s by %v", work, actor.Subject, actor)] = true
		}
	}
	require.Eventually(t, func() bool { // nothing else waits for a watcher
		l.mu.Lock()
		defer l.mu.Unlock()
		return len(l.seen) >= len(want)
	}, time.Minute, time.Millisecond)
	l.mu.Lock()
	defer l.mu.Unlock()
	require.Equal(t, want, l.seen)
	clear(l.seen)
}

func (l *actorLog) modules() []modules.Module {
	empty := modules.Database(fstest.MapFS{"1_nothing.sql": {Data: []byte("-- +holon portable\n-- +goose Up\nSELECT 1;\n")}})
	shop := modules.New(contract.Contract{Module: "shop", Major: 1, Methods: []contract.Described{placeOrder},
		Topics: []contract.AnyTopic{ordered, reminded, confirmed}},
		empty, modules.Tenant(tenant),
		modules.Serve(func(link rpc.Link) Billing { return billingClient(rpc.Bind(link, placeOrder)) }, l.shopMethods),
		modules.Flow(shipping, l.ship, modules.Signal(confirmed, byNumber)),
		modules.Job(packed, func(ctx context.Context, i invoice, depot Ledger) error {
			l.note(ctx, "job", i)
			return errorOf(depot.Book(ctx, operation{Verb: "job's call", Invoice: i}))
		}),
		modules.Job(reminded, func(context.Context, invoice) error { return events.Permanent(errors.New("no address")) }),
		modules.OnParked(reminded, l.handler("parked timer")))
	depot := modules.New(contract.Contract{Module: "depot", Major: 1, Methods: []contract.Described{stamp},
		Topics: []contract.AnyTopic{packed, stamped}},
		empty, modules.SharedCommits(),
		modules.Serve(func(link rpc.Link) Ledger { return ledgerClient(rpc.Bind(link, stamp)) }, depotMethods),
		modules.Subscribe(contract.Subscriber{Name: "depot.packing", Replayable: true}, modules.On(ordered, l.pack)),
		modules.On(stamped, func(ctx context.Context, i invoice) error { return l.handler("event of a "+i.Payer)(ctx, i) }),
		modules.Watch(ordered, func(ctx context.Context, i invoice) { l.note(ctx, "watcher", i) }))
	return []modules.Module{shop, depot.Grant(stamp, "shop")}
}

func (l *actorLog) shopMethods(db *sql.DB, outbox *events.Outbox, runs *steps.Store, depot Ledger) []rpc.Handler {
	change := func(ctx context.Context, o operation) error {
		switch o.Verb {
		case "confirm":
			return outbox.Publish(ctx, confirmed.Fact(o.Invoice))
		case "remind":
			return outbox.PublishAt(ctx, time.Now().Add(time.Hour), reminded.Fact(o.Invoice))
		case "ship":
			return errorOf(shipping.Start(ctx, runs, o.Invoice))
		}
		l.note(ctx, "method", o.Invoice)
		return outbox.Publish(ctx, ordered.Fact(o.Invoice))
	}
	return []rpc.Handler{rpc.Handle(placeOrder, func(ctx context.Context, o operation) (outcome, error) {
		if o.Verb == "granted call" {
			return depot.Book(ctx, o)
		}
		return outcome{}, storage.Transact(ctx, db, func(ctx context.Context) error { return change(ctx, o) })
	})}
}

func depotMethods(db *sql.DB, outbox *events.Outbox) []rpc.Handler {
	return []rpc.Handler{rpc.Handle(stamp, func(ctx context.Context, o operation) (outcome, error) {
		o.Invoice.Payer = o.Verb
		return outcome{}, storage.Transact(ctx, db, func(ctx context.Context) error { return outbox.Publish(ctx, stamped.Fact(o.Invoice)) })
	})}
}

func (l *actorLog) pack(ctx context.Context, i invoice, outbox *events.Outbox) error {
	l.note(ctx, "handler", i)
	return outbox.Publish(ctx, packed.Fact(i))
}

func (l *actorLog) ship(r *steps.Run, i invoice) error {
	if _, err := steps.Await(r, confirmed, 0); err != nil {
		return err
	}
	step := func(ctx context.Context, _ contract.Once, i invoice) error { return l.handler("step")(ctx, i) }
	return steps.Exec(r, "ship", step, i, steps.Final())
}

func TestWorkKnowsItsActor(t *testing.T) {
	t.Parallel()
	t.Run("split", func(t *testing.T) {
		t.Parallel()
		runWorkOfActors(t, modulestest.Wire)
	})
	onBothEngines(t, func(t *testing.T, mode modulestest.Mode) {
		n, l := runWorkOfActors(t, mode)
		// A replay makes the events of all users due at once, so they can share a transaction.
		_, _, err := n.Events().Replay(t.Context(), model.Filter{Topic: ordered.Name, Subscriber: "depot.packing"})
		require.NoError(t, err)
		l.require(t, "handler", "job", "event of a job's call")
	})
}

func runWorkOfActors(t *testing.T, mode modulestest.Mode) (*modulestest.Node, *actorLog) {
	l := &actorLog{seen: make(map[string]bool)}
	n := modulestest.Start(t, mode, l.modules())
	shop := modulestest.Client[Billing](n, "shop", contract.Gateway)
	callAs := func(caller, owner contract.Actor, verb string) {
		ctx := contract.WithPrincipal(as(t, "a"), contract.Principal{Subject: caller.Subject, Key: caller.Key})
		_, err := shop.Operate(ctx, operation{Verb: verb, Invoice: invoice{Number: owner.Subject}})
		require.NoError(t, err)
	}
	for _, actor := range actors {
		for _, verb := range []string{"order", "remind", "ship"} {
			callAs(actor, actor, verb)
		}
	}
	n.AwaitEvents(t) // a watcher may miss the events around a restart
	n.Restart(t, "shop")
	for _, actor := range actors {
		callAs(actor, actor, "granted call")
		callAs(contract.Actor{Subject: "clerk"}, actor, "ship") // the run's key returns with another actor
		callAs(contract.Actor{Subject: "clerk"}, actor, "confirm")
	}
	n.Advance(t, time.Hour)
	l.require(t, "method as the user", "handler", "watcher", "job", "event of a job's call", "event of a granted call", "parked timer", "step")
	return n, l
}
