package start

import (
	"errors"
	"fmt"
	"io/fs"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/develop/scaffold"
	"holon/cmd/internal/node"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/configs"
)

func newNewDeploy(e program.Environment) *cobra.Command {
	d := scaffold.Deployment{Root: ".", Dir: "deploy", Name: e.Program.Name, Brokers: len(e.Program.Brokers) > 0, StopTimeout: node.StopTimeout}
	c := &cobra.Command{
		Use: "deploy [DIR]", Short: "write a Dockerfile, compose files and Kubernetes manifests for this program",
		Long: "deploy writes the files that run this program as identical replicas, into DIR (default ./deploy). There are two layouts: all modules " +
			"in every replica, or replicas for each module. Modules with data keep it on PostgreSQL. No file holds a secret.\n\n" +
			"Run it in the folder of the program's go.mod. It reads the modules from the running binary, so use go run.",
		Example: "  go run . new deploy\n  go run . new deploy --force      after adding a module",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) (err error) {
			if len(args) > 0 {
				d.Dir = args[0]
			}
			if info, ok := debug.ReadBuildInfo(); ok && program.Identity() != "" {
				d.Module, d.Package = info.Main.Path, info.Path
			}
			if d.Modules, err = deployed(e); err != nil {
				return exit.Errorf("give the modules the settings that they need to be constructed, as variables or in holon.yaml",
					"find the modules that keep data: %v", err)
			}
			readme, err := scaffold.Deploy(d)
			if errors.Is(err, fs.ErrExist) {
				return exit.Errorf("name another folder, or add --force, which replaces the files and your changes in them", "%v", err)
			}
			if err != nil {
				return exit.Errorf("", "%v", err)
			}
			_, steps, _ := strings.Cut(readme, "\n")
			_, err = fmt.Fprintf(c.OutOrStdout(), "%s is written. Its README.md says:\n%s", d.Dir, steps)
			return err
		},
	}
	c.Flags().BoolVar(&d.Force, "force", false, "replace files that exist")
	return c
}

// deployed describes the program's modules. Invalid settings are no obstacle: a secret that a module requires need not be on this machine.
func deployed(e program.Environment) ([]scaffold.Deployed, error) {
	s, err := settings.LoadFrom(e.Program, configs.Sources{Env: e.Env})
	if s == nil {
		return nil, err
	}
	storing, err := node.ModulesWithStores(s.WithAllModules())
	if err != nil {
		return nil, err
	}
	var all []scaffold.Deployed
	for _, m := range e.Program.Modules {
		d := scaffold.Deployed{Name: m.Name, Data: slices.Contains(storing, m.Name), Secrets: make(map[string]string)}
		for _, entry := range s.Entries() {
			if entry.Secret && !entry.Optional && entry.Env != "" && strings.HasPrefix(entry.Key, m.Name+".") {
				d.Secrets[entry.Key] = entry.Env
			}
		}
		if m.Settings != nil {
			defaults, ok := m.Settings().(interface{ Validate() error })
			d.Required = ok && defaults.Validate() != nil
		}
		all = append(all, d)
	}
	return all, nil
}
