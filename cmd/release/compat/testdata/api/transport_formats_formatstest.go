package formatstest

import "testing"

func Kept(t *testing.T, commit string) map[string][]byte

func LoadMessagesOfRelease(t *testing.T, commit string) map[string][]byte
