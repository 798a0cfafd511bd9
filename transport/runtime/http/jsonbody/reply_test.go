package jsonbody

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

// FuzzEncodeReply puts any JSON around nil lists. Only those lists may differ from the output of encoding/json.
func FuzzEncodeReply(f *testing.F) {
	for _, seed := range []string{`null`, `[[],{},null]`, `{"after":null,"a\"":[null]}`, `"\\"`, `"null\",]"`, ` [ -1e3 , true ] `} {
		f.Add(seed, seed)
	}
	type reply struct {
		Before []int            `json:"before"`
		Raw    json.RawMessage  `json:"raw"`
		ByName map[string][]int `json:"by_name"`
		After  map[string]int   `json:"after"`
		Kept   []int            `json:"kept" nullable:"true"`
	}
	f.Fuzz(func(t *testing.T, raw, name string) {
		if !json.Valid([]byte(raw)) {
			t.Skip()
		}
		want, err := Marshal(reply{[]int{}, json.RawMessage(raw), map[string][]int{name: {}}, map[string]int{}, nil})
		require.NoError(t, err)
		var got bytes.Buffer
		require.NoError(t, EncodeReply(&got, reply{Raw: json.RawMessage(raw), ByName: map[string][]int{name: nil}}))
		require.Equal(t, string(want), got.String())
	})
}
