package core_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/order"
	"holon/modules/order/internal/core"
	"holon/modules/order/internal/store"
	"holon/modules/user"
	"holon/transport/contract"
)

var adaDeleted = user.Changed{ID: "ada", Version: 9}

// placeMany places orders of ada and returns them, oldest first.
func placeMany(t *testing.T, o *core.Core, n int) []order.Order {
	t.Helper()
	placed := make([]order.Order, n)
	for i := range placed {
		r, err := o.Place(ada(t), penRequest(""))
		require.NoError(t, err)
		placed[i] = r.Order
	}
	return placed
}

// cancellationFacts returns the events that cancelling these orders must publish, newest order first.
func cancellationFacts(of []order.Order, c *clock) []contract.Fact {
	facts := []contract.Fact{}
	for i := len(of) - 1; i >= 0; i-- {
		o := of[i]
		o.Status, o.Version, o.UpdatedAt = order.Cancelled, o.Version+1, core.Timestamp(c.now())
		facts = append(facts, fact("order.cancelled", o))
	}
	return facts
}

func TestDeletedUsersCreatedOrdersAreCancelled(t *testing.T) {
	t.Parallel()
	s, n, c := openStore(t), &factRecorder{}, newClock()
	o := newCore(s, allUsersExist{}, n, c.now)
	const created = 2*core.CancelBatchSize + core.CancelBatchSize/2
	ended := placeMany(t, o, 4)
	for i, placed := range ended {
		end := []func(context.Context, order.ChangeRequest) (order.Result, error){o.Confirm, o.Cancel}[i%2]
		r, err := end(asAdmin(t), order.ChangeRequest{ID: placed.ID})
		require.NoError(t, err)
		ended[i] = r.Order
	}
	of := placeMany(t, o, created)
	others, err := o.Place(asAdmin(t), penRequest(""))
	require.NoError(t, err)
	n.take()
	n.perTransaction = nil
	c.pass(1)

	require.NoError(t, o.CancelOrders(t.Context(), adaDeleted))
	require.Equal(t, cancellationFacts(of, c), n.take())
	require.Equal(t, []int{core.CancelBatchSize, core.CancelBatchSize, core.CancelBatchSize / 2}, n.perTransaction,
		"a transaction that cancels them all would hold up those who order")
	for i, kept := range orders(t, s, "ada") {
		if i < created {
			require.Equal(t, order.Cancelled, kept.Status)
			require.EqualValues(t, 2, kept.Version)
			continue
		}
		require.Equal(t, ended[3-(i-created)], kept, "what has ended stays as it was")
	}
	require.Equal(t, []order.Order{others.Order}, orders(t, s, "root"))
	require.Equal(t, store.Customer{UserID: "ada", Version: adaDeleted.Version, Deleted: true}, customer(t, s, "ada"))

	require.NoError(t, deliver(t.Context(), s, o, (*core.Core).UserDeleted, adaDeleted))
	require.NoError(t, o.CancelOrders(t.Context(), adaDeleted))
	require.Empty(t, n.take(), "it may be repeated, also when all is done")
	_, err = o.Place(ada(t), penRequest(""))
	require.ErrorIs(t, err, errGone)
}

func TestCancelOrdersResumes(t *testing.T) {
	t.Parallel()
	const created, good = 2*core.CancelBatchSize + 1, core.CancelBatchSize + 50
	fault := errors.New("disk on fire")
	for what, stop := range map[string]struct {
		// at is called with the number of each published event, and may make publishing fail.
		at   func(cancel context.CancelFunc, nth int) error
		want error
	}{
		"after a fault": {func(_ context.CancelFunc, nth int) error {
			if nth > good {
				return fault
			}
			return nil
		}, fault},
		"after the end of its context": {func(cancel context.CancelFunc, nth int) error {
			if nth == 1 {
				cancel()
			}
			return nil
		}, context.Canceled},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			s, n, c := openStore(t), &factRecorder{}, newClock()
			o := newCore(s, allUsersExist{}, n, c.now)
			of := placeMany(t, o, created)
			n.take()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			nth := 0
			n.fault = func(contract.Fact) error { nth++; return stop.at(cancel, nth) }

			require.ErrorIs(t, o.CancelOrders(ctx, adaDeleted), stop.want)
			first := n.take()
			require.Equal(t, cancellationFacts(of, c)[:core.CancelBatchSize], first, "what was committed before")
			_, err := o.Place(ada(t), penRequest(""))
			require.ErrorIs(t, err, errGone, "the user is gone nevertheless")

			n.fault = nil
			require.NoError(t, o.CancelOrders(t.Context(), adaDeleted))
			require.Equal(t, cancellationFacts(of, c), append(first, n.take()...), "each once")
		})
	}
}

// An admin may confirm an order between the search and the transaction.
func TestConfirmedMeanwhileStays(t *testing.T) {
	t.Parallel()
	s, n := openStore(t), &factRecorder{}
	o := newCore(s, allUsersExist{}, n, newClock().now)
	of := placeMany(t, o, 2)
	ctx := s.afterReads(t.Context(), sync.OnceFunc(func() {
		_, err := o.Confirm(asAdmin(t), order.ChangeRequest{ID: of[0].ID})
		require.NoError(t, err)
	}))
	require.NoError(t, o.CancelOrders(ctx, adaDeleted))
	left := orders(t, s, "ada")
	require.Equal(t, []order.Status{order.Cancelled, order.Confirmed}, []order.Status{left[0].Status, left[1].Status})
	facts := n.take()
	require.Len(t, facts, 4)
	require.Equal(t, fact("order.confirmed", left[1]), facts[2])
	require.Equal(t, fact("order.cancelled", left[0]), facts[3])
}

// If an order and a deletion run concurrently, either the order is rejected or the deletion cancels it.
func TestNoOrderSlipsPastADeletion(t *testing.T) {
	t.Parallel()
	const rounds, callers, each = 20, 8, 10
	s, n := openStore(t), &factRecorder{}
	o := newCore(s, allUsersExist{}, n, newClock().now)
	for round := range rounds {
		id := fmt.Sprint("user-", round)
		ctx := contract.WithPrincipal(t.Context(), contract.Principal{Subject: id})
		var both sync.WaitGroup
		some := make(chan struct{}, callers*each)
		for range callers {
			both.Go(func() {
				for range each {
					_, err := o.Place(ctx, penRequest(""))
					some <- struct{}{}
					if err != nil && !errors.Is(err, errGone) {
						t.Errorf("refused with %v", err)
					}
				}
			})
		}
		both.Go(func() {
			for range 1 + round {
				<-some
			}
			if err := o.CancelOrders(t.Context(), user.Changed{ID: id, Version: 2}); err != nil {
				t.Errorf("deletion: %v", err)
			}
		})
		both.Wait()
		told := map[string]int{}
		for _, f := range n.take() {
			told[f.Topic]++
		}
		left := orders(t, s, id)
		for _, kept := range left {
			require.Equal(t, order.Cancelled, kept.Status)
		}
		require.Equal(t, map[string]int{"order.created": len(left), "order.cancelled": len(left)}, told)
	}
}
