package modulestest_test

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/modulestest"
)

// TestDefaultRegistry changes a global, so it runs before the parallel tests.
func TestDefaultRegistry(t *testing.T) {
	original := prometheus.DefaultRegisterer
	t.Cleanup(func() { prometheus.DefaultRegisterer = original })
	opts := prometheus.CounterOpts{Name: "made_twice_total"}
	start := func(mode modulestest.Mode, constructor func()) *modulestest.Node {
		prometheus.DefaultRegisterer = original
		return modulestest.Start(t, mode, []modules.Module{{Name: "a", Offer: fx.Invoke(constructor)}, {Name: "b", Offer: fx.Options()}})
	}

	asserts := func() { _ = prometheus.DefaultRegisterer.(*prometheus.Registry).Register(prometheus.NewCounter(opts)) }
	start(modulestest.InProcess, asserts)
	start(modulestest.InProcess, asserts).Restart(t, "a")

	var latest prometheus.Counter
	counts := func() { latest = promauto.NewCounter(opts) }
	requireExported := func() {
		t.Helper()
		var again prometheus.AlreadyRegisteredError
		require.ErrorAs(t, prometheus.Register(prometheus.NewCounter(opts)), &again)
		require.Same(t, latest, again.ExistingCollector)
	}
	for _, mode := range modulestest.Modes() {
		start(mode, counts)
		requireExported()
	}
	prometheus.Unregister(latest)
	n := start(modulestest.InProcess, counts)
	require.Same(t, original, prometheus.DefaultRegisterer)
	n.Restart(t, "a")
	requireExported()
	require.Panics(t, func() { promauto.NewCounterVec(opts, []string{"label"}) }, "a different metric of the same name is still a mistake")
}
