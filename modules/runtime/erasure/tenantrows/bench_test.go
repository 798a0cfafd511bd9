package tenantrows_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
)

// BenchmarkErase times the export and the deletion of one of two equally large tenants.
func BenchmarkErase(b *testing.B) {
	for name, params := range engines {
		for _, rows := range []int{10_000, 200_000} {
			b.Run(fmt.Sprintf("%s/%d", name, rows), func(b *testing.B) { benchmarkErase(b, params(b), rows) })
		}
	}
}

func benchmarkErase(b *testing.B, p moduledb.Params, rows int) {
	m := open(b, p, usualSchema, "countries")
	m.fill(rows/4, "b")
	var exportSeconds float64
	for b.Loop() {
		b.StopTimer()
		m.fill(rows/4, "a")
		b.StartTimer()
		before := b.Elapsed()
		require.Len(b, m.export("a", 1<<20), rows)
		exportSeconds += (b.Elapsed() - before).Seconds()
		require.EqualValues(b, rows, m.delete("a"))
	}
	b.ReportMetric(exportSeconds/float64(b.N), "s/export")
	b.ReportMetric((b.Elapsed().Seconds()-exportSeconds)/float64(b.N), "s/delete")
}
