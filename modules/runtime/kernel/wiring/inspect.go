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
	// MemberType is the element type of an fx value group. It is set only for a group, whose Type is nil. Fx treats groups with the
	// same name but different element types as unrelated.
	MemberType reflect.Type
	// optional marks a parameter with the tag optional:"true", until addFunction has recorded it.
	optional bool
}

// KeyOf returns the key of the unnamed value of type T.
func KeyOf[T any]() Key { return Key{Type: reflect.TypeFor[T]()} }

// String formats the key for error messages. A type is formatted as in fx's own errors, because MissingDependencies and
// HasConstructorInCycle search those errors for this text.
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

// Usage lists the values that a set of fx options needs and provides. It covers constructors, decorators and invoked functions. The
// lists are in the order of the options.
type Usage struct {
	Takes, Provides []Key
	// Public lists the provided values that are not marked fx.Private.
	Public []Key
	// Optional lists the values in Takes that a function can do without.
	Optional []Key
	// Notes holds the arguments of [Note], and the *[Kind] of each contribution.
	Notes []any
	// nonConstructors holds the type of each argument that was passed as a constructor but provides nothing.
	nonConstructors []reflect.Type

	// unmetTakes lists the values that the fx options need. It leaves out a value that a nested fx.Module both needs and provides.
	//
	// visibleProvides lists the values that the options provide. It leaves out a value that a nested fx.Module keeps private.
	unmetTakes, visibleProvides []Key
}

// ExternalDependencies returns the values that the fx options need but do not provide themselves. A value group that they need is
// always included, because other options may add members to it.
func (u Usage) ExternalDependencies() (external []Key) {
	for _, k := range u.unmetTakes {
		if (k.Group != "" || !slices.Contains(u.visibleProvides, k)) && !slices.Contains(external, k) {
			external = append(external, k)
		}
	}
	return external
}

// InspectOptions returns which values the options need and provide, without running any constructor. For raw fx options, the result is
// complete only if [CheckFxVersion] returns nil.
func InspectOptions(options ...fx.Option) (u Usage) {
	defer func() { _ = recover() }() // CheckFxVersion explains an unknown version of fx, and fx itself explains a faulty option
	u.addOptions(reflect.ValueOf(options))
	return u
}

// NotesOf returns the notes of type T.
func NotesOf[T any](u Usage) (notes []T) {
	for _, n := range u.Notes {
		if note, ok := n.(T); ok {
			notes = append(notes, note)
		}
	}
	return notes
}

// addOptions records which values the options in a slice of fx.Option need and provide.
func (u *Usage) addOptions(list reflect.Value) {
	for _, o := range nonNilElements(list) {
		if o.Type() == reflect.TypeFor[*part]() {
			u.addPart((*part)(o.UnsafePointer())) // o.Interface would panic for a part inside an fx.Module
		} else {
			u.addRawOption(o)
		}
	}
}

func (u *Usage) addPart(p *part) {
	u.addConstructors(nonNilElements(reflect.ValueOf(p.constructors)), p)
	u.addFunction(reflect.ValueOf(p.function))
	switch {
	case p.note != nil:
		u.Notes = append(u.Notes, p.note)
	case p.isScope:
		u.addModule(reflect.ValueOf(p.inner))
	default:
		u.addOptions(reflect.ValueOf(p.inner))
	}
}

// addModule records which values a nested fx.Module needs and provides, given its options.
func (u *Usage) addModule(options reflect.Value) {
	var inner Usage
	inner.addOptions(options)
	u.Optional = append(u.Optional, inner.Optional...)
	u.Notes = append(u.Notes, inner.Notes...)
	u.Takes = append(u.Takes, inner.Takes...)
	u.Provides = append(u.Provides, inner.Provides...)
	u.Public = append(u.Public, inner.Public...)
	u.unmetTakes = append(u.unmetTakes, inner.ExternalDependencies()...)
	u.visibleProvides = append(u.visibleProvides, inner.Public...)
	u.nonConstructors = append(u.nonConstructors, inner.nonConstructors...)
}

// addFunction records which values a function needs as parameters, and returns the keys of its results.
func (u *Usage) addFunction(target reflect.Value) []Key {
	takes, results := signatureKeys(target)
	for i := range takes {
		if takes[i].optional {
			takes[i].optional = false
			u.Optional = append(u.Optional, takes[i])
		}
	}
	u.Takes, u.unmetTakes = append(u.Takes, takes...), append(u.unmetTakes, takes...)
	return results
}

// addConstructors records which values the arguments of one fx.Provide or fx.Supply need and provide. how says in which form they
// provide their results.
func (u *Usage) addConstructors(targets []reflect.Value, how *part) {
	for _, target := range targets {
		results := u.addFunction(target)
		for i := range min(len(results), len(how.resultTags)) {
			tag := reflect.StructTag(how.resultTags[i])
			results[i] = newKey(results[i].Type, tag.Get("name"), tag.Get("group"), false)
		}
		if how.resultType != nil && results != nil {
			results[0].Type = how.resultType
		}
		u.Provides, u.visibleProvides = append(u.Provides, results...), append(u.visibleProvides, results...)
		if results == nil && target.Type() != reflect.TypeOf(fx.Private) {
			u.nonConstructors = append(u.nonConstructors, target.Type())
		}
		if how.isPublic {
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

// signatureKeys returns which values a constructor needs and provides. target is a function, an fx.Annotated or a result of
// fx.Annotate. For any other target, which fx would reject, both lists are empty.
func signatureKeys(target reflect.Value) (params, results []Key) {
	if !target.IsValid() {
		return nil, nil
	}
	switch t := target.Type(); {
	case t.Kind() == reflect.Func:
		return fxAnnotations{}.signatureKeys(t)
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

// fxAnnotations holds the changes that fx.Annotate makes to a function's signature.
type fxAnnotations struct {
	paramTags, resultTags reflect.Value
	fromTypes             []reflect.Type
	// asTypes holds the types of each fx.As annotation. A nil type stands for fx.Self.
	asTypes [][]reflect.Type
	// hookTakes lists the values that the functions passed to fx.OnStart and fx.OnStop need as parameters.
	hookTakes []Key
}

// signatureKeys returns which values a function needs and provides, after the fx annotations are applied.
func (a fxAnnotations) signatureKeys(fn reflect.Type) (params, results []Key) {
	for i := range fn.NumIn() {
		t, tag := fn.In(i), tagAt(a.paramTags, i)
		if i < len(a.fromTypes) {
			t = a.fromTypes[i]
		}
		if variadic := fn.IsVariadic() && i == fn.NumIn()-1; !variadic || tag != "" {
			params = append(params, dependencyKeysOfType(t, tag, true)...)
		}
	}
	for i := range fn.NumOut() {
		if fn.Out(i) != reflect.TypeFor[error]() {
			for _, t := range a.resultTypes(i, fn.Out(i)) {
				results = append(results, dependencyKeysOfType(t, tagAt(a.resultTags, i), false)...)
			}
		}
	}
	return append(params, a.hookTakes...), results
}

// resultTypes returns the types under which fx provides one result of a function. fx.As annotations can make them differ from the
// declared type.
func (a fxAnnotations) resultTypes(i int, declared reflect.Type) (types []reflect.Type) {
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

// dependencyKeysOfType returns which fx values a parameter or result of type t stands for. That is usually one value. A parameter that
// embeds fx.In, or a result that embeds fx.Out, stands for one value per field.
func dependencyKeysOfType(t reflect.Type, tag reflect.StructTag, isParam bool) (found []Key) {
	if hasFields := isParam && dig.IsIn(t) || !isParam && dig.IsOut(t); !hasFields {
		key := newKey(t, tag.Get("name"), tag.Get("group"), isParam)
		key.optional = isParam && tag.Get("optional") == "true"
		return []Key{key}
	}
	for f := range t.Fields() {
		if f.IsExported() {
			found = append(found, dependencyKeysOfType(f.Type, f.Tag, isParam)...)
		}
	}
	return found
}

// newKey returns the Key that identifies a parameter or result in an fx graph. name and group are the values of its fx tags.
//
// A value group can appear in three forms: as a slice parameter, a single result or a flattened slice result. All three get the same
// Key.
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

// MissingDependencies returns which of the options' external dependencies an fx error reports as missing. cause is that error,
// unwrapped by RootCause.
func (u Usage) MissingDependencies(cause error) []Key {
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
	return slices.DeleteFunc(u.ExternalDependencies(), func(k Key) bool { return !slices.Contains(names, k.String()) })
}

// DuplicateProvides explains an fx error about duplicate providers: it returns the values that the options provide more than once. It
// returns nil if cause is another kind of error.
func (u Usage) DuplicateProvides(cause error) (duplicates []Key) {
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

// NonConstructorType explains an fx error about a constructor that is not valid: it returns the type of the value that was passed as
// the constructor. It returns nil if cause is another kind of error.
func (u Usage) NonConstructorType(cause error) reflect.Type {
	for _, t := range u.nonConstructors {
		if text := cause.Error(); strings.HasSuffix(text, "(type "+t.String()+")") || text == t.String()+" must provide at least one non-error type" {
			return t
		}
	}
	return nil
}

// HasConstructorInCycle reports whether cause is a dependency cycle that includes one of the options' constructors.
func (u Usage) HasConstructorInCycle(cause error) bool {
	return strings.Contains(cause.Error(), "\n\tdepends on ") &&
		slices.ContainsFunc(u.Provides, func(k Key) bool { return strings.Contains(cause.Error(), " "+k.String()+" provided by ") })
}
