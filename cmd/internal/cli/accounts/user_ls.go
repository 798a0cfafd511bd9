package accounts

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/modules/user"
	"holon/transport/contract"
)

func newUserList(e program.Environment) *cobra.Command {
	at := cmdutil.NodeFinder{AnyNode: true}
	var output terminal.OutputFormat
	var role string
	c := &cobra.Command{
		Use: "ls", Short: "list the accounts with their roles, the oldest first", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			all, table := user.Page{Items: []user.User{}}, terminal.NewTable("ID", "EMAIL", "ROLES", "CREATED")
			for r, more := (user.ListRequest{Limit: contract.MaxPageLimit}), true; more; more = r.Cursor != "" {
				var page user.Page
				if err := at.Post(c, e, "/user/list", r, &page); err != nil {
					return err
				}
				for _, u := range page.Items {
					if role == "" || slices.Contains(u.Roles, role) {
						all.Items = append(all.Items, u)
						table.Row(u.ID, u.Email, cmp.Or(strings.Join(u.Roles, ", "), terminal.Dash), terminal.Timestamp(u.CreatedAt))
					}
				}
				r.Cursor = page.NextCursor
			}
			if output == "json" {
				return terminal.PrintJSON(c, all)
			}
			return table.Print(c.OutOrStdout())
		},
	}
	c.Flags().StringVar(&role, "role", "", "only the accounts with this role, such as admin")
	at.AddFlags(c)
	output.AddFlag(c)
	return c
}
