package credentials

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/contract"
	"holon/transport/trust"
)

// selfSigned returns the modules for the certificate of a node that can sign any: all that may move to it. The gateway does not move.
func selfSigned(s *settings.Settings) []string {
	return slices.DeleteFunc(slices.Clone(s.Program.Names()), func(m string) bool { return m == string(contract.Gateway) && !s.Runs(m) })
}

// Allows returns nil if the node's certificate names a module, and otherwise an *exit.Error that says how to get one that does.
func (c Credentials) Allows(module string) error {
	b, err := c.source.Bundle()
	if err != nil {
		return fmt.Errorf("read the node's certificate: %w", err)
	}
	if slices.Contains(b.Modules, module) {
		return nil
	}
	wider := slices.Sorted(slices.Values(append(slices.Clone(b.Modules), module)))
	switch {
	case c.porter != nil || c.Secret:
		return lacksModule(b, module, "start a node with -m "+module)
	case c.own == "":
		return lacksModule(b, module, bundleCommand(b, wider)+"   (or ask whoever makes its bundle), and restart the node with the new bundle")
	}
	command := tokenCommand(wider)
	if b.Operator {
		command += " --operator"
	}
	// Without its certificate, a container that was made anew would take another name, and leave out the modules that have moved to it.
	return lacksModule(b, module, fmt.Sprintf("where the cluster was started: %s\n"+
		"    then stop node %s, remove %s on its machine, and start it with its old -m, --name %[2]s, --join and that token", command, b.Node, c.own))
}

func lacksModule(b *trust.Bundle, module, next string) error {
	holder := "node " + b.Node
	if group := b.Group(); group != "" {
		holder = "group " + group
	}
	return &exit.Error{Code: exit.Config, Text: fmt.Sprintf("the certificate of %s is for %s, and not for the module %s", holder, listed(b.Modules), module), Next: next}
}

// tokenCommand creates a token for a node with these modules. For a node without any, the operator names those that may move to it.
func tokenCommand(modules []string) string {
	return "holon token create -m " + cmp.Or(strings.Join(modules, ","), "MODULES")
}

func listed(modules []string) string { return cmp.Or(strings.Join(modules, ", "), "no module") }
