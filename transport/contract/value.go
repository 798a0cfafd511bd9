package contract

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"reflect"
	"strings"

	"holon/transport/runtime/calls/callctx"
)

// maxContextValueBytes limits the encoding of all values of a context, because every call and event carries it.
const maxContextValueBytes = 1 << 10

// allTenants and noTenant stand in place of a value's JSON in a context from [ContextValue.All] or [ContextValue.None]. All adds
// statementsOnly as a second entry. Package tenancy reads them, and describes the format.
const (
	allTenants     = "*"
	noTenant       = ""
	statementsOnly = "statements"
)

// ContextValue declares a value that travels with a request's context, such as a tenant or a locale:
//
//	var Tenant = contract.ContextValue[uuid.UUID]{Name: "tenant"}
//
// The value reaches the methods and plain handlers that serve the request, and the handlers, jobs and watchers of its events and timers,
// on any node. Only [ContextValue.With] sets it, so a client cannot. T must survive encoding as JSON.
type ContextValue[T any] struct {
	// Name identifies the value in all modules and releases of a program.
	Name string
	// MayDiffer lets a request repeat an idempotency key with another value, as suits a locale. By default such a request is refused, so
	// that no tenant gets the reply of another. With modules.Tenant, only the tenant counts, so every other value may differ.
	MayDiffer bool
}

// With returns a context that has the value. It fails if JSON would change the value, or if the context's values would exceed 1 KiB.
func (v ContextValue[T]) With(ctx context.Context, value T) (context.Context, error) {
	data, encodeErr := json.Marshal(value)
	all := valuesOf(ctx)
	all.Set(v.Name, string(data))
	if v.MayDiffer {
		all.Add(v.Name, "maydiffer")
	}
	withValue := callctx.WithEncodedValues(ctx, all.Encode())
	arrived, err := v.Of(withValue)
	switch size := len(callctx.EncodedValuesOf(withValue)); {
	case v.Name == "":
		return ctx, fmt.Errorf("a %T needs a Name", v)
	case v.Name == callctx.ActorName:
		return ctx, fmt.Errorf("holon reserves the name %s: give the context value another", v.Name)
	case err != nil:
		return ctx, cmp.Or(encodeErr, err)
	case !reflect.DeepEqual(value, arrived):
		return ctx, fmt.Errorf("JSON changes the context value %s: use valid UTF-8, and a simple type with exported fields", v.Name)
	case size > maxContextValueBytes:
		return ctx, fmt.Errorf("with %s, the context's values have %d bytes, but the limit is %d: carry only an ID", v.Name, size, maxContextValueBytes)
	}
	return withValue, nil
}

// All returns a context whose statements see the rows of all tenants, also in the methods that it calls. v must be the value of
// modules.Tenant.
//
// All widens only statements. Publishing with that context fails with the reason no_tenant, and so does each use of a key: a timer, a run,
// a stored reply or a tally. For those, name the tenant with [ContextValue.With], or use [ContextValue.None].
func (v ContextValue[T]) All(ctx context.Context) context.Context {
	all := valuesOf(ctx)
	if all.Get(v.Name) == allTenants { // work that release 0.6 has stored for all tenants keeps its keys
		return ctx
	}
	all[v.Name] = []string{allTenants, statementsOnly}
	return callctx.WithEncodedValues(ctx, all.Encode())
}

// None returns a context for work that belongs to no tenant, such as a nightly report. v must be the value of modules.Tenant.
//
// Its events, timers, runs, stored replies and tallies have keys of their own, which no tenant shares. Its statements on tenants' tables
// fail with the reason no_tenant. None travels like a value, so a handler or step must call [ContextValue.With] or [ContextValue.All] for
// such a statement.
func (v ContextValue[T]) None(ctx context.Context) context.Context {
	all := valuesOf(ctx)
	all.Set(v.Name, noTenant)
	return callctx.WithEncodedValues(ctx, all.Encode())
}

func valuesOf(ctx context.Context) url.Values {
	all, _ := url.ParseQuery(callctx.EncodedValuesOf(ctx)) // only holon writes it
	return all
}

// Of returns the value in ctx. It returns the zero T and an error if ctx has none, or has one of another type.
func (v ContextValue[T]) Of(ctx context.Context) (value T, err error) {
	all := valuesOf(ctx)
	if !all.Has(v.Name) {
		return value, fmt.Errorf("the context has no value %s: set it with ContextValue.With where the work begins", v.Name)
	}
	switch all.Get(v.Name) {
	case allTenants:
		return value, fmt.Errorf("the context is for all tenants, so it has no value %s: name one with ContextValue.With", v.Name)
	case noTenant:
		return value, fmt.Errorf("the context is for no tenant, so it has no value %s: name one with ContextValue.With", v.Name)
	}
	decoder := json.NewDecoder(strings.NewReader(all.Get(v.Name)))
	decoder.DisallowUnknownFields() // a renamed field must not become zero
	if err := decoder.Decode(&value); err != nil {
		return *new(T), fmt.Errorf("read the context value %s as a %T: %w", v.Name, value, err)
	}
	return value, nil
}

// Info returns the value's description without type parameters.
func (v ContextValue[T]) Info() ContextValueInfo {
	isIn := func(ctx context.Context) bool {
		_, err := v.Of(ctx)
		return err == nil
	}
	return ContextValueInfo{Name: v.Name, Type: reflect.TypeFor[T](), IsIn: isIn}
}

// ContextValueInfo describes a [ContextValue] without type parameters.
type ContextValueInfo struct {
	Name string
	Type reflect.Type
	// IsIn reports whether [ContextValue.Of] succeeds for a context.
	IsIn func(context.Context) bool
}

// AnyContextValue is a [ContextValue] of any type.
type AnyContextValue interface{ Info() ContextValueInfo }
