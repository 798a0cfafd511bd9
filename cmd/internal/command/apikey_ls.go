package command

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/program"
	"holon/cmd/internal/text"
	"holon/modules/user"
	"holon/transport/contract"
)

// ApiKeyList is what `holon apikey ls -o json` promises.
type ApiKeyList struct {
	Items []user.APIKey `json:"items"`
}

func newAPIKeyList(e program.Environment) *cobra.Command {
	var at targeting
	var output text.Format
	var owner string
	c := &cobra.Command{
		Use: "ls", Short: "list the keys of one account or of all, with their scopes and expiry",
		Long: "ls lists valid keys, by account, the oldest account first, then by name. It needs the node's token,\n" +
			"because it shows email addresses.",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			n, err := at.find(c, e, true)
			if err != nil {
				return err
			}
			l := ApiKeyList{Items: []user.APIKey{}}
			for r := (user.ListAPIKeysRequest{Email: owner, Limit: contract.MaxPageLimit}); ; {
				var page user.APIKeyPage
				if err := n.ChangeWithin(c.Context(), admin.CallTimeout, "/user/list-api-keys", r, &page); err != nil {
					return err
				}
				l.Items = append(l.Items, page.Items...)
				if r.Cursor = page.NextCursor; r.Cursor == "" {
					break
				}
			}
			if output == "json" {
				return text.PrintJSON(c, l)
			}
			return l.writeTo(c.OutOrStdout(), e.Program.Name)
		},
	}
	c.Flags().StringVar(&owner, "owner", "", "only the keys of the account with this address")
	at.addTo(c)
	output.AddTo(c)
	return c
}

func (l ApiKeyList) writeTo(w io.Writer, program string) error {
	if len(l.Items) == 0 {
		_, err := fmt.Fprintf(w, "no such keys\n  → create one with: %s apikey create --owner EMAIL --name NAME --scope module:order\n", program)
		return err
	}
	t := text.NewTable("ID", "OWNER", "NAME", "SCOPES", "CREATED", "EXPIRES")
	for _, k := range l.Items {
		expires := "never"
		if !k.ExpiresAt.IsZero() {
			expires = text.Stamp(k.ExpiresAt)
		}
		t.Row(k.ID, k.OwnerEmail, k.Name, strings.Join(k.Scopes, ", "), text.Stamp(k.CreatedAt), expires)
	}
	return t.Print(w)
}
