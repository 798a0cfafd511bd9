package check

// Deprecated: Use [TLSFailureReason].
//
//go:fix inline
func Insecure(err error) string { return TLSFailureReason(err) }
