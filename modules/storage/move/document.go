package move

import (
	"encoding/json"
	"errors"
	"regexp"
	"strings"
	"unicode/utf8"

	"holon/modules/storage/internal/portable"
)

// document is the value of a jsonb column. The server rewrites its text: it sorts keys, keeps the last of equal keys, and writes blanks and
// numbers its own way. So the two sides are compared by key, which is the same for equal documents.
type document struct{ text, key string }

func parseDocument(text string) (any, error) {
	var v any
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	if !utf8.ValidString(text) || !json.Valid([]byte(text)) || decoder.Decode(&v) != nil {
		return nil, errors.New("holds text that is not JSON; correct the row")
	}
	key, err := json.Marshal(byValue(v))
	if err != nil {
		return nil, errors.New("holds a number with more digits than the server keeps; correct the row")
	}
	return document{text, string(key)}, nil
}

// byValue writes equal numbers alike. One that is out of the server's range becomes what json.Marshal refuses.
func byValue(v any) any {
	switch v := v.(type) {
	case json.Number:
		if d, ok := portable.ParseDecimal(string(v)); ok {
			return json.Number(d.Key())
		}
		return json.Number("out of range")
	case []any:
		for i := range v {
			v[i] = byValue(v[i])
		}
	case map[string]any:
		for name := range v {
			v[name] = byValue(v[name])
		}
	}
	return v
}

// escapes matches those of JSON. Its group matches a NUL, and half of a surrogate pair.
var escapes = regexp.MustCompile(`(?i)\\(?:ud[89ab]..\\ud[c-f]..|(u0000|ud[89a-f]..)|.)`)

func (d document) fitsServer() error {
	for _, escape := range escapes.FindAllStringSubmatch(d.text, -1) {
		if escape[1] != "" {
			return errors.New("holds " + escape[0] + ", which the server refuses in jsonb; correct the row")
		}
	}
	return nil
}
