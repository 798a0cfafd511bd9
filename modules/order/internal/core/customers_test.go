package core_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/order"
	"holon/modules/order/internal/core"
	"holon/modules/order/internal/store"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/status"
)

// fakeUsers replaces the user module. It replies as the test specifies, and counts its calls.
type fakeUsers struct {
	user.Service
	reply func(ctx context.Context) (exists bool, err error)
	calls int
}

func (p *fakeUsers) Exists(ctx context.Context, _ user.ExistsRequest) (user.ExistsReply, error) {
	p.calls++
	exists, err := p.reply(ctx)
	return user.ExistsReply{Exists: exists}, err
}

var errUnavailable = status.New(status.Unavailable, "module_unavailable", "the user module is away")

// unavailable is a user module that cannot be reached.
func unavailable(context.Context) (bool, error) { return false, errUnavailable }

func exists(context.Context) (bool, error) { return true, nil }

func missing(context.Context) (bool, error) { return false, nil }

var errGone = status.New(status.NotFound, "user_not_found", "")

// handler is a method of the core that handles a user's event.
type handler func(*core.Core, context.Context, user.Changed) error

// deliver runs a handler in a transaction, as the inbox does.
func deliver(ctx context.Context, s *testStore, o *core.Core, handle handler, e user.Changed) error {
	return storage.Transact(ctx, s.db, func(ctx context.Context) error { return handle(o, ctx, e) })
}

func TestKnownUserOrdersWhileTheUserModuleIsDown(t *testing.T) {
	t.Parallel()
	for what, learn := range map[string]func(context.Context, *testStore, *core.Core) error{
		"by an event": func(ctx context.Context, s *testStore, o *core.Core) error {
			return deliver(ctx, s, o, (*core.Core).UserChanged, user.Changed{ID: "ada", Version: 1})
		},
		"by an order": func(ctx context.Context, _ *testStore, o *core.Core) error {
			_, err := o.Place(ctx, penRequest(""))
			return err
		},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			s, p := openStore(t), &fakeUsers{reply: exists}
			o := newCore(s, p, &factRecorder{}, newClock().now)
			require.NoError(t, learn(ada(t), s, o))
			p.reply, p.calls = unavailable, 0
			before, reads := s.transactions(t), 0
			_, err := o.Place(s.afterReads(ada(t), func() { reads++ }), penRequest("k"))
			require.NoError(t, err)
			require.Equal(t, []int{1, 0, 0}, []int{s.transactions(t) - before, reads, p.calls}, "one transaction and nothing else")
		})
	}
}

func TestUnknownUserIsLookedUpOnce(t *testing.T) {
	t.Parallel()
	var inside []bool
	p := &fakeUsers{reply: func(ctx context.Context) (bool, error) {
		inside = append(inside, callctx.InTransaction(ctx))
		return true, nil
	}}
	s, n := openStore(t), &factRecorder{}
	o := newCore(s, p, n, newClock().now)
	_, err := o.Place(ada(t), order.PlaceRequest{})
	require.Error(t, err)
	_, err = o.Place(t.Context(), penRequest(""))
	require.ErrorIs(t, err, status.New(status.Unauthenticated, "", ""))
	require.Empty(t, inside, "an order that breaks a rule is nobody else's business")

	for range 3 {
		_, err = o.Place(ada(t), penRequest(""))
		require.NoError(t, err)
	}
	require.Equal(t, []bool{false}, inside, "no transaction waits for another module")
	require.Len(t, n.take(), 3)
	require.Equal(t, store.Customer{UserID: "ada"}, customer(t, s, "ada"))
}

// A rejection is not stored, because its reason may go away.
func TestUnknownUserIsRefused(t *testing.T) {
	t.Parallel()
	s, p := openStore(t), &fakeUsers{}
	o := newCore(s, p, &factRecorder{}, newClock().now)
	p.reply = unavailable
	_, err := o.Place(ada(t), penRequest("k"))
	require.Equal(t, error(errUnavailable), err, "as the user module's client said it")
	p.reply = missing
	_, err = o.Place(ada(t), penRequest("k"))
	require.ErrorIs(t, err, errGone)
	require.Empty(t, orders(t, s, "ada"))

	p.reply = exists
	r, err := o.Place(ada(t), penRequest("k"))
	require.NoError(t, err)
	require.False(t, r.Replayed)
}

// An event that arrives between the user module's reply and the order takes effect.
func TestUserEventArrivesDuringLookup(t *testing.T) {
	t.Parallel()
	const version = 7
	for _, row := range []struct {
		what    string
		handle  handler
		refusal error
	}{
		{"changed", (*core.Core).UserChanged, nil},
		{"deleted", (*core.Core).UserDeleted, errGone},
	} {
		t.Run(row.what, func(t *testing.T) {
			t.Parallel()
			s, p := openStore(t), &fakeUsers{}
			o := newCore(s, p, &factRecorder{}, newClock().now)
			p.reply = func(ctx context.Context) (bool, error) {
				return true, deliver(ctx, s, o, row.handle, user.Changed{ID: "ada", Version: version})
			}
			_, err := o.Place(ada(t), penRequest("k"))
			require.Equal(t, store.Customer{UserID: "ada", Version: version, Deleted: row.refusal != nil}, customer(t, s, "ada"))
			if row.refusal != nil {
				require.ErrorIs(t, err, row.refusal)
				require.Empty(t, orders(t, s, "ada"))
				return
			}
			require.NoError(t, err)
		})
	}
}

// A repeated request gets its first result, whatever has happened to the user and the user module since.
func TestReplayNeedsNoUser(t *testing.T) {
	t.Parallel()
	s, p := openStore(t), &fakeUsers{reply: exists}
	o := newCore(s, p, &factRecorder{}, newClock().now)
	first, err := o.Place(ada(t), penRequest("k"))
	require.NoError(t, err)
	want := order.Result{Order: first.Order, Replayed: true}
	p.reply = unavailable

	require.NoError(t, deliver(t.Context(), s, o, (*core.Core).UserDeleted, user.Changed{ID: "ada", Version: 2}))
	r, err := o.Place(ada(t), penRequest("k"))
	require.NoError(t, err)
	require.Equal(t, want, r)
	_, err = o.Place(ada(t), penRequest("new"))
	require.ErrorIs(t, err, errGone)

	// Bob's response was stored by a release that had no table of customers.
	want.Order.UserID = "bob"
	bob := contract.WithPrincipal(t.Context(), contract.Principal{Subject: "bob"})
	_, _, err = idempotency.Do(bob, s.replies, order.Place.Name, penRequest("k").Once,
		func(context.Context) (order.Order, error) { return want.Order, nil })
	require.NoError(t, err)
	r, err = o.Place(bob, penRequest("k"))
	require.NoError(t, err)
	require.Equal(t, want, r)
	_, err = o.Place(bob, penRequest("new"))
	require.ErrorIs(t, err, errUnavailable)
}

// customer reads the record of a user.
func customer(t require.TestingT, s *testStore, id string) store.Customer {
	c, err := s.Customer(context.Background(), id)
	require.NoError(t, err)
	return c
}

// orders returns all orders of a user, newest first.
func orders(t testing.TB, s *testStore, userID string) []order.Order {
	t.Helper()
	all, err := s.OrdersBefore(t.Context(), userID, "", "", 100_000)
	require.NoError(t, err)
	return all
}
