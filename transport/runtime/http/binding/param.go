package binding

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/runtime/encoding/fields"
	"holon/transport/runtime/http/decode"
	"holon/transport/runtime/http/jsonbody"
	"holon/transport/runtime/http/openapi"
)

// param is a parameter of a route, or a text field of its form.
type param struct {
	// in is path, query, header, cookie or form. location joins it with the name.
	in, name, location string
	// declaredName is the name as the tag spells it. It differs from name only for a header.
	declaredName string
	// field has an Index that leads from the outer struct through the embedded ones.
	field reflect.StructField
	// member is the field's name in the JSON of a method's request, or "".
	member     string
	schema     *huma.Schema
	isRequired bool

	// deep is set for a deepObject. The other fields are for other parameters.
	deep    *deepObject
	decoder *decode.Text
	// defaults are the texts that an absent parameter has.
	defaults []string
	// isExploded is true if each item of a list is sent as a separate value.
	isList, isExploded bool
	// isFreeText is true if the items are strings that may contain commas.
	isBool, isString, isFreeText, isDateTime bool
}

func isParam(f reflect.StructField) bool { return openapi.ParamLocation(f) != "" }

// paramsOf returns the parameters of a struct and of those that it embeds. In a form, it leaves out the files.
func (b *builder) paramsOf(t reflect.Type, inForm bool) (params []*param) {
	for _, f := range fields.JSON.Declared(t) {
		var reason string
		switch {
		case f.Anonymous && !isParam(f.StructField) && hasVisibleField(jsonbody.Deref(f.Type), isParam):
			if reason = checkEmbedded(f.StructField); reason == "" {
				params = append(params, promote(b.paramsOf(f.Type, inForm), f.Index)...)
			}
		case inForm && isFile(f.Type):
		case isParam(f.StructField), inForm && f.IsExported():
			if reason = b.checkParam(f, inForm); reason == "" {
				params = append(params, b.tryParam(f))
			}
		}
		if reason != "" {
			b.refuse(t, f.StructField, reason)
		}
	}
	return params
}

// promote makes the fields of an embedded struct relative to the struct around it.
func promote(params []*param, embedded []int) []*param {
	for _, p := range params {
		p.field.Index = slices.Concat(embedded, p.field.Index)
	}
	return params
}

// tryParam returns the parameter of a field. It is incomplete if the builder has refused the field.
func (b *builder) tryParam(f fields.Field) *param {
	in := openapi.ParamLocation(f.StructField)
	options := strings.Split(f.Tag.Get(in), ",")
	p := &param{in: in, name: options[0], field: f.StructField, isExploded: in == "form" || slices.Contains(options[1:], "explode")}
	p.location = in + "." + p.name
	p.declaredName = p.name
	if in == "header" {
		p.name = http.CanonicalHeaderKey(p.name)
	}
	complete := b.completeParam
	if in == "query" && slices.Contains(options[1:], "deepObject") {
		complete = b.completeDeepObject
	}
	if err := catch(func() error { return complete(p) }); err != nil {
		b.refuse(f.Owner, f.StructField, err.Error())
	}
	return p
}

// completeParam prepares a parameter that has its field, its name and its location.
func (b *builder) completeParam(p *param) (err error) {
	f := p.field
	f.Type = parsedType(f.Type)
	item := jsonbody.ItemOf(f.Type)
	isArray := jsonbody.Deref(f.Type).Kind() == reflect.Array && item != jsonbody.Deref(f.Type)
	if isArray || (!jsonbody.IsScalar(item) && !jsonbody.ReadsText(item)) {
		return errors.New("use a string, a bool, a number, a time, a type with UnmarshalText, or a pointer to or a list of one of these")
	}
	p.schema = b.schemas.Param(f)
	if jsonbody.Deref(p.field.Type) == reflect.TypeFor[url.URL]() {
		p.schema.Format = cmp.Or(p.schema.Format, "uri-reference")
	}
	items := cmp.Or(p.schema.Items, p.schema)
	items = cmp.Or(b.schemas.SchemaFromRef(items.Ref), items)
	p.isList = item != jsonbody.Deref(f.Type)
	p.isBool = item.Kind() == reflect.Bool && !jsonbody.ReadsText(item)
	p.isString = item.Kind() == reflect.String
	p.isFreeText = p.isString && len(items.Enum) == 0
	p.isDateTime = items.Format == "date-time"
	var timeLayout string
	if !p.isString { // the format of a string is checked as any other
		timeLayout = f.Tag.Get("timeFormat")
	}
	p.defaults = defaultTexts(p.schema.Default, f)
	p.isRequired = p.needsValue()
	if p.decoder, err = b.compiler.Text(f.Type, p.schema, timeLayout); err != nil {
		return err
	}
	return p.checkDefault()
}

// parsedType returns the type that a field's texts are parsed into.
func parsedType(t reflect.Type) reflect.Type {
	if wrapper, ok := reflect.New(t).Interface().(huma.ParamWrapper); ok {
		t = wrapper.Receiver().Type()
	}
	if inner := jsonbody.Deref(t); inner == reflect.TypeFor[url.URL]() || inner == reflect.TypeFor[http.Cookie]() {
		return reflect.TypeFor[string]()
	}
	return t
}

func defaultTexts(value any, f reflect.StructField) (texts []string) {
	list := reflect.ValueOf(value)
	switch {
	case value == nil:
		return nil
	case list.Kind() != reflect.Slice:
		return []string{cmp.Or(f.Tag.Get("default"), openapi.TextOf(value))}
	}
	for _, item := range list.Seq2() {
		texts = append(texts, openapi.TextOf(item.Interface()))
	}
	return texts
}

// needsValue reports whether a request without the parameter is refused. A browser sends nothing for a checkbox that is not ticked, or
// for a list from which nothing is chosen.
func (p *param) needsValue() bool {
	declared := p.field.Tag.Get("required")
	switch {
	case p.in == "path":
		return true
	case declared != "":
		return declared == "true"
	}
	mayBeAbsent := p.isBool || p.isList || p.defaults != nil || p.field.Type.Kind() == reflect.Pointer
	return p.in == "form" && !mayBeAbsent
}

func (p *param) checkDefault() error {
	if p.defaults == nil {
		return nil
	}
	var faults decode.Faults
	p.set(p.defaults, reflect.New(p.field.Type).Elem(), p.location, &faults)
	if err := faults.First(); err != nil {
		return fmt.Errorf("the default is not valid: %w", err)
	}
	return nil
}

// describe returns the parameter for the OpenAPI document.
func (p *param) describe() *huma.Param {
	described := &huma.Param{Name: p.declaredName, In: p.in, Required: p.isRequired, Description: p.schema.Description, Schema: p.schema}
	if p.in == "query" {
		described.Explode = &p.isExploded
	}
	if p.deep != nil {
		described.Style = "deepObject"
	}
	return described
}

// reads reports whether a name in the query belongs to the parameter.
func (p *param) reads(name string) bool {
	switch {
	case p.in != "query":
		return false
	case p.deep != nil:
		return p.deep.reads(p.name, name)
	}
	return name == p.name
}

// read fills a zero field from the request.
func (p *param) read(s *sent, field reflect.Value, faults *decode.Faults) {
	switch {
	case p.deep != nil:
		p.readDeepObject(s, field, faults)
	case p.in == "form" && s.content.Form.File[p.name] != nil:
		faults.Add(p.location, "expected text, not a file")
	default:
		p.readTexts(s.texts(p, p.name), field, p.location, faults)
	}
}

// readBesideBody fills a field of a method's request, which the body may have set. A Go client sends the whole request as its body. So
// the body may repeat a parameter or have its zero value, but never another one.
func (p *param) readBesideBody(s *sent, field reflect.Value, faults *decode.Faults) {
	isEmptyList := field.Kind() == reflect.Slice && field.Len() == 0
	var fromBody any
	if !field.IsZero() && !isEmptyList {
		fromBody = field.Interface()
	}
	field.SetZero()
	earlierFaults := len(faults.List)
	p.read(s, field, faults)
	if fromBody != nil && p.member != "" && len(faults.List) == earlierFaults && !isRepeated(fromBody, field) {
		faults.Add("body."+p.member, fmt.Sprintf("differs from the %s parameter %s: leave it out of the body", p.in, p.name))
	}
}

// isRepeated reports whether a value from the body equals a field or is zero. It compares their JSON, because equal decimals may differ.
func isRepeated(fromBody any, field reflect.Value) bool {
	sent, err := jsonbody.Marshal(fromBody)
	isSame := func(v reflect.Value) bool {
		other, _ := jsonbody.Marshal(v.Interface()) // after an error it differs
		return bytes.Equal(sent, other)
	}
	return err == nil && (isSame(field) || isSame(reflect.Zero(field.Type())))
}

// readTexts fills a zero field from the values that were sent. An empty value counts as absent, because a form also sends the fields that
// were left blank.
func (p *param) readTexts(texts []string, field reflect.Value, location string, faults *decode.Faults) {
	if !p.isList && hasDistinctValues(texts) {
		faults.Add(location, "expected at most one value, but received multiple values")
		return
	}
	if slices.ContainsFunc(texts, isBadText) {
		faults.Add(location, badTextMessage)
		return
	}
	emptiesDefault := p.in == "form" && p.isString && !p.isList && p.defaults != nil && !p.isRequired
	if slices.Contains(texts, "") && !emptiesDefault {
		texts = slices.DeleteFunc(slices.Clone(texts), func(text string) bool { return text == "" })
	}
	switch {
	case len(texts) > 0:
		p.set(texts, field, location, faults)
	case p.defaults != nil:
		p.set(p.defaults, field, location, faults)
	case p.isRequired:
		faults.Add(location, "required "+p.in+" parameter is missing")
	}
}

const badTextMessage = "expected text in UTF-8 without NUL"

// isBadText reports whether PostgreSQL would refuse a text.
func isBadText(text string) bool { return !utf8.ValidString(text) || strings.Contains(text, "\x00") }

// set parses texts into a zero field.
func (p *param) set(texts []string, field reflect.Value, location string, faults *decode.Faults) {
	target := field
	if wrapper, ok := field.Addr().Interface().(huma.ParamWrapper); ok {
		target = wrapper.Receiver()
	}
	switch link := allocate(target).Addr().Interface().(type) {
	case *http.Cookie:
		link.Name = p.name
		p.decoder.Decode(texts, reflect.ValueOf(&link.Value).Elem(), location, faults)
	case *url.URL:
		p.decoder.Decode(texts, reflect.ValueOf(new(string)).Elem(), location, faults)
		if link.UnmarshalBinary([]byte(texts[0])) != nil && len(faults.List) == 0 {
			faults.Add(location, "invalid value")
		}
	default:
		p.decoder.Decode(p.respell(texts), target, location, faults)
	}
	if reactor, ok := field.Addr().Interface().(huma.ParamReactor); ok {
		reactor.OnParamSet(true, target.Interface())
	}
}

// spaceBeforeOffset matches the end of a time whose + was not escaped, and so has become a space.
var spaceBeforeOffset = regexp.MustCompile(` (\d\d:\d\d)$`)

// respell returns what a browser sends in the spelling of JSON.
func (p *param) respell(texts []string) []string {
	if !p.isBool && !p.isDateTime {
		return texts
	}
	respelled := make([]string, len(texts))
	for i, text := range texts {
		switch {
		case p.isDateTime:
			text = spaceBeforeOffset.ReplaceAllString(text, "+$1")
		case text == "on": // a ticked checkbox
			text = "true"
		case text == "off":
			text = "false"
		}
		respelled[i] = text
	}
	return respelled
}
