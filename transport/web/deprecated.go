package web

// Deprecated: Use [Admission].
//
//go:fix inline
type Doorman = Admission

// Deprecated: Use [ProxyRoute].
//
//go:fix inline
type Passage = ProxyRoute
