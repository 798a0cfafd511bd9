package office_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/docs/examples/office"
	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/testkit/testenv"
)

const day = 24 * time.Hour

// world is the module with a provider that lists its effects.
type world struct {
	service   *office.Service
	checkouts *office.Checkouts

	mu      sync.Mutex
	effects []string
	isDone  map[string]bool
	// errs has the error for each request that fails.
	errs map[string]error
}

func (w *world) modules() []modules.Module {
	return []modules.Module{office.Module(w.provide).With(fx.Populate(&w.service, &w.checkouts))}
}

func newWorld() *world { return &world{isDone: make(map[string]bool), errs: make(map[string]error)} }

func (w *world) provide(_ context.Context, once contract.Once, request string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.errs[request] == nil && !w.isDone[once.Key] {
		w.isDone[once.Key] = true
		w.effects = append(w.effects, request)
	}
	return w.errs[request]
}

func (w *world) fail(request string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.errs[request] = err
}

// takeEffects returns the effects since its last call.
func (w *world) takeEffects() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	effects := w.effects
	w.effects = nil
	return effects
}

func (w *world) publish(t *testing.T, n *modulestest.Node, event contract.Fact) {
	require.NoError(t, w.service.Publish(t.Context(), event))
	n.Advance(t, 0)
}

// onBothEngines leaves PostgreSQL to the deep tests.
func onBothEngines(t *testing.T, test func(*testing.T, *modulestest.Node, *world)) {
	t.Parallel()
	for _, mode := range []modulestest.Mode{modulestest.Strict, modulestest.Strict.OnPostgres()} {
		t.Run(mode.Name, func(t *testing.T) {
			if mode != modulestest.Strict {
				testenv.Deep(t)
			}
			w := newWorld()
			test(t, modulestest.Start(t, mode, w.modules()), w)
		})
	}
}

func TestCheckout(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	w := newWorld()
	w.fail("2 pay 999", office.ErrDeclined)
	modulestest.EachCrash(t, modulestest.InProcess, w.modules(), func(t *testing.T, _ *modulestest.Node) {
		parcel, err := w.checkouts.Place(t.Context(), office.Order{ID: "1", Cents: 500})
		require.NoError(t, err)
		require.Equal(t, "parcel-1", parcel)
		_, err = w.checkouts.Place(t.Context(), office.Order{ID: "2", Cents: 999})
		require.ErrorIs(t, err, office.ErrDeclined)
		require.Equal(t, []string{"1 reserve", "1 pay 500", "1 ship", "2 reserve", "2 refund", "2 release"}, w.takeEffects())
	})
}

// In month 3 the customer brings a new card. In month 6 the mail server is down, and the card works again by itself. In month 12 it does not.
func TestSubscriptionThroughAYear(t *testing.T) {
	testenv.Slow(t)
	onBothEngines(t, func(t *testing.T, n *modulestest.Node, w *world) {
		ada := office.Customer{ID: "ada"}
		for range 3 { // these must not use up the charges of month 3
			w.publish(t, n, office.CardWasUpdated.Fact(ada))
		}
		for _, month := range []int{3, 6, 12} {
			w.fail(fmt.Sprint("ada charge ", month), office.ErrDeclined)
		}
		w.fail("ada dun 6", errors.New("connection refused"))
		began := time.Now().UTC()
		require.NoError(t, office.Start(t.Context(), w.service, office.Subscribe, ada))
		now := began
		advanceTo := func(then time.Time) {
			n.Advance(t, then.Sub(now))
			now = then
		}
		for month := 1; month <= 11; month++ {
			advanceTo(began.AddDate(0, month-1, 1))
			charge := fmt.Sprint("ada charge ", month)
			w.fail(charge, nil)
			switch month {
			case 3:
				require.Equal(t, []string{"ada dun 3"}, w.takeEffects())
				w.publish(t, n, office.CardWasUpdated.Fact(ada))
			case 6:
				require.Empty(t, w.takeEffects())
				n.Restart(t, "office")
				advanceTo(now.Add(3 * day))
			}
			require.Equal(t, []string{charge, fmt.Sprint("ada receipt ", month)}, w.takeEffects())
			advanceTo(began.AddDate(0, month, 0).Add(-time.Hour))
			require.Empty(t, w.takeEffects(), "before the next calendar month")
		}
		advanceTo(began.AddDate(1, 0, 0))
		require.Equal(t, []string{"ada dun 12", "ada dun 12", "ada dun 12", "ada suspend"}, w.takeEffects())
	})
}

func TestApproval(t *testing.T) {
	onBothEngines(t, func(t *testing.T, n *modulestest.Node, w *world) {
		w.publish(t, n, office.WasApproved.Fact(office.Answer{Expense: "taxi", By: "somebody in an earlier run"}))
		for _, id := range []string{"taxi", "hotel"} {
			require.NoError(t, office.Start(t.Context(), w.service, office.Approve, office.Expense{ID: id}))
			n.Advance(t, 0)
		}
		w.publish(t, n, office.WasApproved.Fact(office.Answer{Expense: "hotel", By: "ada"}))
		w.publish(t, n, office.WasRejected.Fact(office.Answer{Expense: "hotel", By: "max"}))
		n.Advance(t, 30*day)
		w.publish(t, n, office.WasRejected.Fact(office.Answer{Expense: "taxi", By: "max"}))
		require.Equal(t, []string{"taxi ask", "hotel ask", "hotel reimburse ada", "hotel archive", "taxi remind", "taxi refuse max", "taxi archive"},
			w.takeEffects())
	})
}

func numbers(count int) (lines []string) {
	for i := range count {
		lines = append(lines, strconv.Itoa(i))
	}
	return lines
}

func TestImportSkipsBadLines(t *testing.T) {
	testenv.Slow(t)
	onBothEngines(t, func(t *testing.T, _ *modulestest.Node, w *world) {
		file := office.File{Name: "f", Lines: slices.Insert(numbers(499), 490, "x")}
		require.NoError(t, office.Start(t.Context(), w.service, office.Import, file))
		var skipped []string
		require.NoError(t, office.Import.Wait(t.Context(), w.service.Runs, "f", &skipped))
		require.Equal(t, []string{"x"}, skipped)
		require.Equal(t, "f scan,f add "+strings.Join(numbers(499), ",f add "), strings.Join(w.takeEffects(), ","))
	})
}

func TestCampaign(t *testing.T) {
	testenv.Slow(t)
	onBothEngines(t, func(t *testing.T, n *modulestest.Node, w *world) {
		campaign := office.Campaign{ID: "c", Recipients: numbers(40)}
		if n.Database != "" {
			campaign.Recipients = numbers(500)
		}
		w.fail("c mail 7", events.Permanent(errors.New("no such address")))
		require.NoError(t, office.Start(t.Context(), w.service, office.Announce, campaign))
		var wasSent map[string]bool
		require.NoError(t, office.Announce.Wait(t.Context(), w.service.Runs, "c", &wasSent))
		for _, to := range campaign.Recipients {
			require.Equal(t, to != "7", wasSent[to], to)
		}
		require.Len(t, w.takeEffects(), len(campaign.Recipients)-1)
		state, err := office.Announce.State(t.Context(), w.service.Runs, "c")
		require.NoError(t, err)
		require.Equal(t, steps.Done, state.Steps[len(campaign.Recipients)].Status)
	})
}
