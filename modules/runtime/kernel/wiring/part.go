package wiring

import (
	"reflect"
	"slices"

	"go.uber.org/fx"
)

// part is a piece of a module's declaration, as plain data that [InspectOptions] and [List] read. It is also an fx.Option with the same
// meaning.
type part struct {
	fx.Option

	// constructor is the type of a function that provides values, which are seen outside the scope only if isPublic is true. resultTags are
	// the fx tags of the values, and resultType, if set, replaces the type of the first.
	constructor reflect.Type
	resultTags  []string
	resultType  reflect.Type
	isPublic    bool
	// function is the type of a function that takes values and provides no new ones.
	function reflect.Type
	// rawProvides is set by [Raw].
	rawProvides func() []string
	// inner holds the options that this part consists of. If isScope is true, their private values are hidden from other options.
	inner   []fx.Option
	isScope bool

	// listed holds the arguments of [Group] or [List], before they were merged.
	listed []fx.Option
	// kind and contribution are the arguments of [Contribute], defaultFor and defaultFrom those of [Default], and note is that of [Note].
	kind                    *Kind
	contribution            any
	defaultFor, defaultFrom Key
	note                    any
}

// Provide is like fx.Provide with fx.Private. A result of fx.Annotate counts as [Raw].
func Provide(constructors ...any) fx.Option {
	return groupOf(constructors, func(c any) fx.Option {
		option := fx.Provide(c, fx.Private)
		t := reflect.TypeOf(c)
		if t != nil && t.PkgPath() == reflect.TypeFor[fx.Annotated]().PkgPath() {
			return Raw(option)
		}
		return &part{Option: option, constructor: t}
	})
}

// Supply is like fx.Supply with fx.Private.
func Supply(value any) fx.Option {
	return &part{Option: fx.Supply(value, fx.Private), constructor: constructorOf(value)}
}

// Export is like fx.Provide.
func Export(constructors ...any) fx.Option {
	return groupOf(constructors, func(c any) fx.Option {
		return &part{Option: fx.Provide(c), constructor: reflect.TypeOf(c), isPublic: true}
	})
}

// ExportValues is like fx.Supply.
func ExportValues(values ...any) fx.Option {
	return groupOf(values, func(v any) fx.Option {
		return &part{Option: fx.Supply(v), constructor: constructorOf(v), isPublic: true}
	})
}

// Populate is like fx.Populate.
func Populate(targets ...any) fx.Option {
	return groupOf(targets, func(target any) fx.Option {
		taken := []reflect.Type{reflect.TypeOf(target).Elem()}
		return &part{Option: fx.Populate(target), function: reflect.FuncOf(taken, nil, false)}
	})
}

// constructorOf returns the type of a function that returns the value.
func constructorOf(value any) reflect.Type {
	return reflect.FuncOf(nil, []reflect.Type{reflect.TypeOf(value)}, false)
}

// groupOf returns a [Group] with one option for each argument.
func groupOf(arguments []any, option func(any) fx.Option) fx.Option {
	var options []fx.Option
	for _, a := range arguments {
		options = append(options, option(a))
	}
	return Group(options...)
}

// ProvideTagged is like [Provide], and gives the constructor's results fx tags, in order.
func ProvideTagged(constructor any, tags ...string) fx.Option {
	return &part{Option: fx.Provide(fx.Annotate(constructor, fx.ResultTags(tags...)), fx.Private), constructor: reflect.TypeOf(constructor), resultTags: tags}
}

// ProvideAs is like [Provide], and provides the constructor's first result as the interface T.
func ProvideAs[T any](constructor any) fx.Option {
	return &part{Option: fx.Provide(fx.Annotate(constructor, fx.As(new(T))), fx.Private), constructor: reflect.TypeOf(constructor), resultType: reflect.TypeFor[T]()}
}

// ProvideToGroup adds the constructor's result to a value group of the whole fx.App.
func ProvideToGroup(group string, constructor any) fx.Option {
	tag := `group:"` + group + `"`
	return &part{Option: fx.Provide(fx.Annotate(constructor, fx.ResultTags(tag))), constructor: reflect.TypeOf(constructor), resultTags: []string{tag}, isPublic: true}
}

// Invoke is like fx.Invoke.
func Invoke(function any) fx.Option {
	return &part{Option: fx.Invoke(function), function: reflect.TypeOf(function)}
}

// MayTake has no effect on fx. It tells [InspectOptions] that an option of fx may take the parameters of the function type F.
func MayTake[F any]() fx.Option { return &part{Option: fx.Options(), function: reflect.TypeFor[F]()} }

// Scope is like fx.Module.
func Scope(name string, options ...fx.Option) fx.Option {
	return &part{Option: fx.Module(name, options...), inner: options, isScope: true}
}

// Note returns an option that has no effect on fx, and adds a value to Usage.Notes.
func Note(value any) fx.Option { return &part{Option: fx.Options(), note: value} }

// Default marks an option that makes the value result from a value of type From. [List] leaves it out if another option does the same.
// An option that makes result from something else is no replacement, and fx refuses the duplicate.
func Default[From any](result Key, option fx.Option) fx.Option {
	return &part{Option: option, inner: []fx.Option{option}, defaultFor: result, defaultFrom: KeyOf[From]()}
}

// Group is like fx.Options.
func Group(options ...fx.Option) fx.Option {
	listed := flatten(options)
	return &part{Option: fx.Options(listed...), inner: listed, listed: listed}
}

// List is like [Group]. It also merges the results of [Contribute], and chooses among those of [Default]. To find them, it looks into
// nested lists, but not into scopes.
func List(options ...fx.Option) fx.Option {
	listed := flatten(options)
	var inner []fx.Option
	var kinds []*Kind
	var defaults []*part
	contributions := make(map[*Kind][]any)
	for _, o := range listed {
		switch p, isPart := o.(*part); {
		case isPart && p.kind != nil:
			contributions[p.kind] = append(contributions[p.kind], p.contribution)
			if !slices.Contains(kinds, p.kind) {
				kinds = append(kinds, p.kind)
			}
		case isPart && p.defaultFor != Key{}:
			defaults = append(defaults, p)
		default:
			inner = append(inner, o)
		}
	}
	for _, k := range kinds {
		inner = append(inner, Note(k))
		inner = append(inner, k.wire(contributions[k])...)
	}
	var usages []Usage
	for _, p := range defaults {
		for _, o := range inner[len(usages):] {
			usages = append(usages, InspectOptions(o))
		}
		replacesDefault := func(u Usage) bool {
			return slices.Contains(u.visibleProvides, p.defaultFor) && slices.Contains(u.Takes, p.defaultFrom)
		}
		if !slices.ContainsFunc(usages, replacesDefault) {
			inner = append(inner, p)
		}
	}
	return &part{Option: fx.Options(inner...), inner: inner, listed: listed}
}

// flatten replaces each result of [Group] and [List] with its elements, and drops nil options.
func flatten(options []fx.Option) (flat []fx.Option) {
	for _, o := range options {
		if p, isPart := o.(*part); isPart && p.listed != nil {
			flat = append(flat, p.listed...)
		} else if o != nil {
			flat = append(flat, o)
		}
	}
	return flat
}
