package expense

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/transport/runtime/testkit/testenv"
)

func TestReimburse(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	var s *service
	list := []modules.Module{Module().With(fx.Populate(&s))}
	modulestest.EachCrash(t, modulestest.InProcess, list, func(t *testing.T, n *modulestest.Node) {
		require.NoError(t, s.Submit(t.Context(), Expense{ID: "hotel", Cents: 9000}))
		require.NoError(t, s.Decide(t.Context(), Decision{Expense: "hotel", IsApproved: true}))
		require.NoError(t, s.Submit(t.Context(), Expense{ID: "taxi", Cents: 2500}))
		n.Advance(t, 15*24*time.Hour) // nobody decides on the taxi
		require.Equal(t, []string{"reserve", "pay"}, s.bank.actionsOf("hotel"))
		require.Equal(t, []string{"reserve", "release"}, s.bank.actionsOf("taxi"))
	})
}

func TestRejectionBeforeTheStart(t *testing.T) {
	t.Parallel()
	var s *service
	modulestest.Start(t, modulestest.Strict, []modules.Module{Module().With(fx.Populate(&s))})
	require.NoError(t, s.Decide(t.Context(), Decision{Expense: "taxi"}))
	require.NoError(t, s.Submit(t.Context(), Expense{ID: "taxi", Cents: 2500}))
	require.ErrorContains(t, Reimburse.Wait(t.Context(), s.runs, "taxi", nil), "the expense was rejected")
	require.Equal(t, []string{"reserve", "release"}, s.bank.actionsOf("taxi"))
}

func TestLateDecisionChangesNothing(t *testing.T) {
	t.Parallel()
	var s *service
	n := modulestest.Start(t, modulestest.Strict, []modules.Module{Module().With(fx.Populate(&s))})
	require.NoError(t, s.Submit(t.Context(), Expense{ID: "taxi", Cents: 2500}))
	n.Advance(t, 15*24*time.Hour)
	require.NoError(t, s.Decide(t.Context(), Decision{Expense: "taxi", IsApproved: true}))
	n.AwaitEvents(t)
	require.Equal(t, []string{"reserve", "release"}, s.bank.actionsOf("taxi"))
}
