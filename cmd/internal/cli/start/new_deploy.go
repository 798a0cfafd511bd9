package start

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/develop/scaffold"
	"holon/cmd/internal/node"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/configs/runtime/loader"
)

func newScaffoldDeployCommand(e program.CommandEnvironment) *cobra.Command {
	var apart []string
	var configFile string
	d := scaffold.DeployOptions{ProgramDir: ".", OutputDir: "deploy", ProgramName: e.Program.Name, StopTimeout: node.StopTimeout}
	c := &cobra.Command{
		Use: "deploy [DIR]", Short: "write systemd units, compose files and Kubernetes manifests for this program",
		Long: "deploy writes the files that run this program, into DIR (default ./deploy). The folder systemd runs it on one machine.\n\n" +
			"The other files run it in containers, as identical replicas, in two layouts. In the first, " +
			"every replica runs all modules. In the split layout, --apart groups the modules into nodes, and each node becomes a compose service " +
			"and a Kubernetes Deployment. Modules keep their data on PostgreSQL. No file holds a secret.\n\n" +
			"Each build copies holon.yaml into the image. deploy names each setting that it replaces or leaves out.\n\n" +
			"Put your own changes into compose.override.yaml and compose.split.override.yaml, which deploy never replaces.\n\n" +
			"Run it in the folder of the program's go.mod. It reads the modules from the running binary, so use go run.",
		Example: "  go run . new deploy\n  go run . new deploy --force      after adding a module; repeat any --apart flags\n" +
			"  go run . new deploy --apart order --apart user,payment",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, args []string) (err error) {
			if len(args) > 0 {
				d.OutputDir = args[0]
			}
			if d.SplitGroups, err = e.Program.AssignModulesToNodes(apart); err != nil {
				return exit.UsageError(c, err.Error())
			}
			if info, ok := debug.ReadBuildInfo(); ok && program.GoModulePath() != "" {
				d.GoModulePath, d.MainPackage = info.Main.Path, info.Path
				if i := slices.IndexFunc(info.Settings, func(s debug.BuildSetting) bool { return s.Key == "-tags" }); i >= 0 {
					d.BuildTags = info.Settings[i].Value
				}
			}
			if err := describeForDeploy(&d, e, configFile); err != nil {
				return err
			}
			readme, err := scaffold.WriteDeployFiles(c.Context(), d)
			if errors.Is(err, fs.ErrExist) {
				return exit.Errorf("name another folder, or add --force, which replaces the files and your changes in them, except the override files", "%v", err)
			}
			if err != nil {
				return exit.Errorf("", "%v", err)
			}
			_, steps, _ := strings.Cut(readme, "\n")
			_, err = fmt.Fprintf(c.OutOrStdout(), "%s is written. Its README.md says:\n%s", d.OutputDir, steps)
			return err
		},
	}
	c.Flags().StringArrayVar(&apart, "apart", nil, program.ApartFlagHelp)
	c.Flags().StringVar(&configFile, "config", "", "configuration file for the image, or none (default holon.yaml)")
	c.Flags().BoolVar(&d.Force, "force", false, "replace files that exist, except the override files")
	return c
}

// describeSettingsForDeploy records in d which settings enter the image, and which of them change. It returns the changes.
func describeSettingsForDeploy(d *scaffold.DeployOptions, s *settings.Settings) ([]settings.ContainerChange, error) {
	if _, err := s.FileWithout(); err != nil {
		return nil, err
	}
	d.Settings.File = s.File
	if cmp.Or(s.Sources.File, program.Getenv(s.Sources.Env, "HOLON_CONFIG")) == "none" {
		d.Settings.File = "none"
		d.Warnings = []string{"no configuration file enters the image, because --config or HOLON_CONFIG is none"}
	}
	// A variable may hide a value of the file, so the file is read again alone.
	fileOnly, _ := settings.LoadFrom(s.Program, loader.Sources{File: cmp.Or(s.File, "none")}) // see describeForDeploy
	changes, fileErr := settings.ContainerChanges(fileOnly.Loaded, loader.FromFile)
	for _, c := range changes {
		if c.IsOmitted {
			d.Settings.Omitted = append(d.Settings.Omitted, c.Key)
		} else {
			d.Settings.Kept = append(d.Settings.Kept, c.Key)
		}
	}
	ofVariables, err := settings.ContainerChanges(s.Loaded, loader.FromEnv)
	changes = append(changes, ofVariables...)
	for _, c := range changes {
		d.Warnings = append(d.Warnings, c.Key+" "+c.Explanation)
	}
	return changes, cmp.Or(fileErr, err)
}

// describeForDeploy records in d the program's settings, and whether each module needs a database or secrets. Settings that fail
// validation are tolerated, because a required secret may be missing on the developer's machine.
func describeForDeploy(d *scaffold.DeployOptions, e program.CommandEnvironment, configFile string) error {
	s, err := settings.LoadFrom(e.Program, loader.Sources{Env: e.Env, File: configFile})
	if s == nil {
		return err
	}
	changes, err := describeSettingsForDeploy(d, s)
	if err != nil {
		return err
	}
	storing, err := node.ModulesWithStores(s.WithAllModules())
	if err != nil {
		return exit.Errorf("give the modules the settings that they need to be constructed, as variables or in holon.yaml",
			"cannot determine which modules have a database: %v", err)
	}
	secrets := mountedSettings(s, changes)
	blanks := make(map[string]string)
	for _, c := range changes {
		if c.MountVariable != "" {
			blanks[c.Key] = ""
		}
	}
	withoutSecrets, _ := settings.LoadFrom(e.Program, loader.Sources{File: cmp.Or(s.File, "none"), Program: blanks}) // each module is validated below
	for _, m := range e.Program.Modules {
		own, ok := withoutSecrets.Sections[m.Name].(interface{ Validate() error })
		d.Modules = append(d.Modules, scaffold.ModuleRequirements{Name: m.Name, HasDatabase: slices.Contains(storing, m.Name),
			HasSurface: m.Routes != nil, Secrets: secrets[m.Name], HasRequiredSettings: ok && own.Validate() != nil})
	}
	d.Modules = append(d.Modules, scaffold.ModuleRequirements{Secrets: secrets[""], HasRequiredSettings: true})
	return nil
}

// mountedSettings returns the settings that containers get from a mounted file, by module. The settings of the node and of its brokers
// have the module "".
func mountedSettings(s *settings.Settings, changes []settings.ContainerChange) map[string][]scaffold.SecretFile {
	byModule := make(map[string][]scaffold.SecretFile)
	for _, entry := range s.Entries() {
		module, _, _ := strings.Cut(entry.Key, ".")
		module = cmdutil.TextIf(s.Sections[module] != nil, module)
		file := scaffold.SecretFile{SettingKey: entry.Key}
		isRequiredSecret := entry.Secret && !entry.Optional
		if isRequiredSecret && entry.Env != "" && module != "" {
			file.Variable = entry.Env + "_FILE"
		}
		for _, c := range changes {
			if c.Key == entry.Key && c.MountVariable != "" {
				file.Variable = c.MountVariable
				file.LocalFile = c.LocalFile
			}
		}
		// A module may have both key and key_file, which then share a variable.
		if i := slices.IndexFunc(byModule[module], func(f scaffold.SecretFile) bool { return f.Variable == file.Variable }); i >= 0 {
			byModule[module][i].LocalFile = cmp.Or(file.LocalFile, byModule[module][i].LocalFile)
		} else if file.Variable != "" {
			byModule[module] = append(byModule[module], file)
		}
	}
	return byModule
}
