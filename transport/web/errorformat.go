package web

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"strings"

	"github.com/danielgtaylor/huma/v2"
)

// ErrorFormat is the body of an API's error responses. The zero value is Problem, as application/problem+json. ErrorsAs makes others.
type ErrorFormat struct {
	body      func(*http.Request, *Problem) any
	bodyType  reflect.Type
	mediaType string
}

// ErrorsAs sends every error as the JSON of what body returns, and puts the schema of T into the OpenAPI document. The media type is
// application/json, unless T has the method ContentType(string) string.
//
// The function may change p.Status and p.GetHeaders(). It is called concurrently, also under overload, so it should be cheap. For input
// that is not valid HTTP, r is an empty GET request.
func ErrorsAs[T any](body func(r *http.Request, p *Problem) T) ErrorFormat {
	f := ErrorFormat{body: func(r *http.Request, p *Problem) any { return body(r, p) }, bodyType: reflect.TypeFor[T](), mediaType: jsonType}
	if filter, ok := reflect.New(deref(f.bodyType)).Interface().(huma.ContentTypeFilter); ok {
		f.mediaType = filter.ContentType(jsonType)
	}
	return f
}

func (f ErrorFormat) check() error {
	if f.body != nil && !strings.Contains(f.mediaType, "json") {
		return fmt.Errorf("the gateway's Errors are written as JSON, but %s has the ContentType %q: use a JSON media type", f.bodyType, f.mediaType)
	}
	return nil
}

// content describes the body in the document.
func (f ErrorFormat) content(schemas huma.Registry) map[string]*huma.MediaType {
	if f.body == nil {
		return map[string]*huma.MediaType{problemType: {Schema: schemas.Schema(reflect.TypeFor[Problem](), true, "Problem")}}
	}
	return map[string]*huma.MediaType{f.mediaType: {Schema: schemas.Schema(f.bodyType, true, "Error")}}
}

// encode returns the media type and the body for a problem. If the program's function fails, it returns the problem itself beside the error:
// the client still gets a response, also while a panic is being answered.
func (f ErrorFormat) encode(r *http.Request, p *Problem) (mediaType string, body []byte, err error) {
	if f.body != nil {
		if body, err = f.encodeOwn(r, p); err == nil {
			return f.mediaType, body, nil
		}
	}
	body, _ = marshal(p) // strings and numbers cannot fail
	if len(p.members) > 0 {
		all := maps.Clone(p.members)
		_ = json.Unmarshal(body, &all) // the problem's own members win
		body, _ = marshal(all)
	}
	return problemType, body, err
}

func (f ErrorFormat) encodeOwn(r *http.Request, p *Problem) (body []byte, err error) {
	httpStatus := p.Status
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("it panicked: %v", v)
		}
		if !isFailure(p.Status) {
			p.Status = httpStatus
		}
	}()
	for i := range p.Errors {
		p.Errors[i].original = p.Errors[i].Message
	}
	return marshal(f.body(r, p))
}

func isFailure(httpStatus int) bool { return httpStatus >= 400 && httpStatus <= 599 }
