package contract

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
)

// Caller identifies the source of a call. It is the name of a module, [Gateway] or [Node].
type Caller string

// The callers that are not ordinary modules.
const (
	// Gateway is the caller when an HTTP route calls a method.
	Gateway Caller = "gateway"
	// Node is the caller of a method when an operator's command makes the call.
	Node Caller = "node"
)

// Method describes one method of a module, with the request type Req and the reply type Resp. Values of both types must survive being
// sent to another process; docs/reference/calls.md has the rules.
type Method[Req, Resp any] struct {
	// Name has the form "<module>.<verb>" in snake_case. It must be unique in the program.
	Name string
	// Idempotent declares that a second call with the same request has no further effect. holon may then retry a call whose reply was
	// lost.
	Idempotent bool
	// Callers lists the callers that may call the method. A program can add more with modules.Module.Allow and modules.Module.Grant.
	Callers []Caller
	// OpenToAllNodes marks a read-only method that shows state to operators, and whose reply every node may see. Any node of the cluster may
	// call such a method, with [Node] as the caller. Even a node that may not send commands to other nodes can do so.
	//
	// If the method does change something, it must check its caller with the identity of the calling node.
	OpenToAllNodes bool
}

// Info returns the method's description without type parameters.
func (m Method[Req, Resp]) Info() Info {
	return Info{
		Name: m.Name, Idempotent: m.Idempotent, Callers: slices.Clone(m.Callers), OpenToAllNodes: m.OpenToAllNodes,
		Req: reflect.TypeFor[Req](), Resp: reflect.TypeFor[Resp](),
	}
}

// Info describes a [Method] without type parameters, so that different methods can be kept in one list.
type Info struct {
	Name           string
	Idempotent     bool
	Callers        []Caller
	OpenToAllNodes bool
	Req, Resp      reflect.Type
}

// Module returns the name of the module that owns the method, which is the part of Name before the dot.
func (i Info) Module() string { return modulePrefix(i.Name) }

// Allows reports whether c is one of the method's Callers.
func (i Info) Allows(c Caller) bool { return slices.Contains(i.Callers, c) }

// Described is implemented by every [Method], whatever its type parameters, so that different methods can be kept in one list.
type Described interface{ Info() Info }

// Contract lists the methods and topics that a module offers to other modules.
//
// Major is the contract's major version. Raise it only for an incompatible change, because calls are routed only between nodes that
// have the same major version.
type Contract struct {
	Module  string
	Major   int
	Methods []Described
	// Topics lists the kinds of events that the module publishes.
	Topics []AnyTopic
	// Former lists earlier major versions of the contract, which the module still serves for nodes that have not been upgraded. These
	// versions have methods but no topics.
	//
	// Each version lists all of its methods. A method that has not changed is listed in every version that has it, and a method whose
	// types change needs a new name.
	Former []Contract
}

// Majors returns each major version that the module serves as a separate contract, the oldest first.
func (c Contract) Majors() []Contract {
	out := append(slices.Clone(c.Former), c)
	out[len(out)-1].Former = nil
	slices.SortFunc(out, func(a, b Contract) int { return cmp.Compare(a.Major, b.Major) })
	return out
}

// Infos returns the descriptions of the contract's methods, sorted by name. It includes the methods of earlier major versions that are
// still served. A method that several versions have unchanged appears once.
func (c Contract) Infos() []Info {
	out := make([]Info, 0, len(c.Methods))
	for _, major := range c.Majors() {
		earlier := out
		for _, m := range major.Methods {
			if info := m.Info(); !slices.ContainsFunc(earlier, func(e Info) bool { return reflect.DeepEqual(e, info) }) {
				out = append(out, info)
			}
		}
	}
	slices.SortFunc(out, func(a, b Info) int { return strings.Compare(a.Name, b.Name) })
	return out
}
