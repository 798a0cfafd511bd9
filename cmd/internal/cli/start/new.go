package start

import (
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/develop/scaffold"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
)

func NewNew(e program.Environment) *cobra.Command {
	return cmdutil.Group(&cobra.Command{Use: "new", Short: "create a program, a module, or the files to deploy a program"},
		newNewProgram(), newNewModule(), newNewDeploy(e))
}

func newNewProgram() *cobra.Command {
	var from string
	var p scaffold.Params
	c := &cobra.Command{
		Use: "program DIR --from SOURCE", Short: "write a repository of your own, with a program that imports holon",
		Long: "program writes a main.go with a list of modules, a first module with a table, routes and an event handler, its test, and go.mod.\n" +
			"It makes the folder a git repository, without a commit.\n" +
			"SOURCE is where Go finds holon: a folder with its source, or HOST/PATH@VERSION of a git repository, with a tag, a branch or a commit.",
		Example: "  holon new program shop --from git.example.com/team/holon@v1.2.0\n" +
			"  holon new program ../shop --from .",
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if from == "" {
				return exit.UsageError(c, "program needs --from: the folder with holon's source, or HOST/PATH@VERSION of its git repository")
			}
			var err error
			if p.From, err = scaffold.ReadSource(from); err != nil {
				return exit.UsageError(c, err.Error())
			}
			if p.Dir, err = filepath.Abs(args[0]); err != nil {
				return err
			}
			if _, err := scaffold.Program(p); err != nil {
				return exit.Errorf("", "%v", err)
			}
			if err := scaffold.Repository(c.Context(), p.Dir); err != nil {
				fmt.Fprintf(c.ErrOrStderr(), "%s is not a git repository: %v\n  → git init %s\n", args[0], err, args[0])
			}
			if err := scaffold.Require(c.Context(), p.Dir, p.From, c.ErrOrStderr()); err != nil {
				return exit.Errorf("fix that, and type in "+args[0]+": go mod tidy", "the program is written, but Go did not find all that it needs: %v", err)
			}
			_, err = fmt.Fprintf(c.OutOrStdout(), "%s is written. To run it, and restart it whenever you save (the first build takes a few minutes):\n"+
				"  cd %s && go run . dev\nThen, in another terminal:\n"+
				"  curl -d '{\"name\":\"first\"}' http://localhost:8080/%ss/\nTo add a module: go run . new module NAME\n", args[0], args[0], p.Module)
			return err
		},
	}
	c.Flags().StringVar(&from, "from", "", "folder with holon's source, or HOST/PATH@VERSION of its git repository")
	c.Flags().StringVar(&p.Path, "path", "", "path of the Go module, such as example.com/shop (default the folder's name)")
	c.Flags().StringVar(&p.Module, "module", "note", "name of the first module, a noun in the singular")
	return c
}

func newNewModule() *cobra.Command {
	kind := scaffold.Whole
	var plain bool
	c := &cobra.Command{
		Use: "module NAME", Short: "write a module into the program in this folder, and add it to the program's list",
		Long: "module writes modules/NAME: a contract, rules, a database with a migration and queries, routes, an event handler and tests.\n" +
			"With --plain it is one package around an http.Handler, with a database and events of its own.",
		Example: "  holon new module invoice\n  holon new module invoice --plain",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if plain {
				kind = scaffold.Plain
			}
			files, err := scaffold.Module(".", args[0], kind)
			if err != nil {
				return exit.Errorf("", "%v", err)
			}
			for _, file := range files {
				fmt.Fprintln(c.OutOrStdout(), file)
			}
			_, err = fmt.Fprintf(c.OutOrStdout(), "Test it: go test ./modules/%s/...\n", args[0])
			return err
		},
	}
	c.Flags().BoolVar(&plain, "plain", false, "one package around an http.Handler")
	return c
}
