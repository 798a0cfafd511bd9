package erasure_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
)

func TestModuleThatFailsToStartRespondsToNoRequest(t *testing.T) {
	t.Parallel()
	failStart := fx.Invoke(func(l fx.Lifecycle) { l.Append(fx.StartHook(func() error { return errors.New("no luck") })) })
	placement := kernel.Placement{All: kernel.OpenAll(newModule("bill", new(running), failStart)), Placed: []string{"bill"}}
	dir := t.TempDir()
	var host *kernel.Host
	require.NoError(t, placement.Wire(slog.New(slog.DiscardHandler), wiring.Populate(&host),
		wiring.ExportValues(modules.Node{Name: "n1", Boot: "boot", DataDir: dir, Dir: dir}),
		wiring.Export(func() prometheus.Registerer { return prometheus.NewRegistry() })))
	t.Cleanup(func() { require.NoError(t, host.StopModules(context.WithoutCancel(t.Context()), "bill")) })

	require.ErrorContains(t, host.StartModules(t.Context(), "bill"), "no luck")
	_, err := host.Eraser().Reports(t.Context())
	require.ErrorContains(t, err, "module bill cannot be reached")
}
