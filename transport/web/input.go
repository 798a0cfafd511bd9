package web

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/contract"
	"holon/transport/internal/fields"
	"holon/transport/web/internal/binding"
	"holon/transport/web/internal/jsonbody"
)

// routeInput knows where the fields of a route's input come from. Huma fills most of them, and routeInput.complete the others.
type routeInput struct {
	api *binding.RouteAPI
	// params are the parameters that huma reads, but that need a check first.
	params binding.Params
	// fields are the fields that may be tagged as parameters.
	fields []reflect.StructField
	// rawBody is the input's field RawBody. Its Type is nil if there is none.
	rawBody reflect.StructField

	// request is set if the input is a JSON whose Body has parameters or an idempotency key. bodyFields is set if the input is itself a
	// method's request, with fields for the body.
	request    *binding.Request
	bodyFields *binding.BodyFields
	// key is the field for the idempotency key in the method's request. It is nil if the handler passes the key on.
	key *fields.Field
	// isBound is true for a route of Bind.
	isBound bool

	// takesJSON is true if a body must be JSON. takesRaw is true if the input has a RawBody field, and takesForm if that is a form.
	takesJSON, takesRaw, takesForm bool
	// takesBody is true if the route expects a body. That includes every POST, PUT and PATCH and every Keyed route, because a repeated
	// Idempotency-Key is checked against a hash of the body.
	takesBody bool
	// ignoresUnknownMembers and ignoresUnknownParams say whether the body and the query may have more than the input.
	ignoresUnknownMembers, ignoresUnknownParams bool
}

// newRouteInput examines a route's input, and warns about declarations that cannot work. For a route of Bind it returns them as an error.
func newRouteInput(r Route, t reflect.Type, api huma.API, inspector binding.Inspector) (*routeInput, error) {
	in := &routeInput{fields: reflect.VisibleFields(t), isBound: r.isBound, ignoresUnknownMembers: r.Lenient, ignoresUnknownParams: r.Lenient}
	var body reflect.StructField
	body, in.takesJSON = t.FieldByName("Body")
	in.rawBody, in.takesRaw = t.FieldByName("RawBody")
	in.takesForm = in.takesRaw && binding.IsForm(in.rawBody.Type)
	in.api = &binding.RouteAPI{API: api, Registry: inspector.Schemas, Body: body.Type}
	switch {
	case in.takesForm:
		in.api.Body = nil // huma reads only the form
	case isJSON(t):
		in.bindRequest(r, body.Type, inspector)
	case inspector.IsRequest:
		in.bindBodyFields(r, t, inspector)
	}
	expectsJSON := in.takesJSON && (!r.isBound || in.body().HasMembers)
	isWrite := r.Method == http.MethodPost || r.Method == http.MethodPut || r.Method == http.MethodPatch
	hashesBody := r.Keyed && r.streamType == ""
	readsBody := expectsJSON || in.takesRaw
	in.takesBody = readsBody || isWrite || hashesBody
	if r.isBound {
		return in, in.faults(inspector.Route)
	}
	inspector.BodyFields = in.bodyFields
	in.params = inspector.Params(t)
	inspector.WarnAboutPath(in.fields)
	return in, nil
}

// bindRequest prepares for the parameters and the idempotency key in a method's request that huma decodes from the body.
func (in *routeInput) bindRequest(r Route, t reflect.Type, inspector binding.Inspector) {
	request := binding.NewRequest(t, inspector.Route, inspector.Schemas, !r.isBound)
	in.findKey(r, t)
	if !r.isBound {
		inspector.Warn(request.Faults)
	}
	in.fields = request.Fields
	if r.isBound || request.HasParams() || in.key != nil {
		in.request = request
	}
}

// bindBodyFields prepares for the body and the idempotency key in a method's request that huma fills from parameters.
func (in *routeInput) bindBodyFields(r Route, t reflect.Type, inspector binding.Inspector) {
	in.findKey(r, t)
	in.bodyFields = binding.NewBodyFields(t, inspector.Route, inspector.Schemas)
	if in.bodyFields != nil {
		in.api.Body = t
		in.takesJSON = true
		in.ignoresUnknownMembers = true
	}
}

func (in *routeInput) findKey(r Route, request reflect.Type) {
	if key, ok := binding.KeyField(request); ok && r.Keyed {
		in.key = &key
	}
}

// faults returns an error that lists what cannot work on a route of Bind, or nil.
func (in *routeInput) faults(route binding.Route) error {
	var errs []error
	for _, name := range route.UnreadPlaceholders(in.fields) {
		errs = append(errs, fmt.Errorf("%s: no field gets the placeholder {%s}: give a field of %s the tag path:%q", route, name, in.api.Body, name))
	}
	for _, f := range in.request.Faults {
		errs = append(errs, fmt.Errorf("%s: field %s of %s: %s", route, f.Field.Name, in.api.Body, f.Hint))
	}
	if name := route.ColonName(); name != "" && len(errs) > 0 {
		errs = append(errs, fmt.Errorf("%s: a placeholder is written {%s}, not :%s", route, name, name))
	}
	if route.Keyed && in.key == nil {
		errs = append(errs, fmt.Errorf("%s is Keyed, but no field gets the key: add a contract.Once to %s", route, in.api.Body))
	}
	return errors.Join(errs...)
}

// body describes the JSON body, on a route that takes one.
func (in *routeInput) body() binding.Body {
	switch {
	case in.request != nil:
		return in.request.Body
	case in.bodyFields != nil:
		return in.bodyFields.Body
	}
	return binding.Body{HasMembers: true, IsRequired: true}
}

// countsAsEmpty reports whether a body stands for an empty object, whose members get their defaults.
func (in *routeInput) countsAsEmpty(body []byte) bool {
	switch {
	case !in.takesBody:
		return true
	case in.bodyFields != nil:
		return !bytes.HasPrefix(bytes.TrimLeft(body, "\ufeff \t\r\n"), []byte("{"))
	default:
		return len(body) == 0 && !in.body().IsRequired
	}
}

// needsBody reports whether complete needs the bytes of the body.
func (in *routeInput) needsBody() bool {
	takesBothForms := in.takesJSON && in.takesRaw
	return in.request != nil || in.bodyFields != nil || takesBothForms
}

// prepare adds to an operation the parameters and the body that huma would not find. It is called before huma gets the operation.
func (in *routeInput) prepare(op *huma.Operation, route binding.Route) {
	op.RejectUnknownQueryParameters = !in.ignoresUnknownParams && in.request == nil
	if in.request != nil {
		for _, p := range in.request.Describe() {
			if !slices.ContainsFunc(op.Parameters, func(other *huma.Param) bool { return other.In == p.In && other.Name == p.Name }) {
				op.Parameters = append(op.Parameters, p)
			}
		}
	}
	for _, name := range route.UnreadPlaceholders(in.fields) {
		op.Parameters = append(op.Parameters, binding.PathParam(name))
	}
	if in.takesRaw || in.needsBody() {
		op.RequestBody = new(huma.RequestBody) // huma fills it in
	}
	if schema := in.body().Schema; schema != nil {
		op.RequestBody.Content = map[string]*huma.MediaType{jsonbody.MediaType: {Schema: schema}}
	}
}

// correct amends the description of the body after huma has filled it in.
func (in *routeInput) correct(body *huma.RequestBody) {
	if in.takesForm {
		binding.DescribeForm(body, in.rawBody.Type)
	}
	switch {
	case in.rawBody.Tag.Get("required") == "false", !in.body().IsRequired: // huma ignores this tag on RawBody
		body.Required = false
	case in.isBound:
		body.Required = true // huma makes the body of a pointer optional
	}
}

// complete fills the fields of the input that huma has left out. input points to the input struct.
func (in *routeInput) complete(ctx context.Context, input any) error {
	if !in.needsBody() && in.key == nil {
		return nil
	}
	body, _ := ctx.Value(requestBodyKey{}).(requestBody)
	request := reflect.ValueOf(input).Elem()
	var err error
	switch {
	case in.request != nil && len(body.sent) == 0 && in.request.Body.IsRequired:
		return nil // FromBody passes a nil pointer for an absent body
	case in.request != nil:
		request = allocate(request.Field(0))
		r, _ := exchangeOf(ctx)
		err = in.request.Fill(request, r, body.normalized, in.ignoresUnknownParams)
	case in.bodyFields != nil:
		err = in.bodyFields.Fill(request, body.normalized, in.api)
	case in.takesJSON && in.takesRaw && !in.takesForm:
		request.FieldByIndex(in.rawBody.Index).SetBytes(body.sent)
	}
	if in.key != nil {
		in.setKey(request, OnceOf(ctx))
	}
	return err
}

// setKey puts the Idempotency-Key into a method's request. Without that header, a route of Bind removes a key that the body has set.
func (in *routeInput) setKey(request reflect.Value, once contract.Once) {
	if once.Key != "" {
		in.key.AllocateIn(request).Set(reflect.ValueOf(once))
		return
	}
	if field, isPresent := in.key.ValueIn(request); isPresent && in.isBound {
		field.SetZero()
	}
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
