package registryfx

// Deprecated: Use [Admin].
//
//go:fix inline
type Desk = Admin
