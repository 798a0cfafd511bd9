package wiring

import (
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

// String formats the key for error messages. A value is formatted as in fx's events, which [Raw] reads.
func (k Key) String() string {
	switch {
	case k.Group != "":
		return fmt.Sprintf("the value group %q", k.Group)
	case k.Name != "":
		return fmt.Sprintf("%v[name = %q]", k.Type, k.Name)
	default:
		return k.Type.String()
	}
}

// Usage lists the values that a set of parts needs and provides. The lists are in the order of the parts.
type Usage struct {
	Takes, Provides []Key
	// Public lists the provided values that are not marked fx.Private.
	Public []Key
	// Optional lists the values in Takes that a function can do without.
	Optional []Key
	// Notes holds the arguments of [Note], and the *[Kind] of each contribution.
	Notes []any
	// NonConstructors holds the type of each argument that was passed as a constructor but provides nothing.
	NonConstructors []reflect.Type
	// HasRaw is true if a part is a result of [Raw]. The other fields lack the values of such a part.
	HasRaw bool

	// unmetTakes lists the values that the fx options need. It leaves out a value that a nested [Scope] both needs and provides.
	//
	// visibleProvides lists the values that the options provide. It leaves out a value that a nested [Scope] keeps private.
	unmetTakes, visibleProvides []Key
	// rawProvides has the names of the values that the results of [Raw] provide, outside of nested scopes.
	rawProvides []string
}

// ExternalDependencies returns the values that the fx options need but do not provide themselves. A value group that they need is
// always included, because other options may add members to it.
func (u Usage) ExternalDependencies() (external []Key) {
	for _, k := range u.unmetTakes {
		isProvided := slices.Contains(u.visibleProvides, k) || u.RawProvides(k)
		if (k.Group != "" || !isProvided) && !slices.Contains(external, k) {
			external = append(external, k)
		}
	}
	return external
}

// RawProvides reports whether a result of [Raw] provides the value, or adds to the value group.
func (u Usage) RawProvides(k Key) bool {
	if k.Group != "" {
		return slices.Contains(u.rawProvides, fmt.Sprintf("%v[group = %q]", k.MemberType, k.Group))
	}
	return slices.Contains(u.rawProvides, k.String())
}

// LeftEmpty returns the optional values and the value groups that the options take, and that none of their constructors fills.
func (u Usage) LeftEmpty() []Key {
	return slices.DeleteFunc(u.ExternalDependencies(), func(k Key) bool {
		if k.Group != "" {
			return slices.Contains(u.Provides, k)
		}
		return !slices.Contains(u.Optional, k)
	})
}

// InspectOptions returns which values the parts among the options need and provide, without running any constructor.
func InspectOptions(options ...fx.Option) (u Usage) {
	u.addOptions(options)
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

func (u *Usage) addOptions(options []fx.Option) {
	for _, o := range options {
		if p, isPart := o.(*part); isPart {
			u.addPart(p)
		}
	}
}

func (u *Usage) addPart(p *part) {
	switch {
	case p.constructor != nil:
		u.addConstructor(p)
	case p.function != nil:
		u.addFunction(p.function)
	case p.rawProvides != nil:
		u.HasRaw = true
		u.rawProvides = append(u.rawProvides, p.rawProvides()...)
	case p.note != nil:
		u.Notes = append(u.Notes, p.note)
	case p.isScope:
		u.addScope(InspectOptions(p.inner...))
	default:
		u.addOptions(p.inner)
	}
}

func (u *Usage) addScope(inner Usage) {
	u.Optional = append(u.Optional, inner.Optional...)
	u.Notes = append(u.Notes, inner.Notes...)
	u.Takes = append(u.Takes, inner.Takes...)
	u.Provides = append(u.Provides, inner.Provides...)
	u.Public = append(u.Public, inner.Public...)
	u.unmetTakes = append(u.unmetTakes, inner.ExternalDependencies()...)
	u.visibleProvides = append(u.visibleProvides, inner.Public...)
	u.NonConstructors = append(u.NonConstructors, inner.NonConstructors...)
	u.HasRaw = u.HasRaw || inner.HasRaw
}

// addFunction records which values a function needs as parameters, and returns the keys of its results. It ignores any other type, which
// fx rejects.
func (u *Usage) addFunction(fn reflect.Type) (results []Key) {
	if fn.Kind() != reflect.Func {
		return nil
	}
	params := slices.Collect(fn.Ins())
	if fn.IsVariadic() { // fx passes nothing for the last parameter
		params = params[:len(params)-1]
	}
	for _, t := range params {
		for _, k := range dependencyKeysOfType(t, "", true) {
			if k.optional {
				k.optional = false
				u.Optional = append(u.Optional, k)
			}
			u.Takes = append(u.Takes, k)
			u.unmetTakes = append(u.unmetTakes, k)
		}
	}
	for t := range fn.Outs() {
		if t != reflect.TypeFor[error]() {
			results = append(results, dependencyKeysOfType(t, "", false)...)
		}
	}
	return results
}

// addConstructor records which values the constructor of a part needs and provides.
func (u *Usage) addConstructor(p *part) {
	results := u.addFunction(p.constructor)
	if results == nil {
		u.NonConstructors = append(u.NonConstructors, p.constructor)
		return
	}
	for i := range min(len(results), len(p.resultTags)) {
		tag := reflect.StructTag(p.resultTags[i])
		results[i] = newKey(results[i].Type, tag.Get("name"), tag.Get("group"), false)
	}
	if p.resultType != nil {
		results[0].Type = p.resultType
	}
	u.Provides = append(u.Provides, results...)
	u.visibleProvides = append(u.visibleProvides, results...)
	if p.isPublic {
		u.Public = append(u.Public, results...)
	}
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

// MissingDependencies returns the values that the parts require, and that neither they nor fx provide and available lacks.
func (u Usage) MissingDependencies(available []Key) []Key {
	harmless := slices.Concat(available, builtInKeys, u.Optional)
	return slices.DeleteFunc(u.ExternalDependencies(), func(k Key) bool { return k.Group != "" || slices.Contains(harmless, k) })
}

// DuplicateProvides returns the values that the parts provide more than once.
func (u Usage) DuplicateProvides() (duplicates []Key) {
	for i, k := range u.Provides {
		if k.Group == "" && slices.Contains(u.Provides[:i], k) {
			duplicates = append(duplicates, k)
		}
	}
	return duplicates
}
