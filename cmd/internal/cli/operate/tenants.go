package operate

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/erasure"
)

func newTenantsCommand(e program.CommandEnvironment) *cobra.Command {
	c := cmdutil.CommandGroup(&cobra.Command{Use: "tenants", Short: "erase a tenant from all modules, or export its rows"},
		newEraseCommand(e), newExportCommand(e), newErasuresCommand(e))
	if e.Program.Tenant() == "" {
		return cmdutil.Disable(c, "needs a program with tenants, and no module of this one has modules.Tenant")
	}
	return c
}

func newExportCommand(e program.CommandEnvironment) *cobra.Command {
	var finder cmdutil.NodeFinder
	c := &cobra.Command{
		Use: "export ID", Short: "print a tenant's rows in all modules as JSON Lines",
		Long: "export prints the rows that an erasure would delete, as one JSON object on each line. All modules with a database must run.\n\n" +
			"The tenant goes on working, so the result is no snapshot. For the final rows, use holon tenants erase --export.",
		Example: "  holon tenants export acme > acme.jsonl",
		Args:    cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, args []string) error {
			n, err := finder.Find(c, e, true)
			if err != nil {
				return err
			}
			out := e.Out
			if terminal.IsTerminal(out) {
				out = &terminal.SafeWriter{To: out}
			}
			hasRows, err := copyExport(c.Context(), n, args[0], out)
			if err == nil && !hasRows {
				return exit.Errorf("check the ID", "no module has a row of the tenant %s", args[0])
			}
			return err
		},
	}
	finder.AddFlags(c)
	return c
}

// copyExport writes a tenant's export to w, and syncs w if it is a file.
func copyExport(ctx context.Context, n admin.Client, tenant string, w io.Writer) (hasRows bool, err error) {
	err = erasure.CopyPages(w, func(from erasure.Position) ([]byte, erasure.Position, error) {
		var page admin.ExportPage
		err := n.Post(ctx, admin.ExportPath, admin.ExportRequest{Tenant: tenant, From: from}, &page)
		hasRows = hasRows || len(page.Lines) > 0
		return page.Lines, page.Next, err
	})
	return hasRows, err
}

func newErasuresCommand(e program.CommandEnvironment) *cobra.Command {
	var finder cmdutil.NodeFinder
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "erasures", Short: "list the erased tenants, and what each erasure waits for",
		Long: "erasures lists all erasures, oldest first. The state is checking, closing, exporting, deleting or complete. It is unconfirmed " +
			"if the erasure was complete, and a module cannot be reached now.",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			var list admin.ErasureList
			if _, err := finder.Get(c, e, admin.ErasuresPath, &list); err != nil {
				return err
			}
			if output == "json" {
				return terminal.PrintJSON(c, list)
			}
			if len(list.Items) == 0 {
				_, err := fmt.Fprintln(c.OutOrStdout(), "no tenant was erased")
				return err
			}
			table := terminal.NewTable("TENANT", "STATE", "REQUESTED", "COMPLETED", "WAITS FOR")
			for _, r := range list.Items {
				waitsFor := cmdutil.OrDash(strings.Join(r.WaitingFor, "; "))
				table.Row(r.Tenant, r.State, cmdutil.TimeOrDash(r.RequestedAt), cmdutil.TimeOrDash(r.CompletedAt), waitsFor)
			}
			return table.Print(c.OutOrStdout())
		},
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	return c
}
