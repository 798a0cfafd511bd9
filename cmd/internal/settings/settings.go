package settings

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/datadir/moves"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings/advertise"
	"holon/configs/runtime/loader"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/messaging/mailer"
	"holon/transport/runtime/delivery/model"
)

// AdminVariable is the environment variable that selects the node to which commands connect, by the address of its admin port. It is
// not a setting.
const AdminVariable = "HOLON_ADMIN"

// TokenVariable is the environment variable with the token that lets a new node join a cluster. Unlike a flag, it is not visible in
// the process list.
const TokenVariable = "HOLON_TOKEN"

// SplitVariable is set for the nodes of "holon dev --split". Such a node leaves its banner to that command.
const SplitVariable = "HOLON_DEV_SPLIT"

// DevelopmentVariable is "true" for the nodes that the commands dev, demo and chaos start. Such a node may write mails into files. It is
// no setting, so that no configuration file can take it into production.
const DevelopmentVariable = "STARTED_BY_HOLON_DEV"

// Settings is everything that a node needs to start: the loaded configuration, and options that apply to this start only.
type Settings struct {
	*loader.Loaded
	Program program.Program
	// Placed are the sorted names of the modules that this node runs. Sections maps a module's name to its settings struct.
	Placed   []string
	Sections map[string]any
	// EmbeddedModules are the modules of the application that embeds a node in the data dir. Only [Load] in the holon binary sets them.
	EmbeddedModules []string
	Brokers
	// SMTP is the section smtp, which describes the mail server of all modules.
	SMTP mailer.Settings
	// Sources are the inputs that the settings were loaded from.
	Sources loader.Sources
	// NewStores lists the modules named in the flag --new-store. A node normally refuses to start if a module's database is missing,
	// or is not the database that the module used before. For this start, the listed modules may use a new or different database.
	NewStores []string
	// JoinToken lets the node join a cluster at its first start.
	JoinToken string
	// DevConsoleDir is a folder to serve the console's files from, during work on the console. Empty means the embedded files.
	DevConsoleDir string
	// NetworkFaults injects network faults between nodes. It is nil unless the command "holon chaos" has started this node.
	NetworkFaults program.NetworkFaultInjector
	// ChosenAddress is the address that ChooseNodeAddress chose. It is zero if the settings specify the address.
	ChosenAddress advertise.AddressChoice
}

// Load loads the settings from a command's flags, the environment and the file. If a setting is invalid, Load returns the error
// together with the values that it could read, for display.
//
// The holon binary also operates embedded nodes. So it accepts the names of their modules, except in commands that need a module's code.
func Load(c *cobra.Command, e program.CommandEnvironment) (*Settings, error) {
	flags, file := loader.Typed(c.Flags())
	s, err := LoadFrom(e.Program, loader.Sources{Flags: flags, Env: e.Env, KnownEnv: knownVariables, File: file})
	if s == nil || e.Program.Name != "holon" || slices.Contains([]string{"run", "dev", "check", "copy", "openapi"}, c.Name()) {
		return s, err
	}
	if embedded := readEmbeddedModules(s.Config.Data.Dir); embedded != nil {
		return loadOnce(e.Program, s.Sources, embedded...)
	}
	return s, err
}

// knownVariables are the variables that begin with HOLON_, but are not settings.
var knownVariables = []string{AdminVariable, SplitVariable, TokenVariable, TokenVariable + "_FILE"}

// LoadEmbedded loads the settings of a node inside another application: from the given values, the environment and the file.
func LoadEmbedded(e program.CommandEnvironment, values map[string]string) (*Settings, error) {
	all := map[string]string{"platform_variables": "false"} // PORT and DATABASE_URL are meant for the application
	maps.Copy(all, values)
	s, err := LoadFrom(e.Program, loader.Sources{Program: all, Env: e.Env, KnownEnv: append([]string{newStoreVariable}, knownVariables...)})
	if err != nil {
		return nil, err
	}
	if s.JoinToken, err = s.JoinTokenFromEnv(); err != nil {
		return nil, err
	}
	isChosen := values["platform_variables"] != "" || program.Getenv(e.Env, "HOLON_PLATFORM_VARIABLES") == "false" || s.isSet("database")
	s.IgnoresDatabaseURL = !isChosen && program.Getenv(e.Env, "DATABASE_URL") != ""
	if s.NewStores = newStoresFromEnv(e.Env); s.NewStores == nil && program.Getenv(e.Env, newStoreVariable) != "" {
		s.Warnings = append(s.Warnings, newStoreVariable+" is ignored, because its time is missing or over an hour away: remove it")
	}
	return s, ValidateBrokerCredentials(s)
}

// LoadFrom loads the settings from the given sources. After a rollback, it ignores settings that only the newer release has, so the
// configuration needs no change. This works only if the newer release has run in the same data dir.
func LoadFrom(p program.Program, s loader.Sources) (*Settings, error) {
	out, err := loadOnce(p, s)
	if out == nil || err == nil {
		return out, err
	}
	s.Later = readLaterReleaseSettings(out.Config.Data.Dir, out.Known())
	maps.DeleteFunc(s.Later, func(key, _ string) bool { return movedMailKeys[key] != "" }) // an earlier release has recorded these
	if len(s.Later) == 0 {
		return out, err
	}
	return loadOnce(p, s)
}

// loadOnce makes one attempt to load the settings from the given sources. After a failure, LoadFrom may make a second attempt
// that ignores the settings of newer releases.
func loadOnce(p program.Program, s loader.Sources, embeddedModules ...string) (*Settings, error) {
	out := &Settings{Program: p, Sections: make(map[string]any), Sources: s, EmbeddedModules: embeddedModules}
	sections, absent, err := out.configSections()
	if err != nil {
		return nil, err
	}
	s.Absent = out.movedMailHints()
	maps.Copy(s.Absent, absent)
	loaded, err := loader.Load(s, slices.Concat(p.ModuleNames(), slices.DeleteFunc(slices.Clone(embeddedModules), p.HasModule)), sections...)
	if loaded == nil {
		return nil, err
	}
	out.Loaded = loaded
	err = cmp.Or(out.refuseMovedMailVariables(), out.refuseFormerModuleVariables(), err)
	out.Warnings = append(out.Warnings, out.missingGatewayWarnings(p)...)
	if g, ok := out.Sections["gateway"].(interface{ Warnings() []string }); ok {
		out.Warnings = append(out.Warnings, g.Warnings()...)
	}
	out.Placed = slices.Sorted(slices.Values(loaded.Config.Modules))
	switch {
	case slices.Equal(out.Placed, []string{loader.All}):
		out.Placed = p.ModuleNames()
	case slices.Equal(out.Placed, []string{loader.None}) && !p.HasModule(loader.None):
		out.Placed = []string{}
	case embeddedModules != nil:
		out.Placed = slices.DeleteFunc(out.Placed, func(name string) bool { return !p.HasModule(name) })
	}
	out.Warnings = append(out.Warnings, out.ineffectiveCanaryWarnings()...)
	return out, err
}

// configSections returns the parts of the configuration that belong to the mail server, the program's modules and message brokers.
// loader.Load later writes their values into s. The returned map holds an error hint for each kind of broker that the program does not
// include.
func (s *Settings) configSections() ([]loader.Section, map[string]string, error) {
	var sections []loader.Section
	for _, m := range s.Program.Modules {
		if m.Settings == nil {
			continue
		}
		into := m.Settings()
		if into == nil {
			continue
		}
		s.Sections[m.Name] = into
		sections = append(sections, loader.Section{Key: m.Name, Into: into})
	}
	named, absent, err := s.Brokers.configSections(s.Program)
	return slices.Concat([]loader.Section{s.smtpSection()}, sections, named), absent, err
}

// ineffectiveCanaryWarnings returns a warning for each module that the setting guarded_modules lists to no effect. That setting stops
// calls to a failing version of a module. It has no effect if nothing calls the module, or if this node calls it in process.
//
// A node that runs the module without calling it gets no warning, because all nodes may share one configuration file.
func (s *Settings) ineffectiveCanaryWarnings() (all []string) {
	for _, m := range s.Program.Modules {
		calls := func(c kernel.Module) bool {
			return s.RunsModule(c.Name) && (c.Name == "gateway" || slices.Contains(c.Needs, m.Name) || slices.Contains(c.Uses, m.Name))
		}
		switch {
		case !slices.Contains(s.Config.GuardedModules, m.Name):
		case m.Client == nil && m.HTTP == nil:
			all = append(all, fmt.Sprintf("guarded_modules: the guard of %s has no effect, because no module calls it", m.Name))
		case s.RunsModule(m.Name) && slices.ContainsFunc(s.Program.Modules, calls):
			all = append(all, fmt.Sprintf("guarded_modules: the guard of %[1]s has no effect on this node, because it runs %[1]s and calls it in "+
				"process: run %[1]s and its callers on separate nodes", m.Name))
		}
	}
	return all
}

// DocumentedConfigFile returns a configuration file that documents all settings of a program.
func DocumentedConfigFile(p program.Program) (string, error) {
	sections, _, err := (&Settings{Program: p, Sections: make(map[string]any)}).configSections()
	if err != nil {
		return "", err
	}
	return loader.Reference(sections...)
}

// JoinTokenFromEnv returns the join token from HOLON_TOKEN or HOLON_TOKEN_FILE, or "" if neither is set.
func (s *Settings) JoinTokenFromEnv() (string, error) { return s.Sources.Secret(TokenVariable) }

// UsesConfigFileValues reports whether any setting comes from the configuration file.
func (s *Settings) UsesConfigFileValues() bool {
	return slices.ContainsFunc(s.Entries(), func(e loader.Entry) bool { return strings.HasPrefix(e.Source, "file ") })
}

// ClusterModules returns the sorted names of all modules that the nodes of the data dir's cluster can run.
func (s *Settings) ClusterModules() []string {
	if s.EmbeddedModules != nil {
		return s.EmbeddedModules
	}
	return s.Program.ModuleNames()
}

// RunsModule reports whether this node is configured to run the module.
func (s *Settings) RunsModule(module string) bool { return slices.Contains(s.Placed, module) }

// Placement returns the list of modules that this node runs, together with their settings.
func (s *Settings) Placement() kernel.Placement {
	d := s.Config.Delivery
	delivery := model.Settings{
		Retry: d.Retry, Timeout: d.Timeout, Keep: d.Keep, MaxBacklog: d.MaxBacklog, MinFree: int64(s.Config.Data.MinFree), Park: d.Park,
	}
	return kernel.Placement{
		All: s.Program.Modules, Placed: s.Placed, Settings: s.Sections, Strict: s.Config.Strict, Delivery: delivery,
		Outlets: s.Outlets, Inlets: s.Inlets, Accept: s.Config.Accept, IgnoresDatabaseURL: s.IgnoresDatabaseURL, SMTP: s.SMTP,
		InDevelopment: program.Getenv(s.Sources.Env, DevelopmentVariable) == "true",
	}
}

// IdentityForModuleMoves returns this node's name, host and configured modules. They identify the node in the log of modules that were
// moved between nodes.
func (s *Settings) IdentityForModuleMoves(name string) moves.Node {
	host, _ := os.Hostname() // without a host name, the node's name alone identifies it
	return moves.Node{Name: name, Host: host, FlagModules: s.Placed}
}

// WithAllModules returns a copy of the settings for a node that runs all modules.
func (s *Settings) WithAllModules() *Settings { return s.WithModules(s.Program.ModuleNames()) }

// WithModules returns a copy of the settings for a node that runs the given modules.
func (s *Settings) WithModules(moduleNames []string) *Settings {
	out := *s
	out.Placed = moduleNames
	return &out
}

// ModulesFlagValue formats module names as a value for the flag --modules (-m). An empty list becomes "none".
func ModulesFlagValue(moduleNames []string) string {
	if len(moduleNames) == 0 {
		return loader.None
	}
	return strings.Join(moduleNames, ",")
}
