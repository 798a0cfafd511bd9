package events

import "holon/transport/runtime/delivery/model"

// EncodedValuesOfEvent returns the context values of an event, as contract.EncodedValuesOf does for a context. Only holon itself calls it.
func EncodedValuesOfEvent(e *Event) string { return model.EnvelopeOf(e).Values }

// EncodedValuesOfTimer is like [EncodedValuesOfEvent], for a timer.
func EncodedValuesOfTimer(t *Timer) string { return model.EnvelopeOfTimer(t).Values }

// SetEncodedValuesOfEvent replaces the context values of an event. Only holon itself calls it.
func SetEncodedValuesOfEvent(e *Event, values string) {
	envelope := model.EnvelopeOf(e)
	envelope.Values = values
	model.SetEnvelope(e, envelope)
}

// SetEncodedValuesOfTimer is like [SetEncodedValuesOfEvent], for a timer.
func SetEncodedValuesOfTimer(t *Timer, values string) {
	envelope := model.EnvelopeOfTimer(t)
	envelope.Values = values
	model.SetTimerEnvelope(t, envelope)
}
