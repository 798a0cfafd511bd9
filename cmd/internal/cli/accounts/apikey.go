package accounts

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/user"
)

func NewAPIKey(e program.Environment) *cobra.Command {
	return cmdutil.Group(&cobra.Command{
		Use: "apikey", Short: "create, list and revoke API keys for programs",
		Long: "apikey manages API keys. A program that sends a key acts for the key's owner, within the key's scopes. A key carries\n" +
			"no roles, so it is never an admin, even if its owner is one. It ends when it is revoked, when it expires, or when its owner's\n" +
			"account is deleted.",
	}, newAPIKeyCreate(e), newAPIKeyList(e), newAPIKeyRevoke(e))
}

func newAPIKeyRevoke(e program.Environment) *cobra.Command {
	at := cmdutil.NodeFinder{AnyNode: true}
	var output terminal.OutputFormat
	var all bool
	c := &cobra.Command{
		Use: "revoke ID", Short: "revoke a key for good",
		Long: "revoke ends a key. `holon apikey ls` shows the ID: the 16 characters after holon_ in the key. Gateways refuse the key\n" +
			"within 5 s. Service instances that were registered with it disappear within 10 s.",
		Args: func(c *cobra.Command, args []string) error {
			if all {
				return cobra.ExactArgs(0)(c, args)
			}
			return cobra.ExactArgs(1)(c, args)
		},
		RunE: func(c *cobra.Command, args []string) (err error) {
			l := ApiKeyList{Items: make([]user.APIKey, 1)}
			if all {
				l, err = listAPIKeys(c, e, &at, "")
			} else {
				l.Items[0].ID, err = apiKeyID(c, args[0])
			}
			if err != nil {
				return err
			}
			for i := range l.Items {
				k := &l.Items[i]
				if err := at.Post(c, e, "/user/revoke-api-key", user.RevokeAPIKeyRequest{ID: k.ID}, k); err != nil {
					return err
				}
				if output != "json" {
					fmt.Fprintf(c.OutOrStdout(), "key %s (%s) of %s is revoked\n", k.ID, terminal.Printable(k.Name), k.OwnerEmail)
				}
			}
			switch {
			case output == "json" && all:
				return terminal.PrintJSON(c, l)
			case output == "json":
				return terminal.PrintJSON(c, l.Items[0])
			}
			_, err = fmt.Fprint(c.OutOrStdout(), cmdutil.TextIf(len(l.Items) == 0, "there are no keys\n"))
			return err
		},
	}
	c.Flags().BoolVar(&all, "all", false, "revoke the keys of all accounts, in place of one ID, and print each")
	at.AddFlags(c)
	output.AddFlag(c)
	return c
}

// apiKeyID takes an id, and a whole key too, which is what people have at hand: its secret goes no further than this.
// What is neither may be a part of a key, so it is not repeated.
func apiKeyID(c *cobra.Command, text string) (string, error) {
	if id, _, ok := user.ParseAPIKey(text); ok {
		return id, nil
	}
	if id := strings.TrimPrefix(text, user.APIKeyPrefix); user.IsAPIKeyID(id) {
		return id, nil
	}
	return "", exit.UsageError(c, fmt.Sprintf("this is not the ID of a key: an ID has %d lower-case letters and digits; holon apikey ls shows them", user.APIKeyIDLength))
}
