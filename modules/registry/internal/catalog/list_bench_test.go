package catalog_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/registry"
	"holon/modules/registry/internal/catalog"
)

// BenchmarkList reads a page with each filter. A service has ten instances, and one service in a thousand is healthy or has the tag.
// The cost per listed service must not depend on the total number of instances.
func BenchmarkList(b *testing.B) {
	for _, n := range []int{100, 10_000, 200_000} {
		c := catalog.New()
		for i := range n {
			in := &registry.Instance{ID: fmt.Sprint(i % 10), Health: registry.Health{Status: registry.Failing}}
			if i/10%1000 == 0 {
				in.Health.Status, in.Tags = registry.Passing, []string{"blue"}
			}
			c.Set(fmt.Sprintf("s%06d", i/10), in.ID, in)
		}
		for name, r := range map[string]registry.ListRequest{
			"all": {}, "healthy": {Healthy: true}, "tag": {Tag: "blue"}, "healthy and tag": {Healthy: true, Tag: "blue"},
		} {
			r.Limit = 50
			b.Run(fmt.Sprintf("instances=%d/by=%s", n, name), func(b *testing.B) {
				found := 0
				for b.Loop() {
					found += len(c.List(r).Services)
				}
				require.NotZero(b, found)
				b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(found), "ns/service")
			})
		}
	}
}
