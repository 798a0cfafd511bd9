package dev

import (
	"cmp"
	"encoding/json"
	"io"
	"maps"
	"slices"

	"holon/cmd/internal/settings"
	"holon/configs/runtime/loader"
	"holon/transport/contract"
)

const gatewayModule = string(contract.Gateway)

// StartupPlan lists the modules, addresses and files that a newly built binary would use. The running "holon dev" process reads it
// from each new build, because a build may add modules and settings. That process may be older than the build, so fields may be added
// but never removed.
type StartupPlan struct {
	// Modules are the modules to run. A module with fewer dependencies comes earlier, and the gateway comes last.
	Modules []string `json:"modules"`
	// HTTP is the setting http.addr. It is empty if the gateway does not run.
	HTTP      string `json:"http"`
	DataDir   string `json:"data_dir"`
	Config    string `json:"config"`
	LogFormat string `json:"log_format"`
	// KeepRequestsUnset is true if no flag, variable or file has the setting keep_requests.
	KeepRequestsUnset bool `json:"keep_requests_unset"`
	// StrictUnset is the same for the setting strict.
	StrictUnset bool `json:"strict_unset"`
}

// NewStartupPlan returns the modules, addresses and files that this binary would use with the settings s.
func NewStartupPlan(s *settings.Settings) StartupPlan {
	p := StartupPlan{Modules: slices.Clone(s.Placed), DataDir: s.Config.Data.Dir, Config: s.File, LogFormat: s.Config.Log.Format}
	p.KeepRequestsUnset = s.Origin("keep_requests").Layer == loader.FromDefault
	p.StrictUnset = s.Origin("strict").Layer == loader.FromDefault
	rank := make(map[string]int)
	for _, m := range s.Program.Modules {
		rank[m.Name] = len(m.Needs)
	}
	rank[gatewayModule] = len(s.Program.Modules)
	slices.SortStableFunc(p.Modules, func(a, b string) int { return cmp.Compare(rank[a], rank[b]) })
	if s.RunsModule(gatewayModule) {
		p.HTTP = s.Config.HTTP.Addr
	}
	return p
}

// planPrefix precedes the JSON that "holon dev --plan" prints. The parent process searches for it, to skip any other text that the
// program's main function prints.
const planPrefix = "holon dev plan: "

// Print writes the plan as JSON. The reader is the "holon dev" process that has built and started this binary.
func (p StartupPlan) Print(w io.Writer) error {
	if _, err := io.WriteString(w, planPrefix); err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(p)
}

// Flags are the command-line flags for "holon run". The map gives the value for each flag's name.
type Flags map[string]string

// mergedWith returns a copy of f merged with others. For a flag that is in both, others wins.
func (f Flags) mergedWith(others Flags) Flags {
	all := maps.Collect(maps.All(f)) // unlike maps.Clone, it is never nil
	maps.Copy(all, others)
	return all
}

// commandArgs returns args followed by the flags, sorted by name.
func (f Flags) commandArgs(args ...string) []string {
	for _, name := range slices.Sorted(maps.Keys(f)) {
		args = append(args, "--"+name+"="+f[name])
	}
	return args
}
