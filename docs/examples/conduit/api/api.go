// Package api has what the modules' routes share: the form of errors, and of fields that a request may leave out.
package api

import (
	"encoding/json"
	"errors"
	"net/http"
	"reflect"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/status"
	"holon/transport/web"
)

// Errors is the body of every error: what is wrong, by the name of the field or the thing.
type Errors struct {
	Errors map[string][]string `json:"errors"`
}

// FormatProblem words an error of the gateway or of a module as the specification does.
func FormatProblem(_ *http.Request, p *web.Problem) Errors {
	messages := map[string][]string{}
	for _, f := range p.Errors {
		message := f.Message
		if f.Rule() == "required" {
			message = blankMessage
		}
		messages[f.Field()] = append(messages[f.Field()], message)
	}
	switch {
	case len(messages) > 0:
	case errors.Is(p, web.ErrNoToken):
		messages["token"] = []string{"is missing"}
	case p.Status == http.StatusUnauthorized:
		messages["token"] = []string{"is invalid"}
	default:
		messages["request"] = []string{p.Detail}
	}
	return Errors{messages}
}

// FieldError returns an error about a field or a thing.
func FieldError(code status.Code, name, message string) error {
	return status.New(code, "", "%s %s", name, message).WithField(name, message)
}

const blankMessage = "can't be blank"

// CheckNotBlank refuses a text that is given and has nothing but white space.
func CheckNotBlank(name string, text *string) error {
	if text != nil && strings.TrimSpace(*text) == "" {
		return FieldError(status.Invalid, name, blankMessage)
	}
	return nil
}

// Optional is a field of a change. Value is nil when the field is left out, and points to the zero value when it is null.
type Optional[T any] struct{ Value *T }

// UnmarshalJSON is called for null too.
func (o *Optional[T]) UnmarshalJSON(text []byte) error {
	o.Value = new(T)
	return json.Unmarshal(text, o.Value)
}

// Schema is that of T.
func (Optional[T]) Schema(r huma.Registry) *huma.Schema {
	return r.Schema(reflect.TypeFor[T](), true, "")
}

// Response is a response with a body.
type Response[B any] struct{ Body B }

// Respond returns a response, or the error.
func Respond[B any](body B, err error) (*Response[B], error) { return &Response[B]{body}, err }
