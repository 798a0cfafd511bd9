package web

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/status"
)

// raised returns the error in a chain that names its own HTTP status, such as huma.Error404NotFound. It returns nil if there is none.
func raised(err error) huma.StatusError {
	own, ok := outside[huma.StatusError](err)
	if !ok || own.GetStatus() < http.StatusMultipleChoices || own.GetStatus() > 599 {
		return nil
	}
	return own
}

// outside is errors.AsType, but does not look into a status.Error: what that wraps is a cause, which clients do not see.
func outside[E error](err error) (E, bool) {
	found, ok := errors.AsType[E](err)
	if !ok {
		return found, false
	}
	first, _ := errors.AsType[*status.Error](err)
	inside, _ := errors.AsType[*status.Error](found)
	return found, first == inside
}

// problemOfRaised makes a new problem, since the error may be a variable that requests share.
func problemOfRaised(ctx context.Context, own huma.StatusError) *Problem {
	p := newProblem(ctx, own.GetStatus(), own.Error())
	if p.Status == http.StatusUnauthorized || p.Status == http.StatusForbidden {
		p.denial = "the route refused the caller" // its message could be about persons
	}
	if detailed, ok := own.(huma.ErrorDetailer); ok {
		p.Errors = []FieldError{fieldErrorOf(detailed)}
	}
	if was, ok := own.(*Problem); ok {
		p.Details, p.hidden = maps.Clone(was.Details), was.hidden
	}
	// Huma would send the error's JSON. Members that a problem has are taken over, and the others become extension members (RFC 9457).
	raw, err := json.Marshal(own)
	if err != nil || json.Unmarshal(raw, &p.members) != nil {
		return p
	}
	var code string
	var fields []FieldError
	if json.Unmarshal(p.members["code"], &code) == nil && code != "" {
		p.Code = code
	}
	_ = json.Unmarshal(p.members["hint"], &p.Hint) // there may be none
	if json.Unmarshal(p.members["errors"], &fields) == nil && !slices.Contains(fields, FieldError{}) {
		p.Errors = append(p.Errors, fields...)
	}
	for _, name := range []string{"type", "title", "status", "detail", "code", "hint", "trace_id", "errors"} {
		delete(p.members, name)
	}
	for name, value := range p.members {
		text := string(value)
		_ = json.Unmarshal(value, &text) // what is not a string stays JSON
		if p.Details == nil {
			p.Details = make(map[string]string)
		}
		p.Details[name] = text
	}
	return p
}
