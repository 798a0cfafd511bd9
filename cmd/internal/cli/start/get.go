package start

import (
	"fmt"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/develop/scaffold"
	"holon/cmd/internal/terminal/exit"
)

// sourceHelp explains the argument SOURCE of the commands get and new program.
const sourceHelp = "SOURCE is a folder with holon's source, or the URL or path of its git repository. Add @VERSION for a tag, a branch or a commit. " +
	"The source is copied to " + scaffold.CopyDir + ". Commit that copy, so that every clone of the program builds. " +
	"With HOST/PATH@VERSION, nothing is copied, and the go command fetches holon."

// sourceFlags holds the flags that say how a program takes holon from its source.
type sourceFlags struct{ link bool }

func (f *sourceFlags) add(c *cobra.Command) {
	c.Flags().BoolVar(&f.link, "link", false, "use the folder SOURCE where it is, without a copy; a clone then needs that folder at the same place")
}

func (f *sourceFlags) parse(c *cobra.Command, text string) (scaffold.HolonSource, error) {
	source, err := scaffold.ParseHolonSource(text, f.link)
	if err != nil {
		return source, exit.UsageError(c, err.Error())
	}
	return source, nil
}

func newGetCommand() *cobra.Command {
	var source sourceFlags
	c := &cobra.Command{
		Use: "get SOURCE", Short: "add holon to the Go module in this folder, or upgrade it",
		Long:    "get makes go.mod take holon from SOURCE, and runs go mod tidy. Use it instead of go get, which cannot change holon's source.\n" + sourceHelp,
		Example: "  holon get ../holon\n  holon get git@git.example.com:team/holon.git@v1.3.0",
		Args:    cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, args []string) error {
			holon, err := source.parse(c, args[0])
			if err != nil {
				return err
			}
			if err := scaffold.UseHolon(c.Context(), ".", holon, c.ErrOrStderr()); err != nil {
				return exit.Errorf("", "%v", err)
			}
			_, err = fmt.Fprintf(c.OutOrStdout(), "go.mod now uses %s\nnext: run your tests, and commit the changes\n", args[0])
			return err
		},
	}
	source.add(c)
	return c
}
