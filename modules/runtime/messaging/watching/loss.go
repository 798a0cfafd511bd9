package watching

import "holon/transport/runtime/tenancy"

// maxTenantsInLoss limits how many tenants a loss names. A loss of more tenants counts as everyone's.
const maxTenantsInLoss = 4096

// everyone owns the events that have no single tenant, and the losses whose events are unknown.
var everyone tenancy.Tenant

// loss is the set of the tenants whose events an instance has missed. If it contains everyone, it contains nothing else.
type loss map[tenancy.Tenant]struct{}

func (l *loss) add(t tenancy.Tenant) {
	switch {
	case l.isEveryones():
	case t == everyone || len(*l) >= maxTenantsInLoss:
		*l = loss{everyone: {}}
	case *l == nil:
		*l = loss{t: {}}
	default:
		(*l)[t] = struct{}{}
	}
}

func (l *loss) merge(other loss) {
	for t := range other {
		l.add(t)
	}
}

func (l *loss) isEveryones() bool {
	_, ok := (*l)[everyone]
	return ok
}
