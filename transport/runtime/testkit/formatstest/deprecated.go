package formatstest

import "testing"

// Deprecated: Use [LoadMessagesOfRelease].
//
//go:fix inline
func Kept(t *testing.T, commit string) map[string][]byte { return LoadMessagesOfRelease(t, commit) }
