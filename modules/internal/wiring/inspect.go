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

// Key is what fx finds a value by: a type with an optional name, or a value group.
type Key struct {
	Type        reflect.Type
	Name, Group string
	// MemberType is the type of a group's values, and Type is nil then: groups of one name and different types have nothing in common.
	MemberType reflect.Type
}

// KeyOf is the key of a type without a name.
func KeyOf[T any]() Key { return Key{Type: reflect.TypeFor[T]()} }

// String writes a type as fx does in its errors.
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

// Usage is what the constructors, decorators and invoked functions of some options take and provide, in the order of the options.
type Usage struct {
	Takes, Provides []Key
	// Public is the part of Provides that is not marked fx.Private.
	Public []Key
	// nonConstructors are the types of what is given as a constructor and provides nothing.
	nonConstructors []reflect.Type

	// unmetTakes is Takes without what a nested fx.Module provides to itself, and visible is Provides without what such a module keeps private.
	unmetTakes, visibleProvides []Key
}

// ExternalKeys returns what the options take and do not provide. A value group is always open, because others may add to it.
func (u Usage) ExternalKeys() (external []Key) {
	for _, k := range u.unmetTakes {
		if (k.Group != "" || !slices.Contains(u.visibleProvides, k)) && !slices.Contains(external, k) {
			external = append(external, k)
		}
	}
	return external
}

// Inspect looks into options. Fx reports what a function takes only by running it, and an optional value or a group that another app has
// would go missing without an error. So Read uses the names of fx's private types; TestInspect has every form of option.
func Inspect(options ...fx.Option) Usage {
	var u Usage
	u.addOptions(reflect.ValueOf(options))
	return u
}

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

func (u *Usage) addModule(options reflect.Value) {
	var inner Usage
	inner.addOptions(options)
	u.Takes, u.Provides, u.Public = append(u.Takes, inner.Takes...), append(u.Provides, inner.Provides...), append(u.Public, inner.Public...)
	u.unmetTakes, u.visibleProvides, u.nonConstructors = append(u.unmetTakes, inner.ExternalKeys()...), append(u.visibleProvides, inner.Public...), append(u.nonConstructors, inner.nonConstructors...)
}

// addFunction notes what a function takes, and returns its results.
func (u *Usage) addFunction(target reflect.Value) []Key {
	takes, results := signatureKeys(target)
	u.Takes, u.unmetTakes = append(u.Takes, takes...), append(u.unmetTakes, takes...)
	return results
}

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

// nonNilElements returns what a slice of interfaces holds, without the nils.
func nonNilElements(list reflect.Value) (elements []reflect.Value) {
	for i := range list.Len() {
		if e := list.Index(i); !e.IsNil() {
			elements = append(elements, e.Elem())
		}
	}
	return elements
}

// signatureKeys reads a function, an fx.Annotated or the result of fx.Annotate. Anything else has no keys, and fx refuses it.
func signatureKeys(target reflect.Value) (takes, results []Key) {
	if !target.IsValid() {
		return nil, nil
	}
	switch t := target.Type(); {
	case t.Kind() == reflect.Func:
		return annotations{}.signatureKeys(t)
	case t == reflect.TypeFor[fx.Annotated]():
		takes, results = signatureKeys(target.FieldByName("Target").Elem())
		for i, k := range results {
			results[i] = newKey(k.Type, target.FieldByName("Name").String(), target.FieldByName("Group").String(), false)
		}
		return takes, results
	case t.Name() == "annotated" && target.FieldByName("Target").Elem().Kind() == reflect.Func:
		return readAnnotations(target).signatureKeys(target.FieldByName("Target").Elem().Type())
	default:
		return nil, nil
	}
}

// annotations are what fx.Annotate changes of a function's signature.
type annotations struct {
	paramTags, resultTags reflect.Value
	fromTypes             []reflect.Type
	// asTypes has the types of each fx.As, with nil for fx.Self.
	asTypes [][]reflect.Type
	// hookTakes are what the functions of fx.OnStart and fx.OnStop take.
	hookTakes []Key
}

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

// pointeeTypes returns T for each new(T) of a list, and nil for fx.Self.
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

func (a annotations) signatureKeys(fn reflect.Type) (takes, results []Key) {
	for i := range fn.NumIn() {
		t, tag := fn.In(i), tagAt(a.paramTags, i)
		if i < len(a.fromTypes) {
			t = a.fromTypes[i]
		}
		if variadic := fn.IsVariadic() && i == fn.NumIn()-1; !variadic || tag != "" {
			takes = append(takes, typeKeys(t, tag, true)...)
		}
	}
	for i := range fn.NumOut() {
		if fn.Out(i) != reflect.TypeFor[error]() {
			for _, t := range a.resultTypes(i, fn.Out(i)) {
				results = append(results, typeKeys(t, tagAt(a.resultTags, i), false)...)
			}
		}
	}
	return append(takes, a.hookTakes...), results
}

// resultTypes are the types that result i is provided as.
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

func tagAt(tags reflect.Value, i int) reflect.StructTag {
	if !tags.IsValid() || i >= tags.Len() {
		return ""
	}
	return reflect.StructTag(tags.Index(i).String())
}

// typeKeys returns the key of a type, or those of its fields if it is a parameter that embeds fx.In or a result that embeds fx.Out.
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

// newKey is the same on both sides of a group, which is taken as a slice and provided as one value or a flattened slice.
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

// RootCause returns what is wrong, without the chain of constructors that led there.
func RootCause(err error) error {
	cause := dig.RootCause(err)
	if _, isDigError := errors.AsType[dig.Error](cause); isDigError {
		return errors.New(cause.Error()) // or the graph around this one would cut off what the caller adds
	}
	return cause
}

// MissingKeys returns those of the open keys that a cause names as missing.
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

// DuplicateKeys returns the keys that the options provide more than once, if that is the cause.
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

// NonConstructorType returns the type of what the options give in place of a constructor, if that is the cause. Otherwise it returns nil.
func (u Usage) NonConstructorType(cause error) reflect.Type {
	for _, t := range u.nonConstructors {
		if text := cause.Error(); strings.HasSuffix(text, "(type "+t.String()+")") || text == t.String()+" must provide at least one non-error type" {
			return t
		}
	}
	return nil
}

// InCycle reports whether the cause is a cycle through a constructor of the options.
func (u Usage) InCycle(cause error) bool {
	return strings.Contains(cause.Error(), "\n\tdepends on ") &&
		slices.ContainsFunc(u.Provides, func(k Key) bool { return strings.Contains(cause.Error(), " "+k.String()+" provided by ") })
}
