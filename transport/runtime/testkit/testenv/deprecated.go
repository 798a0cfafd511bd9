package testenv

import "testing"

// SkipIfShort skips the test under -short.
//
// Deprecated: Use [Slow].
func SkipIfShort(t testing.TB) {
	t.Helper()
	Slow(t)
}

// Proof marks a slow test that does more work if [Proving] reports true.
//
// Deprecated: Use [Slow]. make prove runs the tests of all tiers.
func Proof(t testing.TB) {
	t.Helper()
	Slow(t)
}
