package accounts

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/user"
	"holon/transport/contract"
)

func newAPIKeyCreate(e program.Environment) *cobra.Command {
	at := cmdutil.NodeFinder{AnyNode: true}
	var output terminal.OutputFormat
	var r user.CreateAPIKeyRequest
	c := &cobra.Command{
		Use: "create --owner EMAIL --name NAME --scope SCOPE", Short: "create a key for a program and print it once",
		Long: "create makes a key and prints it. It cannot be shown again, because holon keeps only a digest of it. A scope is kind:name, such\n" +
			"as module:order; kinds are " + strings.Join(user.ScopeKinds(), ", ") + ". A name may end in *, which stands for any ending.\n" +
			contract.ScopeAll + " alone allows all that the owner may do without roles: a key is never an admin.",
		Example: "  holon apikey create --owner ada@example.com --name ci --scope module:order --ttl 90d\n" +
			"  KEY=$(holon apikey create --owner ada@example.com --name shop --scope module:order --scope module:user)",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if r.Email == "" || r.Name == "" || len(r.Scopes) == 0 {
				return exit.UsageError(c, "create needs --owner EMAIL, --name NAME and at least one --scope, such as module:order")
			}
			c.Flags().Lookup("name").Changed = false // for the settings, whose flag of this name is a node's
			var made user.CreateAPIKeyReply
			if err := at.Post(c, e, "/user/create-api-key", r, &made); err != nil {
				return err
			}
			if output == "json" {
				return terminal.PrintJSON(c, made)
			}
			return writeNewAPIKey(c.OutOrStdout(), c.ErrOrStderr(), c.Root().Name(), made)
		},
	}
	c.Flags().StringVar(&r.Email, "owner", "", "email address of the account that the program acts for")
	c.Flags().StringVar(&r.Name, "name", "", fmt.Sprintf("name of the key, different from the owner's other keys; up to %d characters", user.MaxAPIKeyName))
	c.Flags().StringSliceVar(&r.Scopes, "scope", nil, fmt.Sprintf("what the key may be used for; up to %d, separated by commas or in several flags", user.MaxScopes))
	c.Flags().Var((*cmdutil.DaysDuration)(&r.TTL), "ttl", "how long the key is valid, such as 90d or 36h; 0, the default, means without limit")
	addAllButName(c, &at)
	output.AddFlag(c)
	return c
}

// addAllButName is AddFlags without the flag of a node's name, because a key has one here.
func addAllButName(c *cobra.Command, at *cmdutil.NodeFinder) {
	var usual cobra.Command
	at.AddFlags(&usual)
	usual.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Name != "name" {
			c.Flags().AddFlag(f)
		}
	})
}

// writeNewAPIKey prints the key alone where a shell takes it from, and beside it what to know of it.
func writeNewAPIKey(out, beside io.Writer, programName string, made user.CreateAPIKeyReply) error {
	if _, err := fmt.Fprintln(out, string(made.Text)); err != nil {
		return err
	}
	until := "until it is revoked"
	if at := made.APIKey.ExpiresAt; !at.IsZero() {
		until = "until " + at.Format(time.RFC3339)
	}
	how := "in the Authorization header, as you would an access token" // only a gateway knows the program's scheme
	if programName == "holon" {
		how = "as Authorization: Bearer " + user.APIKeyPrefix + made.APIKey.ID + "…"
	}
	_, err := fmt.Fprintf(beside, "\nThe key is not shown again: keep it safe. It acts for %s %s, for %s.\n  → send it %s\n",
		made.APIKey.OwnerEmail, until, strings.Join(made.APIKey.Scopes, ", "), how)
	return err
}
