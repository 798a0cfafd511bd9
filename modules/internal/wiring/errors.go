package wiring

import (
	"errors"
	"reflect"
	"slices"
	"strings"

	"go.uber.org/dig"
)

// RootCause returns what is wrong, without the chain of constructors that led there.
func RootCause(err error) error {
	cause := dig.RootCause(err)
	if _, own := errors.AsType[dig.Error](cause); own {
		return errors.New(cause.Error()) // or the graph around this one would cut off what the caller adds
	}
	return cause
}

// MissingKeys returns those of the open keys that a cause names as missing.
func (u Usage) MissingKeys(cause error) []Key {
	text, ok := strings.CutPrefix(cause.Error(), "missing type")
	if !ok {
		return nil
	}
	_, text, _ = strings.Cut(text, ": ")
	var names []string
	for entry := range strings.SplitSeq(text, "; ") {
		name, _, _ := strings.Cut(entry, " (did you mean")
		names = append(names, name)
	}
	return slices.DeleteFunc(u.ExternalKeys(), func(k Key) bool { return !slices.Contains(names, k.String()) })
}

// DuplicateKeys returns the keys that the options provide more than once, if that is the cause.
func (u Usage) DuplicateKeys(cause error) (twice []Key) {
	if !strings.HasPrefix(cause.Error(), "already provided") {
		return nil
	}
	for i, k := range u.Provides {
		if k.Group == "" && slices.Contains(u.Provides[:i], k) {
			twice = append(twice, k)
		}
	}
	return twice
}

// NonConstructorType returns the type of what the options give in place of a constructor, if that is the cause. Otherwise it returns nil.
func (u Usage) NonConstructorType(cause error) reflect.Type {
	for _, t := range u.values {
		if text := cause.Error(); strings.HasSuffix(text, "(type "+t.String()+")") || text == t.String()+" must provide at least one non-error type" {
			return t
		}
	}
	return nil
}

// InCycle reports whether the cause is a cycle through a constructor of the options.
func (u Usage) InCycle(cause error) bool {
	return strings.Contains(cause.Error(), "\n\tdepends on ") &&
		slices.ContainsFunc(u.Provides, func(k Key) bool { return strings.Contains(cause.Error(), " "+k.String()+" provided by ") })
}
