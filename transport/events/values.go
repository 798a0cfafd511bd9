package events

import "holon/transport/events/internal/model"

// EncodedValuesOfEvent returns the context values of an event, as contract.EncodedValuesOf does for a context. Only holon itself calls it.
func EncodedValuesOfEvent(e *Event) string { return model.EnvelopeOf(e).Values }

// EncodedValuesOfTimer is like [EncodedValuesOfEvent], for a timer.
func EncodedValuesOfTimer(t *Timer) string { return model.EnvelopeOfTimer(t).Values }
