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

// addComparison adds the figures of another system under its name, and how many times as many operations these figures have: in a second,
// and in a second of the CPU time of nodes and server. The second ratio leaves out what the client and the delay cost.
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

// summaryRows has the main figures of each benchmark that has run.
var summaryRows []string

// reportMedians runs rounds of a measurement and reports the median of each figure. Those that headline names go into the table too.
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
	for _, unit := range append(summaryUnits, "other-cores", "peer-other-cores", "files-other-cores") {
		if values := all[unit]; values != nil {
			summaryRows = append(summaryRows, fmt.Sprintf("%s\t%s\t%s\t%s\t%s\n", row, unit, formatFigure(median(values)), formatFigure(slices.Min(values)), formatFigure(slices.Max(values))))
			row = ""
		}
	}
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
