package kernel

import (
	"database/sql"
	"fmt"
	"log/slog"
	"reflect"
	"slices"

	"go.uber.org/fx"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/storage"
	"holon/transport/contract"
)

// Complete returns a copy of the modules with the Needs, Subscribers, topics and watched topics that follow from their parts.
//
// To Needs it adds each module whose client a constructor takes, unless the parameter is optional or the module is in Uses. It removes a
// name that is also in Uses, if no module in all has that name. From Uses it removes each module that has none of the used interfaces.
func Complete(all []Module) []Module {
	out := slices.Clone(all)
	clients := newClientFinder(all)
	for i, m := range all {
		_, watched := m.provideOnDemand(all, m.Implementation, Watchers)
		_, watchedByRoutes := m.provideOnDemand(all, m.routes(), routeWatchers)
		out[i].Watches = AddTopics(m.Watches, watched...)
		out[i].RouteWatches = AddTopics(m.RouteWatches, watchedByRoutes...)
		out[i].Needs = clients.needsOf(m, clients.offers[i])
		out[i].Uses = slices.DeleteFunc(slices.Clone(m.Uses), func(name string) bool { return m.getsOnlyStandIns(all, name) })
		out[i].Subscribers = activeSubscribers(all, m.Subscribers)
		out[i] = withTenantSchedules(all, out[i], clients.offers[i])
		out[i] = withReplyEraser(all, out[i], clients.offers[i])
	}
	return out
}

// getsOnlyStandIns reports whether m uses interfaces of the named module, and the program has none of them. The program then lacks that
// module, or has its own of the same name.
func (m Module) getsOnlyStandIns(all []Module, name string) bool {
	used := slices.DeleteFunc(slices.Clone(m.OnDemand), func(v OnDemand) bool { return v.StandsInFor != name })
	other, _ := findModule(all, name) // a missing module has no client
	return len(used) > 0 && !slices.ContainsFunc(used, func(v OnDemand) bool { return other.clientSatisfiesType(v.Key) })
}

// clientFinder finds the modules whose clients a constructor takes. offers and clientTypes have an element for each module in all.
type clientFinder struct {
	all         []Module
	offers      []wiring.Usage
	clientTypes []reflect.Type
}

func newClientFinder(all []Module) clientFinder {
	f := clientFinder{all: all}
	for _, m := range all {
		offer := wiring.InspectOptions(m.Implementation)
		f.offers = append(f.offers, offer)
		f.clientTypes = append(f.clientTypes, m.clientConstructor().ClientType())
	}
	return f
}

// needsOf returns the completed Needs of a module.
func (f clientFinder) needsOf(m Module, offer wiring.Usage) []string {
	names := Names(f.all)
	isUsedButAbsent := func(name string) bool { return slices.Contains(m.Uses, name) && !slices.Contains(names, name) }
	needs := slices.DeleteFunc(slices.Clone(m.Needs), isUsedButAbsent)
	surface := wiring.InspectOptions(m.routes())
	notNeeded := slices.Concat(offer.Optional, surface.Optional)
	for _, key := range slices.Concat(offer.ExternalDependencies(), surface.Takes) {
		if key.Type == nil || slices.Contains(notNeeded, key) {
			continue
		}
		owners := f.ownersOf(key)
		if len(owners) != 1 {
			continue
		}
		owner := owners[0]
		isListed := slices.Contains(needs, owner) || slices.Contains(m.Uses, owner)
		if owner != m.Name && !isListed {
			needs = append(needs, owner)
		}
	}
	return needs
}

// ownersOf returns the names of the modules whose client satisfies a parameter.
func (f clientFinder) ownersOf(key wiring.Key) (owners []string) {
	for i, m := range f.all {
		t := f.clientTypes[i]
		isSamePackage := t != nil && t.PkgPath() == key.Type.PkgPath()
		if isSamePackage && m.clientSatisfiesType(key) { // compare the packages first, which is faster
			owners = append(owners, m.Name)
		}
	}
	return owners
}

// activeSubscribers returns a module's subscribers, without the optional ones that have no publisher in the program.
func activeSubscribers(all []Module, listed []contract.Subscriber) []contract.Subscriber {
	listed = slices.Clone(listed)
	isPublished := func(t contract.AnyTopic) bool { return t == nil || IsPublished(all, t) }
	return slices.DeleteFunc(listed, func(s contract.Subscriber) bool { return s.Optional && !slices.ContainsFunc(s.Topics, isPublished) })
}

// IsPublished reports whether a module has a topic with the name and the type of t. Another schema counts too, so that the publisher's
// outbox refuses it.
func IsPublished(all []Module, t contract.AnyTopic) bool {
	isSame := func(own contract.AnyTopic) bool {
		return own != nil && own.Info().Name == t.Info().Name && own.Info().Event == t.Info().Event
	}
	return slices.ContainsFunc(all, func(m Module) bool { return slices.ContainsFunc(m.Contract.Topics, isSame) })
}

// FindOrAddSubscriber replaces list with a copy, and returns its subscriber with the name of s. If there is none, it adds s.
func FindOrAddSubscriber(list *[]contract.Subscriber, s contract.Subscriber) *contract.Subscriber {
	*list = slices.Clone(*list)
	i := slices.IndexFunc(*list, func(other contract.Subscriber) bool { return other.Name == s.Name })
	if i < 0 {
		i = len(*list)
		*list = append(*list, s)
	}
	return &(*list)[i]
}

// databaseKeys lists the types as which a module's own code takes its database.
var databaseKeys = []wiring.Key{wiring.KeyOf[*sql.DB](), wiring.KeyOf[*storage.DB](), wiring.KeyOf[*moduledb.DB]()}

// impliedStorage returns a database in which a module's handlers, flows and schedules record their work, or nil if it has or needs none.
//
// A module whose own code takes a database gets none, because it has probably forgotten its migrations. It gets an error instead.
func impliedStorage(m Module) fx.Option {
	usage := wiring.InspectOptions(m.Implementation)
	isDatabase := func(k wiring.Key) bool { return slices.Contains(databaseKeys, k) }
	hasStorage := slices.Contains(usage.Provides, wiring.KeyOf[*moduledb.DB]())
	kinds := wiring.NotesOf[*wiring.Kind](usage)
	recordsWork := slices.Contains(kinds, EventHandlers) || slices.Contains(kinds, Schedules) || // a flow has handlers too
		slices.Contains(kinds, ErasureHooks)
	takesDatabase := slices.ContainsFunc(usage.ExternalDependencies(), isDatabase)
	if !recordsWork || hasStorage || takesDatabase {
		return nil
	}
	return Storage(nil, "")
}

// hasDatabase reports whether the module declares a database, or gets one from impliedStorage.
func (m Module) hasDatabase() bool {
	return slices.Contains(wiring.InspectOptions(m.Implementation, impliedStorage(m)).Provides, wiring.KeyOf[*moduledb.DB]())
}

// mayShareKeysWithJobs reports whether a job may bring the idempotency key of a request to a module. That is so if modules may call it, or
// if it handles events. Only the events of holon's own accounts are known to carry no keys.
func mayShareKeysWithJobs(m Module, all []Module) bool {
	grants, allows := callersAddedByProgram(all)
	isCalledByModules := func(method contract.Info) bool {
		callers := slices.Concat(method.Callers, grants[method.Name], allows[method.Name])
		return slices.ContainsFunc(callers, func(c contract.Caller) bool { return c != contract.Gateway })
	}
	mayCarryKeys := func(t contract.AnyTopic) bool { return t.Info().Event.PkgPath() != "holon/modules/user" }
	return slices.ContainsFunc(m.Contract.Infos(), isCalledByModules) ||
		slices.ContainsFunc(m.Subscribers, func(s contract.Subscriber) bool { return slices.ContainsFunc(s.Topics, mayCarryKeys) })
}

// forbiddenCallsHint takes the names of the calling and the called module.
const forbiddenCallsHint = "in the list of modules, add .Grant(METHOD, %[1]q) to module %[2]s for a call from a job, step or schedule, which has no user; " +
	"for a call on behalf of a request's user, add .Allow(METHOD, %[1]q), or add %[1]s to the method's //holon:callers= and run go generate ./..."

// warnAboutForbiddenCalls logs a warning for each module on this node that takes the client of another module, but may call none of its
// methods. Without the warning, a forgotten callers= option would show only in a failed request.
func (p Placement) warnAboutForbiddenCalls(log *slog.Logger) {
	grants, allows := callersAddedByProgram(p.All)
	for _, m := range p.All {
		if !slices.Contains(p.Placed, m.Name) {
			continue
		}
		takenByRoutes := wiring.InspectOptions(m.routes()).Takes
		taken := wiring.InspectOptions(m.Implementation).ExternalDependencies()
		for _, need := range m.Needs {
			callee, err := findModule(p.All, need)
			mayCall := func(method contract.Info) bool {
				return slices.Contains(slices.Concat(method.Callers, grants[method.Name], allows[method.Name]), contract.Caller(m.Name))
			}
			if err != nil || slices.ContainsFunc(callee.Contract.Infos(), mayCall) {
				continue
			}
			isTakenByOffer := slices.ContainsFunc(taken, callee.clientSatisfiesType)
			isTakenOnlyByRoutes := !isTakenByOffer && slices.ContainsFunc(takenByRoutes, callee.clientSatisfiesType)
			if !isTakenOnlyByRoutes { // routes call as the gateway
				log.Warn("a module may call no method of a module that it needs: its calls will fail", "module", m.Name, "needs", need,
					"hint", fmt.Sprintf(forbiddenCallsHint, m.Name, need))
			}
		}
	}
}
