package formatstest

import "testing"

// Deprecated: Use [ReleaseMessages].
//
//go:fix inline
func Kept(t *testing.T, commit string) map[string][]byte { return ReleaseMessages(t, commit) }
