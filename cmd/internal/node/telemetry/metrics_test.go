package telemetry

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/stretchr/testify/require"
)

// brokenCollector fails every scrape.
type brokenCollector struct{}

func (brokenCollector) Describe(chan<- *prometheus.Desc) {}
func (brokenCollector) Collect(to chan<- prometheus.Metric) {
	to <- prometheus.NewInvalidMetric(prometheus.NewDesc("broken", "", nil, nil), bytes.ErrTooLarge)
}

func TestNoDefaultMetricFailsTheScrape(t *testing.T) {
	t.Parallel()
	node, others := prometheus.NewRegistry(), prometheus.NewRegistry()
	promauto.With(node).NewHistogram(prometheus.HistogramOpts{Name: "took"})
	promauto.With(node).NewGauge(prometheus.GaugeOpts{Name: "size_sum"})
	promauto.With(others).NewCounter(prometheus.CounterOpts{Name: "took_count"})
	promauto.With(others).NewSummary(prometheus.SummaryOpts{Name: "size"})
	promauto.With(others).NewCounter(prometheus.CounterOpts{Name: "own_total"})
	others.MustRegister(brokenCollector{})
	var log bytes.Buffer
	all := mergeGatherers(node, others, slog.New(slog.NewTextHandler(&log, nil)))
	for range 2 {
		families, err := all.Gather()
		require.NoError(t, err)
		var names []string
		for _, f := range families {
			names = append(names, f.GetName())
		}
		require.Equal(t, []string{"own_total", "size_sum", "took"}, names)
	}
	require.Equal(t, 1, strings.Count(log.String(), `names_taken="[size took_count]"`), log.String())
}
