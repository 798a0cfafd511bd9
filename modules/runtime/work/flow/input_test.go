package flow

import (
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestInputsAreComparedAsValues(t *testing.T) {
	t.Parallel()
	type (
		gift struct {
			Note string `json:"note,omitempty"`
		}
		input struct {
			Gift  *gift                  `json:"gift"`
			Times map[string][]time.Time `json:"times"`
			Text  string                 `json:"text"`
		}
	)
	for _, c := range []struct{ stored, given, difference string }{
		{`{"times":{"a":[],"b":["2030-01-01T12:00:00Z"]}}`, `{"times":{"b":["2030-01-01T13:00:00+01:00"],"a":null}}`, ""},
		{`{"times":{}}`, `{"times":null}`, ""},
		{`{"times":{"a":null}}`, `{"times":{"b":null}}`, "input differs"},
		{`{"gift":{}}`, `{"gift":null}`, "input.gift differs"},
		{`{"text":"2030-01-01T12:00:00Z"}`, `{"text":"2030-01-01T13:00:00+01:00"}`, "input.text differs"},
		{`{"text":5}`, `{"text":"5"}`, "no longer fits"},
	} {
		err := compareInputs(reflect.TypeFor[input](), []byte(c.stored), []byte(c.given))
		if c.difference == "" {
			require.NoError(t, err, c.stored)
		} else {
			require.ErrorContains(t, err, c.difference, c.stored)
		}
	}
}
