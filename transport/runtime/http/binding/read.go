package binding

import (
	"context"
	"io"
	"mime/multipart"
	"net/http"
	"reflect"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/contract"
	"holon/transport/runtime/http/decode"
)

// Content is what a request has sent beside its URL and its headers.
type Content struct {
	Body []byte
	Form *multipart.Form
	// Opened lists the files of the form that Read has opened. The caller must close them.
	Opened []io.Closer
}

// Refusal is the reason why a request does not reach its handler.
type Refusal struct {
	Status int
	Detail string
	Errors []error
}

func (r *Refusal) Error() string { return r.Detail }

// Read fills and validates an input struct. Its error is a *Refusal or a *status.Error. onceOf returns the idempotency key.
func (in *Input) Read(c huma.Context, r *http.Request, content *Content, input reflect.Value, onceOf func(context.Context) contract.Once) error {
	var faults decode.Faults
	sent := newSent(r, content)
	if !in.route.IsLenient {
		if name, ok := in.unknownParam(sent); ok {
			faults.Add("query."+decode.ShortName(name), "unknown query parameter")
			return refusalFor(faults)
		}
	}
	if in.needsBody() && len(content.Body) == 0 {
		return &Refusal{Status: http.StatusBadRequest, Detail: "request body is required"}
	}
	var err error
	if in.isRequest {
		err = in.readRequest(sent, allocate(input.Field(0)), &faults)
	} else {
		err = in.readStruct(sent, input, &faults)
	}
	if err != nil {
		return err
	}
	if in.key != nil {
		in.setKey(allocate(input.Field(0)), onceOf(c.Context()))
	}
	if len(faults.List) == 0 {
		in.resolvers.run(c, input, &faults)
	}
	return refusalFor(faults)
}

// refusalFor returns nil if there are no faults.
func refusalFor(faults decode.Faults) error {
	if len(faults.List) == 0 {
		return nil
	}
	return &Refusal{Status: statusOf(faults.List), Detail: "validation failed", Errors: faults.List}
}

// readRequest fills a method's request. The parameters come last, so that the body cannot change them.
func (in *Input) readRequest(sent *sent, request reflect.Value, faults *decode.Faults) error {
	if err := in.body.read(sent, request, faults); err != nil {
		return err
	}
	for _, p := range in.params {
		p.readBesideBody(sent, request.FieldByIndex(p.field.Index), faults)
	}
	return nil
}

// setKey puts the Idempotency-Key into a method's request. Without that header, it removes a key that the body has set.
func (in *Input) setKey(request reflect.Value, once contract.Once) {
	if once.Key != "" {
		in.key.AllocateIn(request).Set(reflect.ValueOf(once))
	} else if field, exists := in.key.ValueIn(request); exists {
		field.SetZero()
	}
}

// readStruct fills an input in huma's style.
func (in *Input) readStruct(sent *sent, input reflect.Value, faults *decode.Faults) error {
	for _, p := range in.params {
		p.read(sent, input.FieldByIndex(p.field.Index), faults)
	}
	if in.rawBody != nil {
		input.FieldByIndex(in.rawBody.Index).SetBytes(sent.content.Body)
	}
	switch {
	case in.form != nil:
		return in.form.read(sent, input, faults)
	case in.body != nil && len(sent.content.Body) > 0:
		return in.body.read(sent, input.FieldByIndex(in.body.index), faults)
	}
	return nil
}

// allocate returns the value that v points to, through any number of pointers. It replaces nil pointers on the way.
func allocate(v reflect.Value) reflect.Value {
	for v.Kind() == reflect.Pointer {
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		v = v.Elem()
	}
	return v
}
