// Package closedtenants keeps the tenants whose work one running module no longer does, because they are being erased. The module's
// components consult one [Set]: the database refuses such a tenant with [ErrErased], and the others drop its work.
//
// The Set also knows which work is running, so that an erasure can wait for what began before the tenant was closed.
package closedtenants

import (
	"context"
	"sync"
	"sync/atomic"

	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/tenancy"
	"holon/transport/status"
)

// ErrErased is the error for a statement or key of a closed tenant.
var ErrErased = status.New(status.NotFound, "tenant_erased", "this tenant's data has been erased, or is being erased")

// Set holds the closed tenants of one module. While it is empty, a check costs one atomic load. A nil Set is empty, and tracks no work.
type Set struct {
	// name is empty in a module without tenants. There, only work with a tenant's key belongs to a tenant.
	name   tenancy.Name
	hasAny atomic.Bool
	ids    sync.Map

	// mu guards running, and the field ended of its elements.
	mu      sync.Mutex
	running map[*Work]struct{}
}

// New returns the empty Set of a module whose tenant is the context value name.
func New(name tenancy.Name) *Set { return &Set{name: name, running: make(map[*Work]struct{})} }

// Close adds a tenant, and reports whether the Set lacked it.
func (s *Set) Close(id string) (isNew bool) {
	if id == "" {
		return false
	}
	s.hasAny.Store(true)
	_, wasClosed := s.ids.LoadOrStore(id, nil)
	return !wasClosed
}

// IsEmpty reports whether no tenant is closed.
func (s *Set) IsEmpty() bool { return s == nil || !s.hasAny.Load() }

// Has reports whether the tenant with an ID is closed.
func (s *Set) Has(id string) bool {
	if s.IsEmpty() {
		return false
	}
	_, isClosed := s.ids.Load(id)
	return isClosed
}

// Owns reports whether work belongs to a closed tenant. key and values are those of [Set.OwnerOf].
func (s *Set) Owns(key, values string) bool { return !s.IsEmpty() && s.Has(s.OwnerOf(key, values)) }

// OwnsKey reports whether a stored key belongs to a closed tenant.
func (s *Set) OwnsKey(key string) bool { return s.Owns(key, "") }

// OwnerOf returns the ID of the tenant in a stored key, or else of the one in encoded context values, or "". Either may be empty.
func (s *Set) OwnerOf(key, values string) (id string) {
	if _, t := tenancy.Split(key); t.ID != "" || s == nil || s.name == "" {
		return t.ID
	}
	return s.name.In(values).ID
}

// Check returns [ErrErased] if the tenant of ctx is closed, unless ctx is from [Exempt].
func (s *Set) Check(ctx context.Context) error {
	if !s.IsEmpty() && s.Owns("", callctx.EncodedValuesOf(ctx)) && !isExempt(ctx) {
		return ErrErased
	}
	return nil
}

type exemptKey struct{}

// Exempt returns a context whose statements pass although its tenant is closed.
func Exempt(ctx context.Context) context.Context { return context.WithValue(ctx, exemptKey{}, true) }

func isExempt(ctx context.Context) bool { return ctx.Value(exemptKey{}) != nil }
