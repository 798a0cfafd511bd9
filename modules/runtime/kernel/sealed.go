package kernel

import "holon/modules/broker"

// Sealed is a [Module] as its author holds it, with only the fields that authors use. modules.Module is defined by it.
type Sealed sealed

type sealed = struct {
	Name            string
	InboundAdapters map[string]broker.Adapter

	module Module
}

// Seal hides the other fields of a module.
func Seal(m Module) Sealed {
	return Sealed{Name: m.Name, InboundAdapters: m.InboundAdapters, module: m}
}

// Open returns the module inside a modules.Module.
func Open[M ~sealed](m M) Module {
	s := Sealed(m)
	s.module.Name = s.Name
	s.module.InboundAdapters = s.InboundAdapters
	return s.module
}

// OpenAll is like [Open], for a list.
func OpenAll[M ~sealed](all ...M) []Module {
	opened := make([]Module, len(all))
	for i, m := range all {
		opened[i] = Open(m)
	}
	return opened
}
