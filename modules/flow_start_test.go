package modules_test

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

type deskOrder struct {
	ID     string         `json:"id"`
	Cents  int            `json:"cents"`
	Due    time.Time      `json:"due"`
	Items  map[string]int `json:"items"`
	Coupon string         `json:"coupon"`
}

// eurosOrder is an earlier form of deskOrder.
type eurosOrder struct {
	ID    string `json:"id"`
	Euros int    `json:"euros"`
}

func (deskOrder) ConvertFromEuros(old eurosOrder) deskOrder {
	return deskOrder{ID: old.ID, Cents: 100 * old.Euros}
}

var (
	chargeOrder  = steps.Flow[deskOrder]{Name: "desk.charge", Key: func(o deskOrder) string { return o.ID }}
	orderWasSent = contract.Topic[deskOrder]{Name: "desk.sent", Schema: 1, Key: func(deskOrder) string { return "one key" }}
)

// cashDesk is a module whose runs sleep for an hour. The order "long" first gets pages.
type cashDesk struct {
	node *modulestest.Node
	db   *sql.DB
	runs *steps.Store
}

func startCashDesk(t *testing.T, mode modulestest.Mode) *cashDesk {
	m := new(cashDesk)
	charge := func(r *steps.Run, o deskOrder) (err error) {
		if o.ID == "long" {
			err = takeManySteps(r)
		}
		r.Sleep(time.Hour)
		return err
	}
	start := func(ctx context.Context, o deskOrder, runs *steps.Store) error {
		_, err := chargeOrder.Start(ctx, runs, o)
		return err
	}
	module := modules.New(contract.Contract{Module: "desk", Major: 1, Topics: []contract.AnyTopic{orderWasSent}}, modules.Database(nil),
		modules.Flow(chargeOrder, charge), modules.Inbound(orderWasSent), modules.On(orderWasSent, start), fx.Populate(&m.db, &m.runs))
	m.node = modulestest.Start(t, mode, []modules.Module{module})
	return m
}

func (m *cashDesk) start(t *testing.T, o deskOrder) (started bool, err error) {
	err = storage.Transact(t.Context(), m.db, func(ctx context.Context) (err error) {
		started, err = chargeOrder.Start(ctx, m.runs, o)
		return err
	})
	return started, err
}

func (m *cashDesk) requireRepeatsOnly(t *testing.T, same, other deskOrder) {
	t.Helper()
	started, err := m.start(t, same)
	require.NoError(t, err)
	require.False(t, started)
	_, err = m.start(t, other)
	requireReason(t, "run_key_reused", err)
	require.Equal(t, status.Conflict, status.CodeOf(err))
}

var startCases = map[string]func(t *testing.T, m *cashDesk){
	"an open or finished run, with or without pages": func(t *testing.T, m *cashDesk) {
		for _, id := range []string{"o1", "long"} {
			require.True(t, must(m.start(t, deskOrder{ID: id, Cents: 100})))
			for _, wait := range []time.Duration{0, time.Hour} {
				m.node.Advance(t, wait)
				m.requireRepeatsOnly(t, deskOrder{ID: id, Cents: 100}, deskOrder{ID: id, Cents: 999})
			}
			require.NoError(t, chargeOrder.Wait(t.Context(), m.runs, id, nil))
		}
	},
	"times and maps count by value": func(t *testing.T, m *cashDesk) {
		due := time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)
		must(m.start(t, deskOrder{ID: "due", Due: due}))
		same := deskOrder{ID: "due", Due: due.In(time.FixedZone("", 3600)), Items: map[string]int{}}
		m.requireRepeatsOnly(t, same, deskOrder{ID: "due", Due: due.Add(1)})
		m.requireRepeatsOnly(t, same, deskOrder{ID: "due", Due: due, Items: map[string]int{"pen": 0}})
	},
	"an input of an earlier type is converted": func(t *testing.T, m *cashDesk) {
		for id, stored := range map[string]string{"added": `"cents":100`, "converted": `"euros":1`} {
			must(m.db.Exec(`INSERT INTO holon_flow_runs (key, flow, version, status, since, expires, problem, data)
				VALUES ($1, 'charge', 1, 'done', 1, 0, '', $2)`, id, fmt.Sprintf(`{"input":{%s,"id":%q}}`, stored, id)))
			m.requireRepeatsOnly(t, deskOrder{ID: id, Cents: 100}, deskOrder{ID: id, Cents: 100, Coupon: "free"})
		}
	},
	"one of concurrent starts wins": func(t *testing.T, m *cashDesk) {
		outcomes := make([]string, 4)
		var starting sync.WaitGroup
		for i := range outcomes {
			starting.Go(func() {
				outcomes[i] = "accepted"
				if _, err := m.start(t, deskOrder{ID: "raced", Cents: i}); err != nil {
					outcomes[i] = status.From(err).Name()
				}
			})
		}
		starting.Wait()
		require.ElementsMatch(t, []string{"accepted", "run_key_reused", "run_key_reused", "run_key_reused"}, outcomes)
	},
	"an event with another input is parked at once, and holds up no other": func(t *testing.T, m *cashDesk) {
		for i, o := range []deskOrder{{ID: "sent", Cents: 100}, {ID: "sent", Cents: 999}, {ID: "sent", Cents: 100}, {ID: "next"}} {
			m.node.Feed(t, orderWasSent, fmt.Sprint(i), o)
		}
		m.node.Advance(t, 0)
		must(chargeOrder.State(t.Context(), m.runs, "next"))
		require.Equal(t, 1, must(m.node.Events().Drop(t.Context(), model.Filter{State: model.Parked})))
	},
}

func TestStartRefusesAnotherInputForAUsedKey(t *testing.T) {
	t.Parallel()
	for _, mode := range []modulestest.Mode{modulestest.InProcess, modulestest.InProcess.OnPostgres()} {
		t.Run(mode.Name, func(t *testing.T) {
			if mode != modulestest.InProcess {
				testenv.Slow(t)
			}
			t.Parallel()
			m := startCashDesk(t, mode)
			for name, test := range startCases {
				t.Run(name, func(t *testing.T) { test(t, m) })
			}
		})
	}
}
