package accounts

import (
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/user"
	"holon/transport/runtime/encoding/textfile"
)

func newUserSetPasswordCommand(e program.CommandEnvironment) *cobra.Command {
	finder := cmdutil.NodeFinder{AnyNode: true}
	var file string
	c := &cobra.Command{
		Use: "set-password EMAIL", Short: "give an account a new password, and end its sessions",
		Long: "set-password gives an account a new password. The account's sessions end within 5 s, and its API keys stay valid.\n\n" +
			"The password is one line from standard input or from --password-file. It cannot be an argument, because other users of the " +
			"machine can see arguments.",
		Example: "  holon user set-password ada@example.com --password-file new-password.txt\n" +
			"  read -rs PASSWORD && echo \"$PASSWORD\" | holon user set-password ada@example.com",
		Args: func(c *cobra.Command, args []string) error {
			if len(args) > 1 { // the second argument may be a password, so the error must not quote it
				return exit.UsageError(c, "set-password takes only an email address: pipe the password in, or pass --password-file")
			}
			return cmdutil.ArgsFromUsage(c, args)
		},
		RunE: func(c *cobra.Command, args []string) error {
			password, err := readPassword(c, e.In, file)
			if err != nil {
				return err
			}
			var u user.User
			if err := finder.Post(c, e, "/user/set-password", user.AssignPasswordRequest{Email: args[0], Password: password}, &u); err != nil {
				return err
			}
			_, err = fmt.Fprintf(c.OutOrStdout(), "%s (%s) has a new password; its sessions end everywhere within 5 s\n", u.Email, u.ID)
			return err
		},
	}
	c.Flags().StringVar(&file, "password-file", "", "file that holds the password; without it, standard input is read")
	finder.AddFlags(c)
	return c
}

// readPassword reads a password from a file, or from in if file is empty or "-". The input must be a single line. Only the line break
// is removed, not spaces.
func readPassword(c *cobra.Command, in io.Reader, file string) (string, error) {
	if file != "" && file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return "", exit.UsageError(c, fmt.Sprintf("cannot read --password-file: %v", err))
		}
		defer func() { _ = f.Close() }() // the file was only read
		in = f
	}
	if in == nil || terminal.IsTerminal(in) {
		return "", exit.UsageError(c, "a terminal would show the password: pipe it in, or pass --password-file")
	}
	const maxBytes = user.MaxPassword*utf8.UTFMax + len("\r\n")
	raw, err := io.ReadAll(io.LimitReader(textfile.NewReader(in, nil), int64(maxBytes)+1))
	if err != nil {
		return "", exit.UsageError(c, fmt.Sprintf("cannot read the password: %v", err))
	}
	password := strings.TrimSuffix(strings.TrimSuffix(string(raw), "\n"), "\r")
	if password == "" || len(raw) > maxBytes || strings.Contains(password, "\n") {
		return "", exit.UsageError(c, fmt.Sprintf("the password must be one line with %d to %d characters", user.MinPassword, user.MaxPassword))
	}
	return password, nil
}
