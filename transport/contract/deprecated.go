package contract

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
