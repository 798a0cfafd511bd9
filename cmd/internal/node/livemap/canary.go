package livemap

import (
	"cmp"
	"fmt"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/terminal"
)

// pullTroubles has one trouble for each pulled version, with the reason of the first node that has pulled it.
func pullTroubles(nodes []beat, a Advice) (out []admin.ClusterProblem) {
	var first admin.PulledVersions
	by := make(map[string][]string)
	for _, n := range nodes {
		for _, p := range cmp.Or(n.now, new(admin.NodeCounters)).Pulled {
			what := admin.DescribePulledVersion(p)
			if by[what] = append(by[what], n.name); len(by[what]) == 1 {
				first = append(first, p)
			}
		}
	}
	for _, p := range first {
		what := admin.DescribePulledVersion(p)
		where := by[what][0]
		if more := len(by[what]) - 1; more > 0 {
			where += " and " + terminal.Plural(more, "other", "others")
		}
		out = append(out, admin.ClusterProblem{
			Text: fmt.Sprintf("%s is pulled on node %s (%s)", what, where, p.Why), Since: p.At, Command: admin.RetryCommand(a.Program, p),
		})
	}
	return out
}
