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
	// Member is the type of a group's values, and Type is nil then: groups of one name and different types have nothing in common.
	Member reflect.Type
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
	// values are the types of what is given as a constructor and provides nothing.
	values []reflect.Type

	// unmet is Takes without what a nested fx.Module provides to itself, and visible is Provides without what such a module keeps private.
	unmet, visible []Key
}

// ExternalKeys returns what the options take and do not provide. A value group is always open, because others may add to it.
func (u Usage) ExternalKeys() (open []Key) {
	for _, k := range u.unmet {
		if (k.Group != "" || !slices.Contains(u.visible, k)) && !slices.Contains(open, k) {
			open = append(open, k)
		}
	}
	return open
}

// Inspect looks into options. Fx reports what a function takes only by running it, and an optional value or a group that another app has
// would go missing without an error. So Read uses the names of fx's private types; TestInspect has every form of option.
func Inspect(options ...fx.Option) Usage {
	var u Usage
	u.options(reflect.ValueOf(options))
	return u
}

func (u *Usage) options(list reflect.Value) {
	for _, o := range elements(list) {
		switch o.Type().Name() {
		case "optionGroup":
			u.options(o)
		case "moduleOption":
			u.module(o.FieldByName("options"))
		case "provideOption":
			targets := elements(o.FieldByName("Targets"))
			u.provide(targets, slices.ContainsFunc(targets, func(t reflect.Value) bool { return t.Type() == reflect.TypeOf(fx.Private) }))
		case "supplyOption":
			u.provide(elements(o.FieldByName("Targets")), o.FieldByName("Private").Bool())
		case "invokeOption", "decorateOption":
			for _, target := range elements(o.FieldByName("Targets")) {
				u.take(target)
			}
		case "withLoggerOption":
			u.take(o.FieldByName("constructor").Elem())
		}
	}
}

func (u *Usage) module(options reflect.Value) {
	var inner Usage
	inner.options(options)
	u.Takes, u.Provides, u.Public = append(u.Takes, inner.Takes...), append(u.Provides, inner.Provides...), append(u.Public, inner.Public...)
	u.unmet, u.visible, u.values = append(u.unmet, inner.ExternalKeys()...), append(u.visible, inner.Public...), append(u.values, inner.values...)
}

// take notes what a function takes, and returns its results.
func (u *Usage) take(target reflect.Value) []Key {
	takes, results := signature(target)
	u.Takes, u.unmet = append(u.Takes, takes...), append(u.unmet, takes...)
	return results
}

func (u *Usage) provide(targets []reflect.Value, private bool) {
	for _, target := range targets {
		results := u.take(target)
		u.Provides, u.visible = append(u.Provides, results...), append(u.visible, results...)
		if results == nil && target.Type() != reflect.TypeOf(fx.Private) {
			u.values = append(u.values, target.Type())
		}
		if !private {
			u.Public = append(u.Public, results...)
		}
	}
}

// elements returns what a slice of interfaces holds, without the nils.
func elements(list reflect.Value) (held []reflect.Value) {
	for i := range list.Len() {
		if e := list.Index(i); !e.IsNil() {
			held = append(held, e.Elem())
		}
	}
	return held
}

// signature reads a function, an fx.Annotated or the result of fx.Annotate. Anything else has no keys, and fx refuses it.
func signature(target reflect.Value) (takes, results []Key) {
	if !target.IsValid() {
		return nil, nil
	}
	switch t := target.Type(); {
	case t.Kind() == reflect.Func:
		return annotations{}.signature(t)
	case t == reflect.TypeFor[fx.Annotated]():
		takes, results = signature(target.FieldByName("Target").Elem())
		for i, k := range results {
			results[i] = key(k.Type, target.FieldByName("Name").String(), target.FieldByName("Group").String(), false)
		}
		return takes, results
	case t.Name() == "annotated" && target.FieldByName("Target").Elem().Kind() == reflect.Func:
		return annotationsOf(target).signature(target.FieldByName("Target").Elem().Type())
	default:
		return nil, nil
	}
}

// annotations are what fx.Annotate changes of a function's signature.
type annotations struct {
	paramTags, resultTags reflect.Value
	from                  []reflect.Type
	// as has the types of each fx.As, with nil for fx.Self.
	as [][]reflect.Type
	// hooks are what the functions of fx.OnStart and fx.OnStop take.
	hooks []Key
}

func annotationsOf(annotated reflect.Value) annotations {
	a := annotations{paramTags: annotated.FieldByName("ParamTags"), resultTags: annotated.FieldByName("ResultTags")}
	for _, one := range elements(annotated.FieldByName("Annotations")) {
		switch one = reflect.Indirect(one); one.Type().Name() {
		case "fromAnnotation":
			a.from = pointees(one.FieldByName("targets"))
		case "asAnnotation":
			a.as = append(a.as, pointees(one.FieldByName("targets")))
		case "lifecycleHookAnnotation":
			takes, _ := signature(one.FieldByName("Target").Elem())
			a.hooks = append(a.hooks, takes...)
		}
	}
	return a
}

// pointees returns T for each new(T) of a list, and nil for fx.Self.
func pointees(list reflect.Value) (types []reflect.Type) {
	for _, p := range elements(list) {
		if p.Type() == reflect.TypeOf(fx.Self()) {
			types = append(types, nil)
		} else {
			types = append(types, p.Type().Elem())
		}
	}
	return types
}

func (a annotations) signature(fn reflect.Type) (takes, results []Key) {
	for i := range fn.NumIn() {
		t, tag := fn.In(i), tagAt(a.paramTags, i)
		if i < len(a.from) {
			t = a.from[i]
		}
		if variadic := fn.IsVariadic() && i == fn.NumIn()-1; !variadic || tag != "" {
			takes = append(takes, keys(t, tag, true)...)
		}
	}
	for i := range fn.NumOut() {
		if fn.Out(i) != reflect.TypeFor[error]() {
			for _, t := range a.resultTypes(i, fn.Out(i)) {
				results = append(results, keys(t, tagAt(a.resultTags, i), false)...)
			}
		}
	}
	return append(takes, a.hooks...), results
}

// resultTypes are the types that result i is provided as.
func (a annotations) resultTypes(i int, own reflect.Type) (types []reflect.Type) {
	for _, as := range a.as {
		if i < len(as) && as[i] != nil {
			types = append(types, as[i])
		} else {
			types = append(types, own)
		}
	}
	if types == nil {
		return []reflect.Type{own}
	}
	return types
}

func tagAt(tags reflect.Value, i int) reflect.StructTag {
	if !tags.IsValid() || i >= tags.Len() {
		return ""
	}
	return reflect.StructTag(tags.Index(i).String())
}

// keys returns the key of a type, or those of its fields if it is a parameter that embeds fx.In or a result that embeds fx.Out.
func keys(t reflect.Type, tag reflect.StructTag, taken bool) (found []Key) {
	if hasFields := taken && dig.IsIn(t) || !taken && dig.IsOut(t); !hasFields {
		return []Key{key(t, tag.Get("name"), tag.Get("group"), taken)}
	}
	for f := range t.Fields() {
		if f.IsExported() {
			found = append(found, keys(f.Type, f.Tag, taken)...)
		}
	}
	return found
}

// key is the same on both sides of a group, which is taken as a slice and provided as one value or a flattened slice.
func key(t reflect.Type, name, group string, taken bool) Key {
	group, flags, _ := strings.Cut(group, ",")
	if group == "" {
		return Key{Type: t, Name: name}
	}
	if t != nil && t.Kind() == reflect.Slice && (taken || strings.Contains(flags, "flatten")) {
		t = t.Elem()
	}
	return Key{Group: group, Member: t}
}

// RootCause returns what is wrong, without the chain of constructors that led there.
func RootCause(err error) error {
	cause := dig.RootCause(err)
	if _, own := errors.AsType[dig.Error](cause); own {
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
func (u Usage) DuplicateKeys(cause error) (twice []Key) {
	if !strings.HasPrefix(cause.Error(), "already provided") {
		return nil
	}
	for i, k := range u.Provides {
		if k.Group == "" && slices.Contains(u.Provides[:i], k) {
			twice = append(twice, k)
		}
	}
	return twice
}

// NonConstructorType returns the type of what the options give in place of a constructor, if that is the cause. Otherwise it returns nil.
func (u Usage) NonConstructorType(cause error) reflect.Type {
	for _, t := range u.values {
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
