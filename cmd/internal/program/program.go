package program

import (
	"fmt"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"

	"holon/modules"
	"holon/modules/broker"
)

// Program is what makes one binary different from another. It is handed in, so that tests run on a list of modules of
// their own.
type Program struct {
	Name string
	// Version is that of the release; the command line fills in what the build knows where there is none.
	Version string
	Modules []modules.Module
	// Commands are those that the program adds.
	Commands []Command
	// Brokers are the kinds that outlets and inlets may name.
	Brokers []broker.Kind
}

// ModuleNames are those of the modules, sorted.
func (p Program) ModuleNames() []string { return modules.Names(p.Modules) }

// HasModule reports whether a module of this name is among them.
func (p Program) HasModule(module string) bool { return slices.Contains(p.ModuleNames(), module) }

// ApartFlagHelp is the help text of the flag --apart.
const ApartFlagHelp = "modules to run on a separate node, such as order or user,payment; repeat the flag for more nodes; other modules stay " +
	"with the gateway; none runs all on one node (default: a node for each module)"

// GroupModules returns the modules of each node, sorted, for the values of the flag --apart. The gateway's node comes first, and has the modules
// that no flag names. Without flags each module has its own node, but the registry stays with the gateway. The value none puts all on one node.
func (p Program) GroupModules(flags []string) (nodes [][]string, err error) {
	remaining := p.ModuleNames()
	switch {
	case len(flags) == 0:
		flags = slices.DeleteFunc(p.ModuleNames(), func(name string) bool { return name == "gateway" || name == "registry" })
	case slices.Equal(flags, []string{"none"}) && !p.HasModule("none"):
		flags = nil
	}
	for _, flag := range flags {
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
				return nil, fmt.Errorf("--apart names the module %s twice; replicas are not supported, so give each module one node", name)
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

// version is set at link time by the Dockerfile of holon new deploy, whose build has no repository.
var version string

// Release is the latest release of holon that this source includes. The Makefile reads this line.
const Release = "0.3"

// BuiltVersion is the version that the linker was given, or that Go stamps into what is built from a repository or by go install.
func BuiltVersion() string {
	if version != "" {
		return version
	}
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" && info.Main.Version != "(devel)" {
		return info.Main.Version
	}
	return "devel"
}

// Identity tells this program from others, and stays the same when its file is renamed or a new release is built: it is the path of its Go
// module without the major version. It is empty where the build does not say.
func Identity() string {
	info, ok := debug.ReadBuildInfo()
	if !ok || info.Main.Path == "command-line-arguments" {
		return ""
	}
	return majorVersionPattern.ReplaceAllString(info.Main.Path, "")
}

var majorVersionPattern = regexp.MustCompile(`[/.]v[0-9]+$`)
