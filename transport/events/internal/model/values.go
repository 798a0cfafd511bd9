package model

import (
	"context"
	"strings"

	"holon/transport/contract"
)

// valuesSeparator precedes the values of contract.ContextValue in Event.Cause and in Timer.Trace. Every store, backup and release keeps
// an event's cause whole. The empty line is that of the attributes, so a message from an external system cannot set a value.
const valuesSeparator = "\n\n"

// AppendValues returns an event's cause or a timer's trace, followed by the context values of the publisher, if it has any.
func AppendValues(text, values string) string {
	if values == "" {
		return text
	}
	return text + valuesSeparator + values
}

// CutValues is the reverse of AppendValues.
func CutValues(joined string) (text, values string) {
	text, values, _ = strings.Cut(joined, valuesSeparator)
	return text, values
}

// ContextOf returns a context with the trace and the context values of the event's publisher.
func ContextOf(ctx context.Context, e *Event) context.Context {
	_, values := CutValues(e.Cause)
	return contract.WithEncodedValues(WithTrace(ctx, e.Trace), values)
}
