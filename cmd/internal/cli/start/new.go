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

func newScaffoldCommand(e program.CommandEnvironment) *cobra.Command {
	return cmdutil.CommandGroup(&cobra.Command{Use: "new", Short: "create a program, a module, or the files to deploy a program"},
		newScaffoldProgramCommand(), newScaffoldModuleCommand(), newScaffoldDeployCommand(e))
}

func newScaffoldProgramCommand() *cobra.Command {
	var from string
	var source sourceFlags
	var p scaffold.ProgramOptions
	c := &cobra.Command{
		Use: "program DIR --from SOURCE", Short: "write a repository of your own, with a program that imports holon",
		Long: "program writes a main.go with a list of modules, a first module with a table, routes and an event handler, its test, and go.mod.\n" +
			"It makes the folder a git repository, without a commit.\n" + sourceHelp,
		Example: "  holon new program ../shop --from .\n" +
			"  holon new program shop --from https://git.example.com/team/holon.git@v1.2.0",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, args []string) error {
			if from == "" {
				return exit.UsageError(c, "program needs --from: the folder with holon's source, or the URL of its git repository")
			}
			holon, err := source.parse(c, from)
			if err != nil {
				return err
			}
			if p.Dir, err = filepath.Abs(args[0]); err != nil {
				return err
			}
			if err := scaffold.WriteProgram(p); err != nil {
				return exit.Errorf("", "%v", err)
			}
			if err := scaffold.InitGitRepository(c.Context(), p.Dir); err != nil {
				fmt.Fprintf(c.ErrOrStderr(), "%s is not a git repository: %v\n  → git init %s\n", args[0], err, args[0])
			}
			if err := scaffold.UseHolon(c.Context(), p.Dir, holon, c.ErrOrStderr()); err != nil {
				return exit.Errorf("fix that, and then run in "+args[0]+": holon get SOURCE", "the program is written, but its dependencies are missing: %v", err)
			}
			_, err = fmt.Fprintf(c.OutOrStdout(), "%s is written. To run it, and restart it whenever you save (the first build takes a few minutes):\n"+
				"  cd %s && go run . dev\nThen, in another terminal:\n"+
				"  curl -H 'Content-Type: application/json' -d '{\"name\":\"first\"}' http://localhost:8080/%ss\nTo add a module: go run . new module NAME\n",
				args[0], args[0], p.FirstModule)
			return err
		},
	}
	source.add(c)
	c.Flags().StringVar(&from, "from", "", "folder with holon's source, or the URL of its git repository")
	c.Flags().StringVar(&p.GoModulePath, "path", "", "path of the Go module, such as example.com/shop (default the folder's name)")
	c.Flags().StringVar(&p.FirstModule, "module", "note", "name of the first module, a noun in the singular")
	return c
}

func newScaffoldModuleCommand() *cobra.Command {
	var data, layers, plain bool
	c := &cobra.Command{
		Use: "module NAME", Short: "write a module into the program in this folder, and add it to the program's list",
		Long:    "module writes modules/NAME: a contract, one file with a method and its route, and a test. The flags add more.",
		Example: "  holon new module price\n  holon new module invoice --data",
		Args:    cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, args []string) error {
			kind := scaffold.BasicModule
			switch {
			case plain && layers:
				return exit.UsageError(c, "a module is either --plain or has --layers: leave one of them out")
			case plain:
				kind = scaffold.PlainModule
			case layers:
				kind = scaffold.LayeredModule
			case data:
				kind = scaffold.DataModule
			}
			files, err := scaffold.AddModule(".", args[0], kind)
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
	c.Flags().BoolVar(&data, "data", false, "add a table, an event and its handler")
	c.Flags().BoolVar(&layers, "layers", false, "as --data, with separate packages for rules, SQL and routes, and a test that the contract only grows")
	c.Flags().BoolVar(&plain, "plain", false, "as --data, but one package around an http.Handler, without a contract")
	return c
}
