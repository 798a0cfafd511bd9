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

const (
	// allTenants is what contract.ContextValue.All stores in place of JSON.
	allTenants = "*"
	// maxIDBytes limits the ID of a tenant, because it is part of each index entry.
	maxIDBytes = 128
)

// Name is the name of the context value that is a module's tenant. It is empty for a module without tenants.
type Name string

// Tenant says for whom some work is done. The zero value means nobody.
type Tenant struct {
	// ID is the tenant's value as text: a string without its quotes, or else JSON. It is empty if IsAll is true.
	ID string
	// IsAll is true for work that is explicitly for all tenants.
	IsAll bool

	name Name
	// isString is true if the value is a string in JSON.
	isString bool
}

// IsMissing reports whether the work is neither for one tenant nor for all.
func (t Tenant) IsMissing() bool { return t.ID == "" && !t.IsAll }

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
			return n.parse(text)
		}
	}
	return Tenant{}
}

func (n Name) parse(text string) Tenant {
	if text == allTenants {
		return Tenant{IsAll: true, name: n}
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

// All returns the tenant of work for all tenants.
func (n Name) All() Tenant { return Tenant{IsAll: n != "", name: n} }

// With returns a context whose work is for t, and which keeps its other values. It returns ctx if t is missing.
func (t Tenant) With(ctx context.Context) context.Context {
	return callctx.WithEncodedValues(ctx, t.AddTo(callctx.EncodedValuesOf(ctx)))
}

// AddTo is like With, for a result of callctx.EncodedValuesOf.
func (t Tenant) AddTo(values string) string {
	if t.IsMissing() || t.name.In(values) == t {
		return values
	}
	all, _ := url.ParseQuery(values) // package contract has written it
	all.Set(string(t.name), t.encodedValue())
	return all.Encode()
}

func (t Tenant) encodedValue() string {
	switch {
	case t.IsAll:
		return allTenants
	case t.isString:
		quoted, _ := json.Marshal(t.ID) // encoding a string cannot fail
		return string(quoted)
	}
	return t.ID
}

// MissingError returns the error for work that needs a tenant, and has none. what is a noun, such as "a timer".
func (n Name) MissingError(what string) *status.Error {
	return status.New(status.Internal, MissingReason, "%s needs a tenant, but the context has no value %s of 1 to %d bytes on one line: "+
		"set it with ContextValue.With, or with modules.TenantOf for a message of a webhook or broker; "+
		"for work of all tenants, use ContextValue.All", what, n, maxIDBytes)
}

// MissingReason is the reason of the errors from [Name.MissingError].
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
