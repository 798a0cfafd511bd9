package model

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"strings"
)

// An event from an external system has the attributes of its message in the second line of Event.Cause, as a URL query. Every release
// stores and forwards that field, so the attributes also reach a handler through a node that is not upgraded yet.

const (
	// maxAttributeBytes limits the attributes of one event. CloudEvents requires a receiver to accept whole events of that size.
	maxAttributeBytes = 64 << 10
	// attributeOverhead is added to the size of each attribute. It keeps their number below the limit of url.ParseQuery.
	attributeOverhead = 8
)

// CauseWithAttributes returns the value for Event.Cause that also holds attributes. It leaves out empty attributes. If the others
// exceed maxAttributeBytes, it leaves out the longest.
func CauseWithAttributes(cause string, attributes map[string]string) string {
	size := func(name string) int { return attributeOverhead + len(name) + len(attributes[name]) }
	kept, total := make(url.Values, len(attributes)), 0
	for _, name := range slices.SortedFunc(maps.Keys(attributes), func(a, b string) int { return cmp.Or(size(a)-size(b), strings.Compare(a, b)) }) {
		if total += size(name); total <= maxAttributeBytes && attributes[name] != "" {
			kept.Set(name, attributes[name])
		}
	}
	if len(kept) == 0 {
		return cause
	}
	return cause + "\n" + kept.Encode()
}

// CauseWithoutAttributes returns the part of Cause that is meant for operators.
func (e *Event) CauseWithoutAttributes() string {
	cause, _, _ := strings.Cut(e.Cause, "\n")
	return cause
}

// Attributes returns the CloudEvents attributes of the message that an external system has sent. It returns nil for any other event.
func (e *Event) Attributes() map[string]string {
	cause, _ := CutValues(e.Cause)
	_, query, found := strings.Cut(cause, "\n")
	if !found {
		return nil
	}
	values, _ := url.ParseQuery(query) // CauseWithAttributes has written it
	attributes := make(map[string]string, len(values))
	for name := range values {
		attributes[name] = values.Get(name)
	}
	return attributes
}

// IsFromInlet reports whether an external system has sent the event. Its payload is then the sender's own JSON.
func (e *Event) IsFromInlet() bool { return strings.HasPrefix(e.Cause, "inlet ") }
