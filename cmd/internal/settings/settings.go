package settings

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/datadir/moves"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings/advertise"
	"holon/configs"
	"holon/modules"
	"holon/transport/events"
)

// AdminVariable is the variable with the admin address of the node that commands connect to. It is not a setting.
const AdminVariable = "HOLON_ADMIN"

// TokenVariable is the variable with a join token. Unlike a flag, it is not visible in the process list.
const TokenVariable = "HOLON_TOKEN"

// Settings is the loaded configuration of a program, together with the options of one start.
type Settings struct {
	*configs.Loaded
	Program program.Program
	// Placed are the sorted names of the modules that this node runs. Sections maps a module's name to its settings struct.
	Placed   []string
	Sections map[string]any
	Brokers
	// Sources are the inputs that the settings were loaded from.
	Sources configs.Sources
	// NewStores are the modules given with --new-store. In this start, their store may differ from the one recorded in the data dir.
	NewStores []string
	// JoinToken lets the node join a cluster at its first start.
	JoinToken string
	// DevConsoleDir is a folder to serve the console's files from, during work on the console. Empty means the embedded files.
	DevConsoleDir string
	// Links is a copy of program.Environment.Links.
	Links program.Links
	// ChosenAddress is the address that FindAddress chose. It is zero if the settings specify the address.
	ChosenAddress advertise.Choice
}

// Load loads the settings from a command's flags, the environment and the file. After a mistake of the user it returns both the error
// and the values that could be read, so that they can be shown.
func Load(c *cobra.Command, e program.Environment) (*Settings, error) {
	flags, file := configs.Typed(c.Flags())
	return LoadFrom(e.Program, configs.Sources{Flags: flags, Env: e.Env, KnownEnv: []string{AdminVariable, TokenVariable, TokenVariable + "_FILE"}, File: file})
}

// LoadFrom is like Load, with explicit sources. It ignores the settings of later releases that have run on this data, so that a
// rollback needs no change to the configuration.
func LoadFrom(p program.Program, s configs.Sources) (*Settings, error) {
	out, err := loadOnce(p, s)
	if out == nil || err == nil {
		return out, err
	}
	if s.Later = laterReleaseSettings(out.Config.Data.Dir, out.Known()); len(s.Later) == 0 {
		return out, err
	}
	return loadOnce(p, s)
}

// loadOnce loads the settings with the given sources, without the retry of LoadFrom.
func loadOnce(p program.Program, s configs.Sources) (*Settings, error) {
	out := &Settings{Program: p, Sections: make(map[string]any), Sources: s}
	sections, absent, err := out.sections()
	if err != nil {
		return nil, err
	}
	s.Absent = absent
	loaded, err := configs.Load(s, p.ModuleNames(), sections...)
	if loaded == nil {
		return nil, err
	}
	out.Loaded = loaded
	out.Warnings = append(out.Warnings, out.warnings(p)...)
	if g, ok := out.Sections["gateway"].(interface{ Warnings() []string }); ok {
		out.Warnings = append(out.Warnings, g.Warnings()...)
	}
	out.Placed = slices.Sorted(slices.Values(loaded.Config.Modules))
	switch {
	case slices.Equal(out.Placed, []string{configs.All}):
		out.Placed = p.ModuleNames()
	case slices.Equal(out.Placed, []string{configs.None}) && !p.HasModule(configs.None):
		out.Placed = []string{}
	}
	out.Warnings = append(out.Warnings, out.guardWarnings()...)
	return out, err
}

// sections returns the program's sections, which fill s when they are loaded. It also returns the hints for configs.Sources.Absent.
func (s *Settings) sections() ([]configs.Section, map[string]string, error) {
	var sections []configs.Section
	for _, m := range s.Program.Modules {
		if m.Settings == nil {
			continue
		}
		into := m.Settings()
		s.Sections[m.Name] = into
		sections = append(sections, configs.Section{Key: m.Name, Into: into})
	}
	named, absent, err := s.Brokers.sections(s.Program)
	return append(sections, named...), absent, err
}

// guardWarnings returns a warning for each guarded module whose guard can have no effect on this node. A node that runs the module
// without calling it gets no warning, because all nodes may share one file.
func (s *Settings) guardWarnings() (all []string) {
	for _, m := range s.Program.Modules {
		calls := func(c modules.Module) bool {
			return s.Runs(c.Name) && (c.Name == "gateway" || slices.Contains(c.Needs, m.Name) || slices.Contains(c.Uses, m.Name))
		}
		switch {
		case !slices.Contains(s.Config.GuardedModules, m.Name):
		case m.Client == nil && m.HTTP == nil:
			all = append(all, fmt.Sprintf("guarded_modules: the guard of %s has no effect, because no module calls it", m.Name))
		case s.Runs(m.Name) && slices.ContainsFunc(s.Program.Modules, calls):
			all = append(all, fmt.Sprintf("guarded_modules: the guard of %[1]s has no effect on this node, because it runs %[1]s and calls it in "+
				"process: run %[1]s and its callers on separate nodes", m.Name))
		}
	}
	return all
}

// Reference returns a configuration file that documents all settings of a program.
func Reference(p program.Program) (string, error) {
	sections, _, err := (&Settings{Program: p, Sections: make(map[string]any)}).sections()
	if err != nil {
		return "", err
	}
	return configs.Reference(sections...)
}

// JoinTokenFromEnv returns the join token from HOLON_TOKEN or HOLON_TOKEN_FILE, or "" if neither is set.
func (s *Settings) JoinTokenFromEnv() (string, error) { return s.Sources.Secret(TokenVariable) }

// HasFileSettings reports whether any setting comes from the configuration file.
func (s *Settings) HasFileSettings() bool {
	return slices.ContainsFunc(s.Entries(), func(e configs.Entry) bool { return strings.HasPrefix(e.Source, "file ") })
}

// Runs reports whether the module is one of this node's.
func (s *Settings) Runs(module string) bool { return slices.Contains(s.Placed, module) }

// Placement returns the modules to run and their settings, in the form that package modules takes.
func (s *Settings) Placement() modules.Placement {
	d := s.Config.Delivery
	delivery := events.Settings{
		Retry: d.Retry, Timeout: d.Timeout, Keep: d.Keep, MaxBacklog: d.MaxBacklog, MinFree: int64(s.Config.Data.MinFree), Park: d.Park,
	}
	return modules.Placement{
		All: s.Program.Modules, Placed: s.Placed, Settings: s.Sections, Strict: s.Config.Strict, Delivery: delivery,
		Outlets: s.Outlets, Inlets: s.Inlets,
	}
}

// MoveIdentity returns how the records of moves identify the node with this name and these settings.
func (s *Settings) MoveIdentity(name string) moves.Node {
	host, _ := os.Hostname() // without a host name, the node's name alone identifies it
	return moves.Node{Name: name, Host: host, FlagModules: s.Placed}
}

// WithAllModules returns a copy of the settings for a node that runs all modules.
func (s *Settings) WithAllModules() *Settings { return s.WithModules(s.Program.ModuleNames()) }

// WithModules returns a copy of the settings for a node that runs the given modules.
func (s *Settings) WithModules(placed []string) *Settings {
	out := *s
	out.Placed = placed
	return &out
}

// ModulesFlag returns the value of -m that selects the given modules.
func ModulesFlag(placed []string) string {
	if len(placed) == 0 {
		return configs.None
	}
	return strings.Join(placed, ",")
}
