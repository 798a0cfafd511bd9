package registry_test

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/registry"
	"holon/modules/registry/internal/api"
	"holon/modules/registry/registryfx"
	"holon/modules/registry/runtime/registryadmin"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/transport/contract"
	"holon/transport/runtime/calls/dispatch"
)

func TestRegistryLeavesAndComesBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var h *kernel.Host
		var calls *dispatch.Dispatcher
		m, admin := registryfx.Module(), new(atomic.Pointer[registryadmin.Admin])
		p := kernel.Placement{All: kernel.OpenAll(m), Placed: []string{m.Name}, Settings: map[string]any{m.Name: kernel.Open(m).Settings()}}
		require.NoError(t, p.Wire(slog.New(slog.DiscardHandler), wiring.Populate(&h, &calls),
			wiring.ExportValues(admin, modules.Node{Name: "a", Boot: "boot"}),
			wiring.Export(func() prometheus.Registerer { return prometheus.NewRegistry() })))
		require.NoError(t, h.StartModules(t.Context(), m.Name))
		synctest.Wait()
		s := api.NewClient(calls.For(contract.Gateway))
		before, err := s.Changes(t.Context(), registry.ChangesRequest{})
		require.NoError(t, err)
		require.Equal(t, "boot", before.Boot)
		first, polled := admin.Load(), make(chan error, 1)
		require.NotNil(t, first)
		go func() {
			_, err := s.Changes(t.Context(), registry.ChangesRequest{Boot: before.Boot, Seq: before.Seq, Wait: registry.MaxWait})
			polled <- err
		}()
		synctest.Wait()
		require.Empty(t, polled)

		_, err = h.Hold(t.Context(), m.Name)
		require.NoError(t, err, "the long poll ends")
		require.NoError(t, <-polled)
		h.Remove(m.Name)
		require.Nil(t, admin.Load())

		require.NoError(t, h.Prepare(t.Context(), m.Name))
		require.NoError(t, h.StartModules(t.Context(), m.Name))
		require.NotSame(t, *first, *admin.Load())
		after, err := s.Changes(t.Context(), registry.ChangesRequest{Boot: before.Boot, Seq: 1})
		require.NoError(t, err)
		require.True(t, after.Snapshot, "a mark of the run before means nothing")
		require.NoError(t, h.Shutdown(t.Context()))
	})
}
