package events

import "holon/transport/events/internal/codec"

// EncodedValuesIn returns the context values in the Cause of an [Event] or the Trace of a [Timer], as contract.EncodedValuesOf does for a
// context. Only holon itself calls it.
func EncodedValuesIn(field string) string { return codec.ValuesIn(field) }
