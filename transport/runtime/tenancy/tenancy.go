// Package tenancy keeps the work of tenants apart. It is holon's machinery: authors use modules.Tenant, and docs/tenants.md is the guide.
//
// A module knows the [Name] of the context value that is its tenant. Each component passes its keys through [Name.Key] before it stores
// them, so two tenants never have the same stored key. The tables and indexes are those of a module without tenants.
//
// A stored key also says whose it is. So code that only reads keys, such as a command or the repair after a restore, calls [Split], and
// needs no declaration.
package tenancy

import (
	"context"
	"encoding/json"
	"net/url"
	"strings"
	"unicode"

	"holon/transport/runtime/calls/callctx"
	"holon/transport/status"
)

// maxIDBytes limits the ID of a tenant, because it is part of each index entry.
const maxIDBytes = 128

// Name is the name of the context value that is a module's tenant. It is empty for a module without tenants.
type Name string

// Tenant says for whom some work is done. The zero value means nobody.
type Tenant struct {
	// ID is the tenant's value as text: a string without its quotes, or else JSON. It is empty if IsAll is true.
	ID string
	// IsAll is true if the work's statements see the rows of all tenants.
	IsAll bool

	name Name
	// isString is true if the value is a string in JSON.
	isString bool
	// hasPlainKeys is true if the work's keys belong to no tenant. That holds for contract.ContextValue.None, and for release 0.6's All.
	hasPlainKeys bool
}

// IsMissing reports whether the work is neither for one tenant nor for all, so that it may use no protected table. It is true for
// [Name.None] too.
func (t Tenant) IsMissing() bool { return t.ID == "" && !t.IsAll }

// HasPlainKeys reports whether the work may use keys, although it is not for one tenant.
func (t Tenant) HasPlainKeys() bool { return t.hasPlainKeys }

// Of returns the tenant of ctx. It is missing if ctx has none, or one with an invalid ID, or if n is empty.
func (n Name) Of(ctx context.Context) Tenant {
	if n == "" {
		return Tenant{}
	}
	return n.In(callctx.EncodedValuesOf(ctx))
}

// In is like Of, for a result of callctx.EncodedValuesOf.
func (n Name) In(values string) Tenant {
	for entry := range strings.SplitSeq(values, "&") {
		if name, escaped, _ := strings.Cut(entry, "="); name == string(n) && n != "" {
			text, _ := url.QueryUnescape(escaped) // package contract has written it
			if text == allTenants {
				return Tenant{IsAll: true, name: n, hasPlainKeys: !strings.Contains(values, "&"+name+statementsOnlySuffix)}
			}
			return n.parse(text)
		}
	}
	return Tenant{}
}

func (n Name) parse(text string) Tenant {
	if text == noTenant {
		return n.None()
	}
	t := Tenant{ID: text, name: n, isString: strings.HasPrefix(text, `"`)}
	if t.isString {
		t.ID = unquote(text)
	}
	isUnfit := func(r rune) bool { return unicode.IsControl(r) || r == separatorRune }
	if t.ID == "" || text == "null" || len(t.ID) > maxIDBytes || strings.ContainsFunc(t.ID, isUnfit) {
		return Tenant{}
	}
	return t
}

// unquote returns the text of a JSON string, or "" if it is none. Each statement needs it, so a string without escapes skips the decoder.
func unquote(quoted string) (text string) {
	if !strings.Contains(quoted, `\`) {
		return strings.Trim(quoted, `"`)
	}
	if json.Unmarshal([]byte(quoted), &text) != nil {
		return ""
	}
	return text
}

// All returns the tenant of contract.ContextValue.All.
func (n Name) All() Tenant { return Tenant{IsAll: n != "", name: n} }

// None returns the tenant of contract.ContextValue.None.
func (n Name) None() Tenant { return Tenant{hasPlainKeys: n != "", name: n} }

// With returns a context whose work is for t, and which keeps its other values. It returns ctx if t is missing, and not [Name.None].
func (t Tenant) With(ctx context.Context) context.Context {
	return callctx.WithEncodedValues(ctx, t.AddTo(callctx.EncodedValuesOf(ctx)))
}

// AddTo is like With, for a result of callctx.EncodedValuesOf.
func (t Tenant) AddTo(values string) string {
	if (t.IsMissing() && !t.hasPlainKeys) || t.name.In(values) == t {
		return values
	}
	all, _ := url.ParseQuery(values) // package contract has written it
	all[string(t.name)] = t.entries()
	return all.Encode()
}

// RemoveFrom returns a result of callctx.EncodedValuesOf without the tenant.
func (n Name) RemoveFrom(values string) string {
	if values == "" {
		return ""
	}
	all, _ := url.ParseQuery(values) // package contract has written it
	all.Del(string(n))
	return all.Encode()
}

// MissingError returns the error for a statement that needs a tenant, and has none. what is a noun, such as "a statement on the table t".
func (n Name) MissingError(what string) *status.Error {
	return n.missingError(what, "if the statement is meant for the rows of all tenants, use ContextValue.All")
}

func (n Name) missingError(what, alternative string) *status.Error {
	return status.New(status.Internal, MissingReason, "%s needs a tenant, but the context has no value %s of 1 to %d bytes on one line: "+
		"set it with ContextValue.With, or with modules.TenantOf for an event of a webhook, broker or shared module; %s",
		what, n, maxIDBytes, alternative)
}

// AllError returns the error for work that needs a key, and whose context is from contract.ContextValue.All.
func AllError(what string) *status.Error {
	return status.New(status.Internal, MissingReason, "%s needs a tenant, but the context is for all tenants, which widens only statements: "+
		"name the tenant with ContextValue.With; %s", what, noneRemedy)
}

const noneRemedy = "if the work belongs to no tenant, use ContextValue.None"

// MissingReason is the reason of the errors from [Name.MissingError], [Name.Key] and [AllError].
const MissingReason = "no_tenant"

type nameKey struct{}

// Mark returns a context from which [NameOf] reads n. The kernel marks the contexts of a module's routes, methods and watchers, for the
// types that it does not construct, such as a feed.
func (n Name) Mark(ctx context.Context) context.Context {
	if n == "" {
		return ctx
	}
	return context.WithValue(ctx, nameKey{}, n)
}

type sharedKey struct{}

// MarkShared marks the context of a watcher whose event is from a module without tenants.
func MarkShared(ctx context.Context) context.Context {
	return context.WithValue(ctx, sharedKey{}, true)
}

// IsShared reports whether ctx is from [MarkShared].
func IsShared(ctx context.Context) bool { return ctx.Value(sharedKey{}) != nil }

// NameOf returns the name with which ctx is marked, or "".
func NameOf(ctx context.Context) Name {
	n, _ := ctx.Value(nameKey{}).(Name)
	return n
}
