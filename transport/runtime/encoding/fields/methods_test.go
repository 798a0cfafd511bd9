package fields_test

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/encoding/fields"
)

// Otherwise an unchanged event with a json.Number would differ from the declaration that an earlier release has recorded.
func TestMethodsOfNumberDoNotCount(t *testing.T) {
	t.Parallel()
	for _, number := range []reflect.Type{reflect.TypeFor[json.Number](), reflect.TypeFor[*json.Number]()} {
		require.False(t, fields.MarshalsJSON(number), number)
		require.False(t, fields.UnmarshalsJSON(number), number)
	}
	require.True(t, fields.MarshalsJSON(reflect.TypeFor[json.RawMessage]()))
	require.True(t, fields.UnmarshalsJSON(reflect.TypeFor[*json.RawMessage]()))
}
