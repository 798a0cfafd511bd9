package modules_test

import (
	"context"
	"database/sql"
	"log/slog"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// A failover could lose the end of the run, which might then end differently.
func TestWaitReturnsNoEndThatTheStandbyLacks(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	pair, dir := postgrestest.StartPair(t), t.TempDir()
	database, err := postgres.Parse(pair.Database)
	require.NoError(t, err)
	ship := steps.Flow[string]{Name: "depot.ship", Key: func(key string) string { return key }}
	inStep, proceed := make(chan struct{}, 1), make(chan struct{})
	pack := func(ctx context.Context, _ contract.Once, _ string) error {
		inStep <- struct{}{}
		select {
		case <-proceed:
		case <-ctx.Done():
		}
		return nil
	}
	var db *sql.DB
	var runs *steps.Store
	var host *kernel.Host
	depot := modules.New(contract.Contract{Module: "depot", Major: 1}, modules.Database(nil), fx.Populate(&db, &runs),
		modules.Flow(ship, func(r *steps.Run, key string) error { return steps.Exec(r, "pack", pack, key) }))
	p := kernel.Placement{All: kernel.OpenAll(depot), Placed: []string{depot.Name}, Delivery: model.DefaultSettings()}
	p.Delivery.MinFree = 0
	server := func(string) *moduledb.Server { return &moduledb.Server{Database: database} }
	require.NoError(t, p.Wire(slog.New(slog.DiscardHandler), wiring.Populate(&host),
		wiring.ExportValues(modules.Node{Name: "n1", Boot: "boot", DataDir: dir, Dir: dir, Server: server}),
		wiring.Export(func() prometheus.Registerer { return prometheus.NewRegistry() })))
	t.Cleanup(func() { require.NoError(t, host.StopModules(context.WithoutCancel(t.Context()), depot.Name)) })
	require.NoError(t, host.StartModules(t.Context(), depot.Name))
	require.NoError(t, storage.Transact(t.Context(), db, func(ctx context.Context) error {
		_, err := ship.Start(ctx, runs, "a")
		return err
	}))
	<-inStep
	require.NoError(t, pair.Standby.Kill())
	stop := pair.CancelWaits(t)
	close(proceed)
	require.Eventually(t, func() bool {
		state, err := ship.State(t.Context(), runs, "a")
		return err == nil && state.Status == steps.Done
	}, time.Minute, 5*time.Millisecond)
	unconfirmedErr := ship.Wait(t.Context(), runs, "a", nil)

	stop()
	require.NoError(t, pair.Standby.Run())
	require.Error(t, unconfirmedErr)
	require.NoError(t, ship.Wait(t.Context(), runs, "a", nil))
}
