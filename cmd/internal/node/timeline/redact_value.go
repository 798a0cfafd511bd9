package timeline

import (
	"encoding/json"
	"slices"
	"strings"
	"unicode"
)

// RedactNamedJSON masks the secrets in a JSON value as in a request's body. It returns "" for invalid JSON.
//
// A scalar outside any object has no member name. So a value with such a scalar is masked as a whole if its own name, such as
// "create token 3", suggests a secret.
func RedactNamedJSON(name string, value json.RawMessage) string {
	if isSecretPhrase(name) && hasUnnamedScalar(value) {
		return `"` + mask + `"`
	}
	return redactJSON(string(value), isSecretInRequest)
}

// isSecretPhrase reports whether one word of a phrase suggests a secret, or several do together, as in "read card number".
func isSecretPhrase(phrase string) bool {
	words := strings.FieldsFunc(phrase, func(r rune) bool { return !unicode.IsLetter(r) })
	return slices.ContainsFunc(words, isSecretInRequest) || isSecretInRequest(strings.Join(words, "_"))
}

func hasUnnamedScalar(value json.RawMessage) bool {
	var elements []json.RawMessage
	if json.Unmarshal(value, &elements) == nil {
		return slices.ContainsFunc(elements, hasUnnamedScalar)
	}
	return !strings.HasPrefix(string(value), "{")
}
