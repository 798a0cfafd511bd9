// Package api has the types that the routes of both modules share: error bodies, optional request fields and responses.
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

// Errors is the body of every error response. It maps the name of a field or resource to its error messages.
type Errors struct {
	Errors map[string][]string `json:"errors"`
}

// FormatProblem converts an error of the gateway or of a module to the format that the RealWorld specification requires.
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

// FieldError returns an error that the client sees as {"errors": {name: [message]}}.
func FieldError(code status.Code, name, message string) error {
	return status.New(code, "", "%s %s", name, message).WithField(name, message)
}

const blankMessage = "can't be blank"

// CheckNotBlank returns an error if text is empty or only white space. A nil text is valid, because it means an omitted field.
func CheckNotBlank(name string, text *string) error {
	if text != nil && strings.TrimSpace(*text) == "" {
		return FieldError(status.Invalid, name, blankMessage)
	}
	return nil
}

// Optional is a field of an update request. Value is nil if the field is omitted, and points to the zero value if it is null.
type Optional[T any] struct{ Value *T }

// UnmarshalJSON sets Value for every field that is present, even if the field is null.
func (o *Optional[T]) UnmarshalJSON(text []byte) error {
	o.Value = new(T)
	return json.Unmarshal(text, o.Value)
}

// Schema makes the OpenAPI document describe the field as a plain T.
func (Optional[T]) Schema(r huma.Registry) *huma.Schema {
	return r.Schema(reflect.TypeFor[T](), true, "")
}
