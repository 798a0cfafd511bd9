package capacity_test

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/transport/capacity"
)

func TestCollectorsShareARegistry(t *testing.T) {
	t.Parallel()
	r, used := prometheus.NewRegistry(), 1
	require.NoError(t, r.Register(capacity.Collector(func() []capacity.Use {
		return []capacity.Use{{Resource: "seats", Name: "a", Used: used, Limit: 4}, {Resource: "seats", Name: "unlimited", Used: 9}}
	})))
	require.NoError(t, r.Register(capacity.Collector(func() []capacity.Use { return []capacity.Use{{Resource: "tables", Limit: 2}} })))
	ended := capacity.Of("seats", "b", func() (int, int) { return 1, 1 })
	require.NoError(t, r.Register(ended))
	require.True(t, r.Unregister(ended))
	require.NoError(t, r.Register(capacity.Of("seats", "b", func() (int, int) { return used, 8 })))
	require.NoError(t, r.Register(capacity.Of("seats", "c", func() (int, int) { return 3, 0 })))
	used = 5

	families, err := r.Gather()
	require.NoError(t, err)
	got := make(map[string]float64)
	for _, f := range families {
		for _, m := range f.GetMetric() {
			key := []string{f.GetName()}
			for _, l := range m.GetLabel() {
				key = append(key, l.GetName()+"="+l.GetValue())
			}
			got[strings.Join(key, " ")] = m.GetGauge().GetValue()
		}
	}
	require.Equal(t, map[string]float64{
		"holon_capacity_used name=a resource=seats": 5, "holon_capacity_limit name=a resource=seats": 4,
		"holon_capacity_used name=b resource=seats": 5, "holon_capacity_limit name=b resource=seats": 8,
		"holon_capacity_used name= resource=tables": 0, "holon_capacity_limit name= resource=tables": 2,
	}, got)
}
