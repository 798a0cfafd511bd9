package kernel

import (
	"slices"
	"strings"

	"holon/modules/runtime/deploy/release"
	"holon/transport/runtime/encoding/shape"
	"holon/transport/runtime/encoding/wiretype"
)

// faults returns the mistakes in the program's own code for which a start is refused, whatever its data. They cover the modules of other
// nodes too, which this node may call or be given. Only its own name accepts a fault, so dev refuses what run does.
func (p Placement) faults() (found []release.Finding) {
	for _, m := range p.All {
		refuse := func(name, fault, remedy string) {
			found = append(found, release.Finding{Name: m.Name + ":" + name, Level: release.Refused, Module: m.Name, Change: fault, Remedy: remedy})
		}
		if err := shape.Losses(m.Contract); err != nil {
			refuse("types", "values would not arrive whole: "+err.Error(),
				"Change the type, or give the field the tag "+wiretype.LossyTag+" if its loss is meant.")
		}
		if unbound := m.clientConstructor().UnboundMethods(); unbound != nil {
			refuse("client", "the module's client does not bind "+strings.Join(unbound, ", ")+", so a call would panic",
				"Add rpc.Bind to the client's constructor, or generate the client with holon/cmd/generate.")
		}
	}
	release.Accept(found, slices.DeleteFunc(slices.Clone(p.Accept), func(name string) bool { return name == release.AcceptAll }))
	return found
}
