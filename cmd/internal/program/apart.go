package program

import (
	"fmt"
	"slices"
	"strings"
)

// ApartFlagHelp is the help text of the flag --apart.
const ApartFlagHelp = "modules of one node, such as order or user,payment; repeat it for more nodes. Other modules stay with the gateway, and none keeps all there " +
	"(default: a node for each module)"

// GroupModules returns the modules of each node, sorted, for the values of the flag --apart. The gateway's node comes first, and has the modules
// that no flag names. Without flags each module has its own node, but the registry stays with the gateway. The value none puts all on one node.
func (p Program) GroupModules(flags []string) (nodes [][]string, err error) {
	rest := p.ModuleNames()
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
			at := slices.Index(rest, name)
			switch {
			case !p.HasModule(name):
				return nil, fmt.Errorf("--apart %q: unknown module %q; the modules are %s", flag, name, strings.Join(p.ModuleNames(), ", "))
			case name == "gateway":
				return nil, fmt.Errorf("--apart %q: name the modules that leave the gateway's node, not the gateway; all others stay with it", flag)
			case at < 0:
				return nil, fmt.Errorf("--apart names the module %s twice; replicas are not supported, so give each module one node", name)
			}
			node, rest = append(node, name), slices.Delete(rest, at, at+1)
		}
		slices.Sort(node)
		nodes = append(nodes, node)
	}
	if len(rest) == 0 { // the program has no gateway
		return nodes, nil
	}
	return slices.Insert(nodes, 0, rest), nil
}
