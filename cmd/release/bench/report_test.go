package bench

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
)

// figures are the results of a measurement, by unit.
type figures map[string]float64

// addComparison adds another system's figures, prefixed with its name, and two speed ratios. "x-NAME" compares operations per second.
// "x-NAME-by-cpu" compares operations per CPU second of the nodes and PostgreSQL, which excludes the client and the network delay.
func (f figures) addComparison(name, operation string, other figures) {
	rate := operation + "s/s"
	cpu := func(f figures) float64 { return f["node-cpu-µs/"+operation] + f["server-cpu-µs/"+operation] }
	f["x-"+name+"-by-cpu"] = cpu(other) / cpu(f)
	for unit, value := range other {
		f[name+"-"+unit] = value
	}
	f["x-"+name] = f[rate] / other[rate]
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// summaryRows has the rows of the table that is printed after all benchmarks.
var summaryRows []string

// reportMedians runs several rounds of a measurement, and reports the median of each figure. The figures named in summaryUnits also go
// into the summary table.
func reportMedians(b *testing.B, defaultRounds int, round func() figures, summaryUnits ...string) {
	all := make(map[string][]float64)
	for range b.N * intFromEnv(b, "HOLON_BENCH_ROUNDS", defaultRounds) {
		for unit, value := range round() {
			all[unit] = append(all[unit], value)
		}
	}
	b.ReportMetric(0, "ns/op")
	for unit, values := range all {
		b.ReportMetric(median(values), unit)
	}
	row := strings.TrimPrefix(b.Name(), "Benchmark")
	for _, unit := range slices.Concat(summaryUnits, otherCoresUnits(all)) {
		if values := all[unit]; values != nil {
			summaryRows = append(summaryRows, fmt.Sprintf("%s\t%s\t%s\t%s\t%s\n", row, unit, formatFigure(median(values)), formatFigure(slices.Min(values)), formatFigure(slices.Max(values))))
			row = ""
		}
	}
}

// otherCoresUnits lists the unit other-cores of each measured system.
func otherCoresUnits(all map[string][]float64) []string {
	var units []string
	for unit := range all {
		if strings.HasSuffix(unit, "other-cores") {
			units = append(units, unit)
		}
	}
	slices.Sort(units)
	return units
}

func formatFigure(v float64) string {
	if v > -100 && v < 100 {
		return fmt.Sprintf("%.2f", v)
	}
	return fmt.Sprintf("%.0f", v)
}

func printSummary(out io.Writer) error {
	if len(summaryRows) == 0 {
		return nil
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprint(w, "\nROW\tFIGURE\tMEDIAN\tLOWEST\tHIGHEST\n", strings.Join(summaryRows, ""))
	return w.Flush()
}
