package contract

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
)

// Caller names the source of a call: a module, [Gateway] or [Node].
type Caller string

const (
	// Gateway is the caller of every HTTP route.
	Gateway Caller = "gateway"
	// Node is the caller of an operator's commands.
	Node Caller = "node"
)

// Method describes one method of a module. Req and Resp must pass [ValidatePlain]: they have exported fields of plain types, and nothing that is
// valid in only one process.
type Method[Req, Resp any] struct {
	// Name is "<module>.<verb>" in snake_case, unique in the binary.
	Name string
	// Idempotent says that a second call has no further effect, so a call whose reply was lost may be retried.
	Idempotent bool
	// Callers lists who may call the method. A program can add more with modules.Module.Allow and Grant.
	Callers []Caller
	// Looks marks a method that only shows an operator what all nodes may know. Any node of the cluster may call it as [Node], even one
	// that may not send commands to others. A method that does more than show must check its caller with rpc.PeerOf.
	Looks bool
}

// Info returns the description in a form without type parameters.
func (m Method[Req, Resp]) Info() Info {
	return Info{
		Name: m.Name, Idempotent: m.Idempotent, Callers: slices.Clone(m.Callers), Looks: m.Looks,
		Req: reflect.TypeFor[Req](), Resp: reflect.TypeFor[Resp](),
	}
}

// Info is a method's description in a form that all methods share.
type Info struct {
	Name       string
	Idempotent bool
	Callers    []Caller
	Looks      bool
	Req, Resp  reflect.Type
}

// Module returns the part of the name before the dot.
func (i Info) Module() string { return modulePrefix(i.Name) }

// Allows reports whether the method's owner consented to this caller.
func (i Info) Allows(c Caller) bool { return slices.Contains(i.Callers, c) }

// Described is any Method.
type Described interface{ Info() Info }

// Contract lists what a module offers to other modules. Raise Major only for a change that is not an addition: nodes route calls only
// between equal majors.
type Contract struct {
	Module  string
	Major   int
	Methods []Described
	// Topics are the kinds of events that the module announces.
	Topics []AnyTopic
	// Former are earlier majors that the module still serves, for nodes that are not upgraded yet. They have only methods. Method names are
	// unique over all majors, so a method whose types change needs a new name.
	Former []Contract
}

// Majors returns each major as a contract of its own, the oldest first.
func (c Contract) Majors() []Contract {
	out := append(slices.Clone(c.Former), c)
	out[len(out)-1].Former = nil
	slices.SortFunc(out, func(a, b Contract) int { return cmp.Compare(a.Major, b.Major) })
	return out
}

// Infos returns the descriptions of the methods of all majors, sorted by name.
func (c Contract) Infos() []Info {
	out := make([]Info, 0, len(c.Methods))
	for _, major := range c.Majors() {
		for _, m := range major.Methods {
			out = append(out, m.Info())
		}
	}
	slices.SortFunc(out, func(a, b Info) int { return strings.Compare(a.Name, b.Name) })
	return out
}
