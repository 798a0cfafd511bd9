package wiring

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go.uber.org/dig"
	"go.uber.org/fx"
)

// Key identifies a value in an fx graph: either a type with an optional name, or a value group.
type Key struct {
	Type        reflect.Type
	Name, Group string
	// MemberType is the type of a value group's members; Type is nil for a group. In fx, groups with the same name and different
	// member types are unrelated.
	MemberType reflect.Type
}

// KeyOf returns the key of the unnamed value of type T.
func KeyOf[T any]() Key { return Key{Type: reflect.TypeFor[T]()} }

// String formats the key. For a type it uses the same format as fx's errors, which MissingKeys and InCycle rely on.
func (k Key) String() string {
	switch {
	case k.Group != "":
		return fmt.Sprintf("the value group %q", k.Group)
	case k.Name != "":
		return fmt.Sprintf("%v[name=%q]", k.Type, k.Name)
	default:
		return k.Type.String()
	}
}

// Usage lists the values that the constructors, decorators and invoked functions in some fx options take and provide. The lists are in
// the order of the options.
type Usage struct {
	Takes, Provides []Key
	// Public lists the provided values that are not marked fx.Private.
	Public []Key
	// nonConstructors holds the type of each argument that was passed as a constructor but provides nothing.
	nonConstructors []reflect.Type

	// unmetTakes lists the values that the options need, except values that a nested fx.Module provides to itself. visibleProvides
	// lists the values that the options provide, except values that a nested fx.Module keeps private.
	unmetTakes, visibleProvides []Key
}

// ExternalKeys returns the values that the fx options need but do not provide themselves. A value group that they need is always
// included, because other options may add members to it.
func (u Usage) ExternalKeys() (external []Key) {
	for _, k := range u.unmetTakes {
		if (k.Group != "" || !slices.Contains(u.visibleProvides, k)) && !slices.Contains(external, k) {
			external = append(external, k)
		}
	}
	return external
}

// Inspect returns the keys that the options take and provide.
//
// Fx reveals a function's parameters only by running the function, and it reports no error if an optional value or a group exists only
// in another app. Inspect therefore reads fx's unexported option types by reflection. TestInspect covers every form of option, so that
// it fails if fx changes them.
func Inspect(options ...fx.Option) Usage {
	var u Usage
	u.addOptions(reflect.ValueOf(options))
	return u
}

// addOptions records which values the options in a slice of fx.Option need and provide.
func (u *Usage) addOptions(list reflect.Value) {
	for _, o := range nonNilElements(list) {
		switch o.Type().Name() {
		case "optionGroup":
			u.addOptions(o)
		case "moduleOption":
			u.addModule(o.FieldByName("options"))
		case "provideOption":
			targets := nonNilElements(o.FieldByName("Targets"))
			u.addConstructors(targets, slices.ContainsFunc(targets, func(t reflect.Value) bool { return t.Type() == reflect.TypeOf(fx.Private) }))
		case "supplyOption":
			u.addConstructors(nonNilElements(o.FieldByName("Targets")), o.FieldByName("Private").Bool())
		case "invokeOption", "decorateOption":
			for _, target := range nonNilElements(o.FieldByName("Targets")) {
				u.addFunction(target)
			}
		case "withLoggerOption":
			u.addFunction(o.FieldByName("constructor").Elem())
		}
	}
}

// addModule records which values a nested fx.Module needs and provides, given its options.
func (u *Usage) addModule(options reflect.Value) {
	var inner Usage
	inner.addOptions(options)
	u.Takes, u.Provides, u.Public = append(u.Takes, inner.Takes...), append(u.Provides, inner.Provides...), append(u.Public, inner.Public...)
	u.unmetTakes, u.visibleProvides, u.nonConstructors = append(u.unmetTakes, inner.ExternalKeys()...), append(u.visibleProvides, inner.Public...), append(u.nonConstructors, inner.nonConstructors...)
}

// addFunction records which values a function needs as parameters, and returns the keys of its results.
func (u *Usage) addFunction(target reflect.Value) []Key {
	takes, results := signatureKeys(target)
	u.Takes, u.unmetTakes = append(u.Takes, takes...), append(u.unmetTakes, takes...)
	return results
}

// addConstructors records which values the arguments of one fx.Provide or fx.Supply need and provide.
func (u *Usage) addConstructors(targets []reflect.Value, private bool) {
	for _, target := range targets {
		results := u.addFunction(target)
		u.Provides, u.visibleProvides = append(u.Provides, results...), append(u.visibleProvides, results...)
		if results == nil && target.Type() != reflect.TypeOf(fx.Private) {
			u.nonConstructors = append(u.nonConstructors, target.Type())
		}
		if !private {
			u.Public = append(u.Public, results...)
		}
	}
}

// nonNilElements returns the concrete values in a slice of interfaces, and skips nil elements.
func nonNilElements(list reflect.Value) (elements []reflect.Value) {
	for i := range list.Len() {
		if e := list.Index(i); !e.IsNil() {
			elements = append(elements, e.Elem())
		}
	}
	return elements
}

// signatureKeys returns the keys of the parameters and the results of a function, an fx.Annotated or a result of fx.Annotate. Any
// other target has no keys, and fx rejects it.
func signatureKeys(target reflect.Value) (params, results []Key) {
	if !target.IsValid() {
		return nil, nil
	}
	switch t := target.Type(); {
	case t.Kind() == reflect.Func:
		return annotations{}.signatureKeys(t)
	case t == reflect.TypeFor[fx.Annotated]():
		params, results = signatureKeys(target.FieldByName("Target").Elem())
		for i, k := range results {
			results[i] = newKey(k.Type, target.FieldByName("Name").String(), target.FieldByName("Group").String(), false)
		}
		return params, results
	case t.Name() == "annotated" && target.FieldByName("Target").Elem().Kind() == reflect.Func:
		return readAnnotations(target).signatureKeys(target.FieldByName("Target").Elem().Type())
	default:
		return nil, nil
	}
}

// annotations holds the changes that fx.Annotate makes to a function's signature.
type annotations struct {
	paramTags, resultTags reflect.Value
	fromTypes             []reflect.Type
	// asTypes holds the types of each fx.As annotation. A nil type stands for fx.Self.
	asTypes [][]reflect.Type
	// hookTakes lists the values that the functions passed to fx.OnStart and fx.OnStop need as parameters.
	hookTakes []Key
}

// readAnnotations extracts the annotations from a result of fx.Annotate.
func readAnnotations(annotated reflect.Value) annotations {
	a := annotations{paramTags: annotated.FieldByName("ParamTags"), resultTags: annotated.FieldByName("ResultTags")}
	for _, annotation := range nonNilElements(annotated.FieldByName("Annotations")) {
		switch annotation = reflect.Indirect(annotation); annotation.Type().Name() {
		case "fromAnnotation":
			a.fromTypes = pointeeTypes(annotation.FieldByName("targets"))
		case "asAnnotation":
			a.asTypes = append(a.asTypes, pointeeTypes(annotation.FieldByName("targets")))
		case "lifecycleHookAnnotation":
			takes, _ := signatureKeys(annotation.FieldByName("Target").Elem())
			a.hookTakes = append(a.hookTakes, takes...)
		}
	}
	return a
}

// pointeeTypes returns the type T for each new(T) in a list, and nil for each fx.Self().
func pointeeTypes(list reflect.Value) (types []reflect.Type) {
	for _, p := range nonNilElements(list) {
		if p.Type() == reflect.TypeOf(fx.Self()) {
			types = append(types, nil)
		} else {
			types = append(types, p.Type().Elem())
		}
	}
	return types
}

// signatureKeys returns the keys of a function's parameters and results, with the annotations applied.
func (a annotations) signatureKeys(fn reflect.Type) (params, results []Key) {
	for i := range fn.NumIn() {
		t, tag := fn.In(i), tagAt(a.paramTags, i)
		if i < len(a.fromTypes) {
			t = a.fromTypes[i]
		}
		if variadic := fn.IsVariadic() && i == fn.NumIn()-1; !variadic || tag != "" {
			params = append(params, typeKeys(t, tag, true)...)
		}
	}
	for i := range fn.NumOut() {
		if fn.Out(i) != reflect.TypeFor[error]() {
			for _, t := range a.resultTypes(i, fn.Out(i)) {
				results = append(results, typeKeys(t, tagAt(a.resultTags, i), false)...)
			}
		}
	}
	return append(params, a.hookTakes...), results
}

// resultTypes returns the types under which the function's result i is provided.
func (a annotations) resultTypes(i int, declared reflect.Type) (types []reflect.Type) {
	for _, as := range a.asTypes {
		if i < len(as) && as[i] != nil {
			types = append(types, as[i])
		} else {
			types = append(types, declared)
		}
	}
	if types == nil {
		return []reflect.Type{declared}
	}
	return types
}

// tagAt returns element i of the list of fx.ParamTags or fx.ResultTags, or "" if there is no such element.
func tagAt(tags reflect.Value, i int) reflect.StructTag {
	if !tags.IsValid() || i >= tags.Len() {
		return ""
	}
	return reflect.StructTag(tags.Index(i).String())
}

// typeKeys returns the key of a parameter or result of type t. For a parameter that embeds fx.In, or a result that embeds fx.Out, it
// returns the keys of the fields instead.
func typeKeys(t reflect.Type, tag reflect.StructTag, isParam bool) (found []Key) {
	if hasFields := isParam && dig.IsIn(t) || !isParam && dig.IsOut(t); !hasFields {
		return []Key{newKey(t, tag.Get("name"), tag.Get("group"), isParam)}
	}
	for f := range t.Fields() {
		if f.IsExported() {
			found = append(found, typeKeys(f.Type, f.Tag, isParam)...)
		}
	}
	return found
}

// newKey returns the key of a parameter or result with the given name and group tags. A group is taken as a slice, but provided as a
// single value or as a flattened slice. All three forms get the same key.
func newKey(t reflect.Type, name, group string, isParam bool) Key {
	group, flags, _ := strings.Cut(group, ",")
	if group == "" {
		return Key{Type: t, Name: name}
	}
	if t != nil && t.Kind() == reflect.Slice && (isParam || strings.Contains(flags, "flatten")) {
		t = t.Elem()
	}
	return Key{Group: group, MemberType: t}
}

// RootCause returns the underlying cause of an error from fx, without the chain of constructors that led to it.
func RootCause(err error) error {
	cause := dig.RootCause(err)
	if _, isDigError := errors.AsType[dig.Error](cause); isDigError {
		return errors.New(cause.Error()) // as a dig.Error, it would lose the caller's added text in an outer app's RootCause
	}
	return cause
}

// MissingKeys returns the dependencies that an error of fx reports as missing, among the values in ExternalKeys. cause must be a
// result of RootCause.
func (u Usage) MissingKeys(cause error) []Key {
	text, ok := strings.CutPrefix(cause.Error(), "missing type")
	if !ok {
		return nil
	}
	_, text, _ = strings.Cut(text, ": ")
	var names []string
	for entry := range strings.SplitSeq(text, "; ") {
		name, _, _ := strings.Cut(entry, " (did you mean")
		names = append(names, name)
	}
	return slices.DeleteFunc(u.ExternalKeys(), func(k Key) bool { return !slices.Contains(names, k.String()) })
}

// DuplicateKeys returns the keys that the options provide more than once. It returns nil if cause is another kind of error.
func (u Usage) DuplicateKeys(cause error) (duplicates []Key) {
	if !strings.HasPrefix(cause.Error(), "already provided") {
		return nil
	}
	for i, k := range u.Provides {
		if k.Group == "" && slices.Contains(u.Provides[:i], k) {
			duplicates = append(duplicates, k)
		}
	}
	return duplicates
}

// NonConstructorType returns the type of the value that the options pass in place of a constructor. It returns nil if cause is another
// kind of error.
func (u Usage) NonConstructorType(cause error) reflect.Type {
	for _, t := range u.nonConstructors {
		if text := cause.Error(); strings.HasSuffix(text, "(type "+t.String()+")") || text == t.String()+" must provide at least one non-error type" {
			return t
		}
	}
	return nil
}

// InCycle reports whether cause is a dependency cycle that includes one of the options' constructors.
func (u Usage) InCycle(cause error) bool {
	return strings.Contains(cause.Error(), "\n\tdepends on ") &&
		slices.ContainsFunc(u.Provides, func(k Key) bool { return strings.Contains(cause.Error(), " "+k.String()+" provided by ") })
}
