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

// AdminVariable names the node that looking verbs ask; it is no setting of a node.
const AdminVariable = "HOLON_ADMIN"

// TokenVariable has the token of a node that joins a cluster, where others could read it in a command line.
const TokenVariable = "HOLON_TOKEN"

// Settings are what a command line, an environment and a file say together.
type Settings struct {
	*configs.Loaded
	Program program.Program
	// Placed are the modules to run here, sorted; sections the modules' own settings by name.
	Placed   []string
	Sections map[string]any
	Brokers
	// Sources are where all of it was read from.
	Sources configs.Sources
	// NewStores are placed modules whose store may be another than the data dir remembers, this time.
	NewStores []string
	// JoinToken lets the node join a cluster at its first start.
	JoinToken string
	// DevConsoleDir is a folder that has the console's files while somebody works on them, "" for those of the binary.
	DevConsoleDir string
	// Links are those of program.Environment.
	Links program.Links
	// ChosenAddress is the address that FindAddress has chosen. It is zero where the settings name the address.
	ChosenAddress advertise.Choice
}

// Load reads them. With an error of the user's it may still return what was understood, to be shown.
func Load(c *cobra.Command, e program.Environment) (*Settings, error) {
	flags, file := configs.Typed(c.Flags())
	return LoadFrom(e.Program, configs.Sources{Flags: flags, Env: e.Env, KnownEnv: []string{AdminVariable, TokenVariable, TokenVariable + "_FILE"}, File: file})
}

// LoadFrom passes over settings of later releases that have run on this data: a node may go back to the release before with the
// configuration that it has.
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

// sections returns the program's sections, which fill s, and the hints for those that it lacks.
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

// guardWarnings names the guarded modules of which this node's guard will see no calls. A node that only runs a module gets no
// warning: all nodes may share one file.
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

// Reference returns a documented file of all settings of a program.
func Reference(p program.Program) (string, error) {
	sections, _, err := (&Settings{Program: p, Sections: make(map[string]any)}).sections()
	if err != nil {
		return "", err
	}
	return configs.Reference(sections...)
}

// JoinTokenFromEnv returns the token that a variable has or names the file of, "" for none.
func (s *Settings) JoinTokenFromEnv() (string, error) { return s.Sources.Secret(TokenVariable) }

// HasFileSettings reports whether a file has set anything.
func (s *Settings) HasFileSettings() bool {
	return slices.ContainsFunc(s.Entries(), func(e configs.Entry) bool { return strings.HasPrefix(e.Source, "file ") })
}

// Runs reports whether this node is to run a module.
func (s *Settings) Runs(module string) bool { return slices.Contains(s.Placed, module) }

// Placement is what the settings say about modules.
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

// MoveIdentity is the node of a name with these settings, as the records of moves know it.
func (s *Settings) MoveIdentity(name string) moves.Node {
	host, _ := os.Hostname() // without one the node is known by its name alone
	return moves.Node{Name: name, Host: host, FlagModules: s.Placed}
}

// WithAllModules are the settings of a node that runs all modules.
func (s *Settings) WithAllModules() *Settings { return s.WithModules(s.Program.ModuleNames()) }

// WithModules returns the settings of a node that runs these modules instead.
func (s *Settings) WithModules(placed []string) *Settings {
	out := *s
	out.Placed = placed
	return &out
}

// ModulesFlag is the value of -m that places these modules.
func ModulesFlag(placed []string) string {
	if len(placed) == 0 {
		return configs.None
	}
	return strings.Join(placed, ",")
}
