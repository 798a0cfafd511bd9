package accounts

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/configs/runtime/settingtext"
	"holon/modules/user"
	"holon/transport/contract"
)

func newAPIKeyCommand(e program.CommandEnvironment) *cobra.Command {
	return cmdutil.CommandGroup(&cobra.Command{
		Use: "apikey", Short: "create, list and revoke API keys for programs",
		Long: "apikey creates, lists and revokes API keys. A program that sends a key acts for the key's owner, within the key's scopes.\n\n" +
			"A key has no roles, so it is never an admin, even if its owner is one. A key stops working when it is revoked or expires, or " +
			"when its owner's account is deleted.",
	}, newAPIKeyCreateCommand(e), newAPIKeyListCommand(e), newAPIKeyRevokeCommand(e))
}

func newAPIKeyCreateCommand(e program.CommandEnvironment) *cobra.Command {
	finder := cmdutil.NodeFinder{AnyNode: true}
	var output terminal.OutputFormat
	var r user.CreateAPIKeyRequest
	c := &cobra.Command{
		Use: "create --owner EMAIL --name NAME --scope SCOPE", Short: "create a key for a program and print it once",
		Long: "create makes an API key and prints it. The key cannot be shown again, because only its digest is stored.\n\n" +
			"A scope has the form kind:name, such as module:order. The kinds are " + strings.Join(user.ScopeKinds(), ", ") + ". A name that ends in * matches all names with that " +
			"prefix. The scope " + contract.ScopeAll + " allows all that the owner may do without roles: a key is never an admin.",
		Example: "  holon apikey create --owner ada@example.com --name ci --scope module:order --ttl 90d\n" +
			"  KEY=$(holon apikey create --owner ada@example.com --name shop --scope module:order)",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			if r.Email == "" || r.Name == "" || len(r.Scopes) == 0 {
				return exit.UsageError(c, "create needs --owner EMAIL, --name NAME and at least one --scope, such as module:order")
			}
			for _, scope := range r.Scopes { // the user module validates scopes too, but cannot suggest a module's name
				if module := settingtext.Nearest(scope, e.Program.ModuleNames()); module != "" && !strings.Contains(scope, ":") {
					return exit.Errorf("did you mean module:"+module+"?", "the scope %q is neither * nor kind:name", scope)
				}
			}
			c.Flags().Lookup("name").Changed = false // otherwise the settings would read --name as the node's name
			var created user.CreateAPIKeyReply
			if err := finder.Post(c, e, "/user/create-api-key", r, &created); err != nil {
				return err
			}
			if output == "json" {
				return terminal.PrintJSON(c, created)
			}
			return writeNewAPIKey(c.OutOrStdout(), c.ErrOrStderr(), c.Root().Name(), created)
		},
	}
	c.Flags().StringVar(&r.Email, "owner", "", "email address of the account that the program acts for")
	c.Flags().StringVar(&r.Name, "name", "", fmt.Sprintf("name of the key, unique among the owner's keys; up to %d characters", user.MaxAPIKeyName))
	c.Flags().StringSliceVar(&r.Scopes, "scope", nil, fmt.Sprintf("what the key may be used for; up to %d, separated by commas or in several flags", user.MaxScopes))
	c.Flags().Var((*cmdutil.DurationFlag)(&r.TTL), "ttl", "how long the key is valid, such as 90d or 36h; 0, the default, means without limit")
	finder.AddFlags(c)
	output.AddFlag(c)
	return c
}

// writeNewAPIKey prints the key to out, and the explanation to errOut, so that a shell script can capture just the key.
func writeNewAPIKey(out, errOut io.Writer, programName string, created user.CreateAPIKeyReply) error {
	if _, err := fmt.Fprintln(out, string(created.Text)); err != nil {
		return err
	}
	until := "until it is revoked"
	if expiry := created.APIKey.ExpiresAt; !expiry.IsZero() {
		until = "until " + expiry.Format(time.RFC3339)
	}
	how := "in the Authorization header, as you would an access token" // a program can configure another scheme in its gateway
	if programName == "holon" {
		how = "as Authorization: Bearer " + user.APIKeyPrefix + created.APIKey.ID + "…"
	}
	_, err := fmt.Fprintf(errOut, "\nThe key is not shown again: keep it safe. It acts for %s %s, for %s.\n  → send it %s\n",
		created.APIKey.OwnerEmail, until, strings.Join(created.APIKey.Scopes, ", "), how)
	return err
}

// APIKeyList is the JSON output of `holon apikey ls`.
type APIKeyList struct {
	Items []user.APIKey `json:"items"`
}

func newAPIKeyListCommand(e program.CommandEnvironment) *cobra.Command {
	finder := cmdutil.NodeFinder{AnyNode: true}
	var output terminal.OutputFormat
	var owner string
	c := &cobra.Command{
		Use: "ls", Short: "list the valid keys, with their scopes and expiry",
		Long: "ls lists the valid API keys by account, the oldest account first, and then by name. It shows email addresses, so you must be " +
			"able to read the node's token in the data dir.",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			l, err := listAPIKeys(c, e, &finder, owner)
			if err != nil {
				return err
			}
			if output == "json" {
				return terminal.PrintJSON(c, l)
			}
			return l.print(c.OutOrStdout(), e.Program.Name)
		},
	}
	c.Flags().StringVar(&owner, "owner", "", "only the keys of the account with this email address")
	finder.AddFlags(c)
	output.AddFlag(c)
	return c
}

// listAPIKeys returns the valid keys of an account, or of all accounts if owner is empty.
func listAPIKeys(c *cobra.Command, e program.CommandEnvironment, finder *cmdutil.NodeFinder, owner string) (APIKeyList, error) {
	l := APIKeyList{Items: []user.APIKey{}}
	for r, more := (user.ListAPIKeysRequest{Email: owner, Limit: contract.MaxPageLimit}), true; more; more = r.Cursor != "" {
		var page user.APIKeyPage
		if err := finder.Post(c, e, "/user/list-api-keys", r, &page); err != nil {
			return l, err
		}
		l.Items, r.Cursor = append(l.Items, page.Items...), page.NextCursor
	}
	return l, nil
}

func (l APIKeyList) print(w io.Writer, program string) error {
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

func newAPIKeyRevokeCommand(e program.CommandEnvironment) *cobra.Command {
	finder := cmdutil.NodeFinder{AnyNode: true}
	var output terminal.OutputFormat
	var all bool
	c := &cobra.Command{
		Use: "revoke ID", Short: "revoke a key permanently",
		Long: "revoke disables an API key permanently. Gateways refuse the key within 5 s. Service instances that were registered with it " +
			"disappear within 10 s.\n\n" +
			"`holon apikey ls` shows each ID: the 16 characters after holon_ in the key.",
		Args: func(c *cobra.Command, args []string) error {
			if all && len(args) == 0 || !all && len(args) == 1 {
				return nil
			}
			return errors.New("revoke needs either one ID or --all") // an argument may be a whole key, so the error must not quote it
		},
		RunE: func(c *cobra.Command, args []string) (err error) {
			l := APIKeyList{Items: make([]user.APIKey, 1)}
			if all {
				l, err = listAPIKeys(c, e, &finder, "")
			} else {
				l.Items[0].ID, err = parseAPIKeyID(c, args[0])
			}
			if err != nil {
				return err
			}
			for i := range l.Items {
				k := &l.Items[i]
				if err := finder.Post(c, e, "/user/revoke-api-key", user.RevokeAPIKeyRequest{ID: k.ID}, k); err != nil {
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
	c.Flags().BoolVar(&all, "all", false, "revoke all keys of all accounts; give no ID")
	finder.AddFlags(c)
	output.AddFlag(c)
	return c
}

// parseAPIKeyID accepts an API key's ID or a whole key, and returns the ID. This keeps the key's secret from being sent to the node.
// The error does not quote the input, which may contain part of the secret.
func parseAPIKeyID(c *cobra.Command, text string) (string, error) {
	if id, _, ok := user.ParseAPIKey(text); ok {
		return id, nil
	}
	if id := strings.TrimPrefix(text, user.APIKeyPrefix); user.IsAPIKeyID(id) {
		return id, nil
	}
	return "", exit.UsageError(c, fmt.Sprintf("this is not the ID of a key: an ID has %d lower-case letters and digits; holon apikey ls shows them", user.APIKeyIDLength))
}
