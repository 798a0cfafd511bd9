package data

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/terminal"
	"holon/modules/storage/steps"
)

// readRun leaves run unchanged if the node does not have it. It reads the list first, because a node may lack the flow too.
func readRun(c *cobra.Command, n admin.Client, prefix, query string, noTenant bool, run *admin.FlowRun) error {
	var list admin.FlowRunList
	if err := n.Get(c.Context(), prefix+"/flows?"+query, &list); err != nil || len(list.Items) == 0 {
		return err
	}
	err := cmdutil.GetWithAdminToken(n, c, prefix+"/flows/run?"+query+cmdutil.TextIf(noTenant, "&no_tenant=true"), run)
	if hasErrorCode(err, "run_not_found") { // the list may have had only the runs of tenants
		return nil
	}
	return err
}

func runLines(r admin.FlowRun) []string {
	name := fmt.Sprintf("%s %q%s", r.Flow, r.Key, cmdutil.OfTenant(r.Tenant))
	lines := []string{fmt.Sprintf("%s: %s since %s, deadline %s", name, r.Status, cmdutil.TimeOrDash(r.Since), cmdutil.TimeOrDash(r.Deadline))}
	if r.Status == steps.Parked {
		lines = append(lines, "parked because "+r.Problem)
	} else if r.Problem != "" {
		lines = append(lines, "waits because "+r.Problem)
	}
	if r.Error != "" {
		lines = append(lines, "reason to undo: "+r.Error)
	}
	table := terminal.NewTable("STEP", "STATUS", "ATTEMPTS", "BEGAN", "DUE", "LAST ERROR")
	for _, s := range r.Steps {
		table.Row(s.String(), string(s.Status), strconv.Itoa(s.Attempts), cmdutil.TimeOrDash(s.Began), cmdutil.TimeOrDash(s.Due), s.Error)
	}
	return slices.Concat(lines, []string{""}, table.Lines(), []string{""}, runValueLines(r))
}

// runValueLines uses no table, which would replace the invisible characters of a value with spaces. The command's output escapes them.
func runValueLines(r admin.FlowRun) (lines []string) {
	if r.ValuesWithheld != "" {
		return []string{"no input and results: " + r.ValuesWithheld}
	}
	for _, value := range r.Values {
		label := value.Part
		if value.Step > 0 && value.Step <= len(r.Steps) {
			label = terminal.Printable(r.Steps[value.Step-1].String()) + ", " + label
		}
		lines = append(lines, label+": "+cmp.Or(value.JSON, value.Omitted))
	}
	return lines
}
