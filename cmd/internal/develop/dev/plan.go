package dev

import (
	"cmp"
	"encoding/json"
	"io"
	"maps"
	"slices"

	"holon/cmd/internal/settings"
	"holon/transport/contract"
)

const gatewayModule = string(contract.Gateway)

// Plan describes what a binary would run with the given flags. Dev reads the plan from each new binary, because the source may have
// gained modules and settings since dev itself was built. An older dev must be able to read a newer plan, so Plan may gain fields but
// must not lose any.
type Plan struct {
	// Modules are the modules to run. A module with fewer dependencies comes earlier, and the gateway comes last.
	Modules []string `json:"modules"`
	// HTTP is the setting http.addr. It is empty if the gateway does not run.
	HTTP      string `json:"http"`
	DataDir   string `json:"data_dir"`
	Config    string `json:"config"`
	LogFormat string `json:"log_format"`
}

// NewPlan returns the plan of this binary.
func NewPlan(s *settings.Settings) Plan {
	p := Plan{Modules: slices.Clone(s.Placed), DataDir: s.Config.Data.Dir, Config: s.File, LogFormat: s.Config.Log.Format}
	rank := make(map[string]int)
	for _, m := range s.Program.Modules {
		rank[m.Name] = len(m.Needs)
	}
	rank[gatewayModule] = len(s.Program.Modules)
	slices.SortStableFunc(p.Modules, func(a, b string) int { return cmp.Compare(rank[a], rank[b]) })
	if s.Runs(gatewayModule) {
		p.HTTP = s.Config.HTTP.Addr
	}
	return p
}

// planPrefix marks the plan in the binary's output, because a program's main function may print other text too.
const planPrefix = "holon dev plan: "

// Print writes the plan for dev to read.
func (p Plan) Print(w io.Writer) error {
	if _, err := io.WriteString(w, planPrefix); err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(p)
}

// Flags are flags of the command run, as values by name.
type Flags map[string]string

// with returns a copy of the flags in which others are added or overridden.
func (f Flags) with(others Flags) Flags {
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
