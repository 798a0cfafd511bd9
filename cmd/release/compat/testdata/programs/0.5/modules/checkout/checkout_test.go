package checkout_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/status"
	"shop/modules/checkout"
)

var (
	order = checkout.Order{ID: "1", Email: "ada@example.com"}
	once  = contract.Once{Key: "k"}
)

// shop holds the service of the node that has started last.
type shop struct{ *checkout.Service }

func (s *shop) modules() []modules.Module {
	return []modules.Module{checkout.Module().With(fx.Populate(&s.Service))}
}

func asTenant(t *testing.T, name string) context.Context {
	ctx, err := checkout.Tenant.With(t.Context(), name)
	require.NoError(t, err)
	return ctx
}

func (s *shop) place(t *testing.T, o checkout.Order) (replayed bool) {
	replayed, err := s.Place(asTenant(t, "acme"), once, o)
	require.NoError(t, err)
	return replayed
}

func (s *shop) requireState(t *testing.T, o checkout.Order, wantRun steps.Status, wantState string) steps.State {
	t.Helper()
	run, err := checkout.Buy.State(t.Context(), s.Runs, o.ID)
	require.NoError(t, err)
	require.Equal(t, wantRun, run.Status)
	state, err := s.State(asTenant(t, "acme"), o)
	require.NoError(t, err)
	require.Contains(t, state, wantState)
	return run
}

func TestOrdersAreShippedOrUndone(t *testing.T) {
	s, unpaid := new(shop), checkout.Order{ID: "2"}
	modulestest.EachCrash(t, modulestest.Wire, s.modules(), func(t *testing.T, n *modulestest.Node) {
		s.place(t, order)
		s.place(t, unpaid)
		require.NoError(t, s.Pay(t.Context(), order))
		n.AwaitEvents(t)
		s.requireState(t, order, steps.Waiting, "reserved")
		n.Advance(t, 2*time.Hour)
		s.requireState(t, order, steps.Done, "shipped from north")
		require.Equal(t, "unpaid", s.requireState(t, unpaid, steps.Undone, "cancelled").Reason)
		n.Advance(t, 24*time.Hour)
		s.requireState(t, order, steps.Done, "asked for a review")
	})
}

func TestCancel(t *testing.T) {
	s := new(shop)
	n := modulestest.Start(t, modulestest.InProcess, s.modules())
	s.place(t, order)
	n.AwaitEvents(t)
	modulestest.Refused(t, checkout.Buy.Cancel(asTenant(t, "other"), s.Runs, order.ID), status.Conflict, "run_key_reused")
	require.NoError(t, checkout.Buy.Cancel(asTenant(t, "acme"), s.Runs, order.ID))
	n.AwaitEvents(t)
	s.requireState(t, order, steps.Undone, "cancelled")
}

func TestRepeatedOrder(t *testing.T) {
	s := new(shop)
	modulestest.Start(t, modulestest.Strict, s.modules())
	require.False(t, s.place(t, order))
	require.True(t, s.place(t, order))
	_, err := s.Place(asTenant(t, "other"), once, order)
	modulestest.Refused(t, err, status.Invalid, "idempotency_key_reused")
	_, err = s.Place(asTenant(t, "acme"), contract.Once{Key: "new"}, order)
	require.ErrorIs(t, err, checkout.ErrDuplicate)
}

func TestParkedJobIsRecorded(t *testing.T) {
	s, withoutEmail := new(shop), checkout.Order{ID: "3"}
	n := modulestest.Start(t, modulestest.InProcess, s.modules())
	s.place(t, withoutEmail)
	require.NoError(t, s.Pay(t.Context(), withoutEmail))
	n.Advance(t, 26*time.Hour)
	s.requireState(t, withoutEmail, steps.Done, "no address")
}
