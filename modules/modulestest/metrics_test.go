package modulestest_test

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/stretchr/testify/require"
)

// TestPromautoRunsTwice does what a constructor does in two tests of its module.
func TestPromautoRunsTwice(t *testing.T) {
	t.Parallel()
	opts := prometheus.CounterOpts{Name: "made_twice_total"}
	promauto.NewCounter(opts)
	later := promauto.NewCounter(opts)
	var again prometheus.AlreadyRegisteredError
	require.ErrorAs(t, prometheus.Register(prometheus.NewCounter(opts)), &again)
	require.Same(t, later, again.ExistingCollector)
	require.Panics(t, func() { promauto.NewCounterVec(opts, []string{"label"}) }, "a different metric of the same name is still a mistake")
}
