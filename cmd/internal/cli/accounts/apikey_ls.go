package accounts

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/modules/user"
	"holon/transport/contract"
)

// ApiKeyList is what `holon apikey ls -o json` promises.
type ApiKeyList struct {
	Items []user.APIKey `json:"items"`
}

func newAPIKeyList(e program.Environment) *cobra.Command {
	at := cmdutil.NodeFinder{AnyNode: true}
	var output terminal.OutputFormat
	var owner string
	c := &cobra.Command{
		Use: "ls", Short: "list the keys of one account or of all, with their scopes and expiry",
		Long: "ls lists valid keys, by account, the oldest account first, then by name. It needs the node's token,\n" +
			"because it shows email addresses.",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			l, err := listAPIKeys(c, e, &at, owner)
			if err != nil {
				return err
			}
			if output == "json" {
				return terminal.PrintJSON(c, l)
			}
			return l.writeTo(c.OutOrStdout(), e.Program.Name)
		},
	}
	c.Flags().StringVar(&owner, "owner", "", "only the keys of the account with this address")
	at.AddFlags(c)
	output.AddFlag(c)
	return c
}

// listAPIKeys returns the valid keys of an account, or of all accounts if owner is empty.
func listAPIKeys(c *cobra.Command, e program.Environment, at *cmdutil.NodeFinder, owner string) (ApiKeyList, error) {
	l := ApiKeyList{Items: []user.APIKey{}}
	for r, more := (user.ListAPIKeysRequest{Email: owner, Limit: contract.MaxPageLimit}), true; more; more = r.Cursor != "" {
		var page user.APIKeyPage
		if err := at.Post(c, e, "/user/list-api-keys", r, &page); err != nil {
			return l, err
		}
		l.Items, r.Cursor = append(l.Items, page.Items...), page.NextCursor
	}
	return l, nil
}

func (l ApiKeyList) writeTo(w io.Writer, program string) error {
	if len(l.Items) == 0 {
		_, err := fmt.Fprintf(w, "no such keys\n  → create one with: %s apikey create --owner EMAIL --name NAME --scope module:order\n", program)
		return err
	}
	t := terminal.NewTable("ID", "OWNER", "NAME", "SCOPES", "CREATED", "EXPIRES")
	for _, k := range l.Items {
		expires := "never"
		if !k.ExpiresAt.IsZero() {
			expires = terminal.Timestamp(k.ExpiresAt)
		}
		t.Row(k.ID, k.OwnerEmail, k.Name, strings.Join(k.Scopes, ", "), terminal.Timestamp(k.CreatedAt), expires)
	}
	return t.Print(w)
}
