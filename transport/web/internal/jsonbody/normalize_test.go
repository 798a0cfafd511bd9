package jsonbody

import (
	"bytes"
	"encoding/json"
	"math/big"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/status"
)

func TestNormalize(t *testing.T) {
	t.Parallel()
	for sent, want := range map[string]string{
		`{"a":1}`:                              `{"a":1}`,
		"\ufeff{\"a\":\"é\"}":                  `{"a":"é"}`,
		`{"a":2.0,"b":[10.00, -3.0]}`:          `{"a":2,"b":[10, -3]}`,
		`{"a":2.5,"b":1.0E7,"c":20.01}`:        `{"a":2.5,"b":10000000,"c":20.01}`,
		`[2e0,20e-1,1.25e+2,0.2e1,0.0e9,1e19]`: `[2,2,125,2,0,10000000000000000000]`,
		`[1e-1,25e-1,1.25e1,1e400,0.01e1]`:     `[1e-1,25e-1,1.25e1,1e400,0.01e1]`,
		`[01.0,1e,1.e2,1.0.0,1-2.0,1e+-2]`:     `[01.0,1e,1.e2,1.0.0,1-2.0,1e+-2]`,
		`{"a":"2.0 \" 3.0","b":4.0}`:           `{"a":"2.0 \" 3.0","b":4}`,
		`{"a":"\ud83d\ude00 \\ud83d","b":0.0}`: `{"a":"\ud83d\ude00 \\ud83d","b":0}`,
		``:                                     ``, `"`: `"`, `"\`: `"\`, `"\u`: `"\u`, `1.`: `1.`,
	} {
		got, err := Normalize([]byte(sent))
		require.NoError(t, err, sent)
		require.Equal(t, want, string(got), sent)
	}
	for sent, says := range map[string]string{
		"{\"name\":\"J\xf6rg\"}": "byte 11 of the body is 0xf6",
		"\xff\xfe{\x00}\x00":     "UTF-16",
		"{\x00}\x00":             "UTF-16",
		`{"a":"\ud83d"}`:         `\ud83d in the body is half of a character`,
		`{"a":"\ude00\ud83d"}`:   `\ude00`,
		`{"a":"\ud83d\u0041"}`:   `\ud83d`,
	} {
		_, err := Normalize([]byte(sent))
		e := status.From(err)
		require.Equal(t, status.Malformed, e.Code, sent)
		require.Contains(t, e.Message, says)
	}
}

// FuzzNormalize checks that normalizing does not change the value of a body.
func FuzzNormalize(f *testing.F) {
	for _, seed := range []string{`{"a":2.0,"b":[1.50,"x\"3.0"]}`, `-0.0`, `[1.0e2,0.10]`, `"\ud83d\ude00"`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, sent []byte) {
		got, err := Normalize(bytes.Clone(sent))
		if err != nil {
			return
		}
		was, is := valueOf(bytes.TrimPrefix(sent, []byte("\ufeff"))), valueOf(got)
		require.Equal(t, was, is)
	})
}

// valueOf decodes text with exact numbers. It returns nil for invalid JSON.
func valueOf(text []byte) any {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	var v any
	if d.Decode(&v) != nil || d.More() {
		return nil
	}
	return exact(v)
}

func exact(v any) any {
	switch v := v.(type) {
	case json.Number:
		if len(v) > 100 {
			return string(v)
		}
		r, ok := new(big.Rat).SetString(string(v))
		if !ok {
			return string(v)
		}
		return r.RatString()
	case []any:
		for i := range v {
			v[i] = exact(v[i])
		}
	case map[string]any:
		for k := range v {
			v[k] = exact(v[k])
		}
	}
	return v
}
