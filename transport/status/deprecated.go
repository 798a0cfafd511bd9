package status

// Deprecated: Use [Error.WithCause].
//
//go:fix inline
func (e *Error) Because(cause error) *Error { return e.WithCause(cause) }

// Deprecated: Use [WithoutCause].
//
//go:fix inline
func Reduce(err error) *Error { return WithoutCause(err) }
