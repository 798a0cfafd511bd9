package kernel

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go.uber.org/dig"

	"holon/modules/erasure"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/deploy/release"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/runtime/work/eventlog"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/modules/storage/steps"
	"holon/transport/events"
	"holon/transport/status"
)

// partByResult returns the name of the part whose constructor must return the type typeKey, if p has such a part.
func (p *modulePart) partByResult(typeKey wiring.Key) (name string, ok bool) {
	for _, kind := range wiring.NotesOf[*wiring.Kind](p.usage) {
		if kind.Result == typeKey {
			return kind.Name, true
		}
	}
	return "", false
}

// storageKeys lists the types that a module's constructors can take only if the module has a database.
var storageKeys = []wiring.Key{
	wiring.KeyOf[*storage.DB](), wiring.KeyOf[*moduledb.DB](), wiring.KeyOf[*eventlog.Log](), wiring.KeyOf[*events.Outbox](),
	wiring.KeyOf[*idempotency.Store](), wiring.KeyOf[*release.Store](), wiring.KeyOf[recordsDB](), wiring.KeyOf[*erasure.Eraser](),
}

// addDatabase is the advice for a module that lacks a database.
const addDatabase = "add modules.Database(migrations), or modules.Database(nil) if it needs no tables"

// adviceForRawOptions is added to an error of fx that holon cannot explain, if the module has options of fx.
const adviceForRawOptions = "holon cannot see what an option of fx takes: for another module's client, add modules.Needs with that module's " +
	"name, or give the constructor to modules.New without fx.Provide. A value that another module provides with fx does not reach this one"

// explainFxError rewrites an error from fx so that it names the module at fault and the remedy. parts lists the module implementations
// and HTTP routes that the failed fx.App contained, and available the values that they got from the node.
func (l *wiringLayout) explainFxError(parts []*modulePart, available []wiring.Key, err error) error {
	cause := dig.RootCause(err)
	title := "the node"
	if len(parts) == 1 {
		title = parts[0].title
	}
	if _, isGraphAtFault := errors.AsType[dig.Error](cause); !isGraphAtFault {
		switch {
		case len(parts) != 1 || !parts[0].hasOwnApp:
			return cause
		case status.From(cause).Reason == "storage_closed":
			return fmt.Errorf("%s uses its database in a constructor, before it is open: move that into the Start of a worker (modules.Run)", title)
		default:
			return fmt.Errorf("%s: %w", title, cause)
		}
	}
	// The results hold only the text of a dig.Error, because dig.RootCause would otherwise drop the advice in an outer app.
	if dig.IsCycleDetected(err) {
		return fmt.Errorf("%s has a cycle of constructors: remove one of these arguments\n\t%s", title, cause.Error())
	}
	for _, p := range parts {
		available = slices.Concat(available, p.usage.Public)
	}
	var texts []string
	for _, p := range parts {
		texts = append(texts, l.explainFaults(p, available)...)
	}
	if texts == nil {
		texts = []string{title + ": " + cause.Error()}
		if slices.ContainsFunc(parts, func(p *modulePart) bool { return p.usage.HasRaw }) {
			texts = append(texts, adviceForRawOptions)
		}
	}
	return errors.New(strings.Join(slices.Compact(texts), "\n"))
}

// explainFaults returns advice for the faults in p of the kind that fx meets first.
func (l *wiringLayout) explainFaults(p *modulePart, available []wiring.Key) (texts []string) {
	for _, t := range p.usage.NonConstructors {
		texts = append(texts, p.explainNonConstructor(t))
	}
	duplicates := p.usage.DuplicateProvides()
	if slices.Contains(duplicates, storageKeys[0]) {
		duplicates = storageKeys[:1] // a second database doubles many types, with one cause
	}
	for _, typeKey := range duplicates {
		texts = append(texts, p.explainDuplicateProvider(typeKey))
	}
	if texts != nil {
		return texts
	}
	for _, typeKey := range p.usage.MissingDependencies(available) {
		texts = append(texts, l.explainMissingDependency(p, typeKey))
	}
	return texts
}

// explainMissingDependency returns advice for a module whose constructor needs the type typeKey, which nothing provides. It tries the most
// specific causes first.
func (l *wiringLayout) explainMissingDependency(p *modulePart, typeKey wiring.Key) string {
	takes := fmt.Sprintf("%s takes %v", p.title, typeKey)
	for _, m := range l.placement.All {
		client := wiring.InspectOptions(wiring.Provide(m.Client))
		if len(client.Provides) > 0 && slices.Contains(p.usage.Provides, client.Provides[0]) && slices.Contains(client.Takes, typeKey) {
			return fmt.Sprintf("the client of module %s takes %v, which its callers do not have: the first argument of modules.Serve takes only an rpc.Link", m.Name, typeKey)
		}
	}
	if text := l.explainMissingClient(p, typeKey); text != "" {
		return text
	}
	if strings.HasPrefix(typeKey.String(), "*events.Feed[") {
		return takes + ", which nothing provides: add modules.Feed with the feed's topics"
	}
	if slices.Contains(l.surfaces, p) {
		return takes + explainMissingValueOfRoutes(typeKey)
	}
	if option, ok := p.partByResult(typeKey); ok {
		return fmt.Sprintf("%s gives %s a constructor that does not return %v: change its result type", p.title, option, typeKey)
	}
	if slices.Contains(storageKeys, typeKey) {
		return p.title + " uses a database or events but has no storage: " + addDatabase
	}
	if typeKey == wiring.KeyOf[*sql.DB]() {
		return takes + ", which nothing provides: " + addDatabase
	}
	if typeKey == wiring.KeyOf[*steps.Store]() {
		return takes + ", but has no flow: add modules.Flow, or call a method of the flow's module"
	}
	if typeKey == wiring.KeyOf[context.Context]() {
		return takes + ", which constructors do not get: move the work that needs one into the Start of a worker (modules.Run)"
	}
	var owners []string
	for _, m := range l.placement.All {
		switch {
		case m.Settings != nil && reflect.TypeOf(m.Settings()) == typeKey.Type:
			return fmt.Sprintf("%s, the settings of module %s: declare settings of its own with modules.Settings", takes, m.Name)
		case slices.Contains(wiring.InspectOptions(m.Implementation).Provides, typeKey):
			owners = append(owners, m.Name)
		}
	}
	if owners != nil {
		return fmt.Sprintf("%s, which belongs to module %s: give it a constructor of its own, or call a method of the owner's contract",
			takes, strings.Join(owners, " and module "))
	}
	for _, own := range p.usage.Provides {
		if own.Type != nil && typeKey.Type.Kind() == reflect.Interface && own.Type.Implements(typeKey.Type) {
			return fmt.Sprintf("%s but provides %v: return the interface", takes, own)
		}
		if own.Type != nil && (own.Type == reflect.PointerTo(typeKey.Type) || typeKey.Type == reflect.PointerTo(own.Type)) {
			return fmt.Sprintf("%s but provides %v: use the same type in both places", takes, own)
		}
	}
	return takes + ", which nothing provides: " + adviceForMissingValue(typeKey)
}

// explainMissingValueOfRoutes says why the function of modules.Routes cannot take the type typeKey, and what to do instead.
func explainMissingValueOfRoutes(typeKey wiring.Key) string {
	missing := "the results of the module's constructors"
	if typeKey == wiring.KeyOf[*sql.DB]() || slices.Contains(storageKeys, typeKey) {
		missing = "the module's database"
	}
	return ", but routes run on the gateway's node, which does not have " + missing + ": move that work into a method of the module, and let " +
		"the route call it through the contract's interface, such as Service. Routes can take only such interfaces, Settings and a Feed"
}

func adviceForMissingValue(typeKey wiring.Key) string {
	const addConstructor = "add its constructor to modules.New"
	if typeKey.Type.Kind() == reflect.Interface {
		return "if it is a module's contract, add that module to the list of modules; otherwise " + addConstructor
	}
	return addConstructor
}

// explainMissingClient explains why a module's constructor cannot get typeKey, a type from another module's contract. It returns "" if typeKey is
// not such a type.
func (l *wiringLayout) explainMissingClient(p *modulePart, typeKey wiring.Key) string {
	for _, m := range l.placement.All {
		client := m.clientConstructor()
		isContractInterface := typeKey.Name == "" && client.IsContractInterface(typeKey.Type)
		switch {
		case m.clientSatisfiesType(typeKey):
			return fmt.Sprintf("%s takes %v: add modules.Needs(%q)", p.title, typeKey, m.Name)
		case isContractInterface && slices.Contains(p.usage.Provides, wiring.Key{Type: client.ClientType()}):
			return fmt.Sprintf("%s takes %v, which the client of module %s does not implement: run go generate ./..., or add the methods to "+
				"a hand-written client. If the interface is not for calls, add its constructor to modules.New", p.title, typeKey, m.Name)
		}
	}
	return ""
}

// explainDuplicateProvider returns advice for a module whose fx options provide the type typeKey twice.
func (p *modulePart) explainDuplicateProvider(typeKey wiring.Key) string {
	if slices.Contains(storageKeys, typeKey) {
		return p.title + " has more than one of modules.Database and Adopt: a module has one database"
	}
	return fmt.Sprintf("%s provides %v twice: remove one constructor, or give its result another type", p.title, typeKey)
}

// explainNonConstructor returns advice for a module that passes a value of type t where fx expects a constructor.
func (p *modulePart) explainNonConstructor(t reflect.Type) string {
	for _, typeKey := range p.usage.ExternalDependencies() {
		if option, ok := p.partByResult(typeKey); ok {
			return fmt.Sprintf("%s gives %s a value of type %v: give it a constructor that returns %v", p.title, option, t, typeKey)
		}
	}
	return fmt.Sprintf("%s has a value of type %v where a constructor must be: give a function that returns the value (New, not New())", p.title, t)
}
