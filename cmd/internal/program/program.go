package program

import (
	"cmp"
	"fmt"
	"log/slog"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"

	"go.uber.org/fx"

	"holon/modules/broker"
	"holon/modules/order"
	"holon/modules/org"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/transport/contract"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/tenancy"
)

// Program describes one binary: its name, version, modules, commands and brokers. It is passed as a value, so that tests can use their
// own modules.
type Program struct {
	Name string
	// Version is the program's version. If it is empty, the version recorded in the binary is used.
	Version string
	Modules []kernel.Module
	// Commands are added to the built-in commands.
	Commands []Command
	// Brokers are the kinds of message brokers, such as Kafka, that the program can be configured to exchange events with.
	Brokers []broker.Kind
	// ExplainFlags is nil unless the program is embedded in an application, which lacks holon's flags and commands. It extends a message
	// with the replacements for the flags that the message names.
	ExplainFlags func(message string) string
}

// Tenant returns the name of the context value that is the program's tenant, or "" if the program has no tenants.
func (p Program) Tenant() tenancy.Name {
	return tenancy.Name(kernel.ProgramTenants(p.Modules).Value.Name)
}

// CommandName returns the binary with which operators run commands against the program's nodes.
func (p Program) CommandName() string {
	if p.ExplainFlags != nil {
		return "holon"
	}
	return p.Name
}

// Completed returns the program with a version, and with the complete Needs of its modules.
func (p Program) Completed() Program {
	p.Version, p.Modules = cmp.Or(p.Version, BuiltVersion()), kernel.Complete(p.Modules)
	return p
}

// ModuleNames returns the sorted names of the modules.
func (p Program) ModuleNames() []string { return kernel.Names(p.Modules) }

// HasModule reports whether the program has a module of this name.
func (p Program) HasModule(module string) bool { return slices.Contains(p.ModuleNames(), module) }

// HasExampleShop reports whether the program has holon's own module order, and not just a module of that name.
func (p Program) HasExampleShop() bool { return p.publishes(order.WasCreated) }

// HasOrgModule reports whether the program has holon's own module org, and not just a module of that name.
func (p Program) HasOrgModule() bool { return p.publishes(org.WasCreated) }

func (p Program) publishes(topic contract.AnyTopic) bool {
	return slices.ContainsFunc(p.Modules, func(m kernel.Module) bool {
		return slices.ContainsFunc(m.Contract.Topics, func(t contract.AnyTopic) bool { return t != nil && t.Info() == topic.Info() })
	})
}

// NewClient builds a client that makes its calls through a dispatcher, as the given caller. client points to a variable for the result.
// NewClient tries each module until one provides a value of that type, and reports whether any module did.
func (p Program) NewClient(calls *dispatch.Dispatcher, caller contract.Caller, client any) bool {
	return slices.ContainsFunc(p.Modules, func(m kernel.Module) bool {
		part, err := kernel.Part(p.Modules, string(caller), caller, []string{m.Name}, wiring.Populate(client))
		return err == nil && fx.New(fx.NopLogger, fx.Supply(calls, slog.New(slog.DiscardHandler)), part).Err() == nil
	})
}

// ApartFlagHelp is the help text of the flag --apart, which lists modules to run on a separate node.
const ApartFlagHelp = "modules to run on a separate node, such as order or user,payment; repeat the flag for more nodes; other modules stay " +
	"with the gateway; none runs all on one node (default: a node for each module)"

// AssignModulesToNodes distributes the program's modules over nodes, and returns the sorted modules of each node.
//
// Each value of the flag --apart lists the modules of one node. All other modules run on the first node, with the gateway. Without
// values, each module gets its own node, except that the registry stays with the gateway. The value "none" puts all modules on one
// node.
func (p Program) AssignModulesToNodes(apartFlagValues []string) (nodes [][]string, err error) {
	remaining := p.ModuleNames()
	switch {
	case len(apartFlagValues) == 0:
		apartFlagValues = slices.DeleteFunc(p.ModuleNames(), func(name string) bool { return name == "gateway" || name == "registry" })
	case slices.Equal(apartFlagValues, []string{"none"}) && !p.HasModule("none"):
		apartFlagValues = nil
	}
	for _, flag := range apartFlagValues {
		var node []string
		for name := range strings.SplitSeq(flag, ",") {
			name = strings.TrimSpace(name)
			at := slices.Index(remaining, name)
			switch {
			case !p.HasModule(name):
				return nil, fmt.Errorf("--apart %q: unknown module %q; the modules are %s", flag, name, strings.Join(p.ModuleNames(), ", "))
			case name == "gateway":
				return nil, fmt.Errorf("--apart %q: name the modules that leave the gateway's node, not the gateway; all others stay with it", flag)
			case at < 0:
				return nil, fmt.Errorf("--apart names the module %s twice; put each module into one group only", name)
			}
			node, remaining = append(node, name), slices.Delete(remaining, at, at+1)
		}
		slices.Sort(node)
		nodes = append(nodes, node)
	}
	if len(remaining) == 0 { // the program has no gateway
		return nodes, nil
	}
	return slices.Insert(nodes, 0, remaining), nil
}

// version is the program's version, if it was set at link time. The generated Dockerfile sets it, because a Docker build has no Git
// repository from which Go could take a version.
var version string

// Release is the latest release of holon that this source includes. The Makefile reads this line.
const Release = "0.6"

// BuiltVersion returns the version recorded in the binary, or "devel" if there is none. A version set at link time overrides the
// version from Go's build information.
func BuiltVersion() string {
	if version != "" {
		return version
	}
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" && info.Main.Version != "(devel)" {
		return info.Main.Version
	}
	return "devel"
}

// VersionMismatch returns a warning if the go.mod of the running program requires another version of holon than its replace directive
// supplies. That is what "go get holon@VERSION" leaves behind: it reports an upgrade, but does not change the source.
func VersionMismatch() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	return VersionMismatchIn(info.Deps)
}

// VersionMismatchIn is like VersionMismatch, for the dependencies of any binary.
func VersionMismatchIn(dependencies []*debug.Module) string {
	for _, m := range dependencies {
		if m.Path == "holon" && m.Replace != nil && m.Version != m.Replace.Version && !strings.HasPrefix(m.Version, "v0.0.0") { // v0.0.0 is a placeholder
			return fmt.Sprintf("go.mod requires version %s of holon, but its replace directive builds %s: go get cannot upgrade it; run holon get SOURCE instead",
				m.Version, strings.TrimSuffix(m.Replace.Path+"@"+m.Replace.Version, "@(devel)"))
		}
	}
	return ""
}

// GoModulePath returns the path of the program's Go module without the major version, or "" if the build does not record it. It
// distinguishes programs from each other, and stays the same across releases and renames of the binary.
func GoModulePath() string {
	info, ok := debug.ReadBuildInfo()
	if !ok || info.Main.Path == "command-line-arguments" {
		return ""
	}
	return majorVersionPattern.ReplaceAllString(info.Main.Path, "")
}

var majorVersionPattern = regexp.MustCompile(`[/.]v[0-9]+$`)
