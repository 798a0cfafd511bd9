package contract

import (
	"context"
	"reflect"
	"time"
)

// Deprecated: Use [Signature].
//
//go:fix inline
type Word = Signature

// Deprecated: Use [Principal.Signature].
//
//go:fix inline
func (p Principal) Word() Signature { return p.Signature() }

// Deprecated: Use [Principal.WithSignature].
//
//go:fix inline
func (p Principal) WithWord(w Signature) Principal { return p.WithSignature(w) }

// Deprecated: Use [Principal.Anonymous].
//
//go:fix inline
func (p Principal) Nobody() bool { return p.Anonymous() }

// Deprecated: Use [Principal.External].
//
//go:fix inline
func (p Principal) Outside() bool { return p.External() }

// Deprecated: Use [Journal.AddCall].
//
//go:fix inline
func (j *Journal) Note(started time.Time, c Call) { j.AddCall(started, c) }

// Deprecated: Use [ValidatePlain].
//
//go:fix inline
func Plain(path string, t reflect.Type) error { return ValidatePlain(path, t) }

// Deprecated: Use [EncodesAsText].
//
//go:fix inline
func CrossesAsText(t reflect.Type) bool { return EncodesAsText(t) }

// Deprecated: Use [ModulePrincipal].
//
//go:fix inline
func ModuleItself(c Caller) Principal { return ModulePrincipal(c) }

// Deprecated: Use [Principal.HasScopeKind].
//
//go:fix inline
func (p Principal) Holds(kind string) bool { return p.HasScopeKind(kind) }

// Deprecated: Use [CallState].
//
//go:fix inline
func Standing(ctx context.Context) (inTransaction, caused bool, journal *Journal) {
	return CallState(ctx)
}

// Deprecated: Use [IsDisplayControl].
//
//go:fix inline
func Unseen(r rune) bool { return IsDisplayControl(r) }
