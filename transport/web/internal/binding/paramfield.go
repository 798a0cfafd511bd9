package binding

import (
	"cmp"
	"encoding"
	"errors"
	"math"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/web/internal/jsonbody"
)

// paramField reads one parameter for a field of a method's request. Huma cannot do that: it fills only the fields beside an input's
// Body, and no pointers.
type paramField struct {
	param
	field      reflect.StructField
	schema     *huma.Schema
	isRequired bool
	timeFormat string
}

// newParamField returns nil if text cannot be parsed into the field's type.
func newParamField(f reflect.StructField, schemas huma.Registry) *paramField {
	in := paramLocation(f)
	options := strings.Split(f.Tag.Get(in), ",")
	p := &paramField{field: f, isRequired: in == "path" || f.Tag.Get("required") == "true", timeFormat: time.RFC3339Nano}
	p.param = param{in: in, name: options[0], item: jsonbody.Deref(f.Type), exploded: slices.Contains(options[1:], "explode")}
	if p.item.Kind() == reflect.Slice && !parsesText(p.item) {
		p.isList = true
		p.item = p.item.Elem()
	}
	isBasic := isNumber(p.item) || p.item.Kind() == reflect.String || p.item.Kind() == reflect.Bool
	isScalar := isBasic || parsesText(p.item)
	isBytes := p.isList && p.item.Kind() == reflect.Uint8
	if !isScalar || isBytes || in == "form" {
		return nil
	}
	if in == "header" {
		p.name = http.CanonicalHeaderKey(p.name)
		p.timeFormat = http.TimeFormat
	}
	p.timeFormat = cmp.Or(f.Tag.Get("timeFormat"), p.timeFormat)
	p.schema = huma.SchemaFromField(schemas, f, "")
	p.schema.Nullable = false // a pointer is nil if the parameter is absent
	return p
}

func parsesText(t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

func (p *paramField) location() string { return p.in + "." + p.name }

// describe returns the parameter for the OpenAPI document.
func (p *paramField) describe() *huma.Param {
	described := &huma.Param{Name: p.name, In: p.in, Required: p.isRequired, Description: p.schema.Description, Schema: p.schema}
	if p.in == "query" {
		described.Explode = &p.exploded
	}
	return described
}

// read returns the parameter as a value of the field's type. The value is invalid if the request lacks the parameter.
func (p *paramField) read(r *http.Request, query url.Values, schemas huma.Registry) (reflect.Value, error) {
	texts, err := p.texts(r, query)
	if err != nil || len(texts) == 0 {
		return reflect.Value{}, err
	}
	value := reflect.New(p.field.Type).Elem()
	target := value
	for target.Kind() == reflect.Pointer {
		target.Set(reflect.New(target.Type().Elem()))
		target = target.Elem()
	}
	var asJSON any
	if p.isList {
		asJSON, err = p.parseList(texts, target)
	} else {
		asJSON, err = p.parseItem(texts[0], target)
	}
	if err != nil {
		return reflect.Value{}, err
	}
	if err := p.validate(asJSON, schemas); err != nil {
		return reflect.Value{}, err
	}
	return value, nil
}

// validator holds the buffers of huma's validation, which validators keeps between requests.
type validator struct {
	path   huma.PathBuffer
	result huma.ValidateResult
}

var validators = sync.Pool{New: func() any { return new(validator) }}

// validate returns the first way in which a value misses the parameter's schema.
func (p *paramField) validate(asJSON any, schemas huma.Registry) error {
	v := validators.Get().(*validator)
	huma.Validate(schemas, p.schema, &v.path, huma.ModeWriteToServer, asJSON, &v.result)
	if len(v.result.Errors) == 0 {
		validators.Put(v)
		return nil
	}
	if detail, ok := errors.AsType[*huma.ErrorDetail](errors.Join(v.result.Errors...)); ok {
		return errors.New(detail.Message) // its Error method would repeat the value
	}
	return nil
}

// texts returns the parameter's text, or that of each item of a list. An empty text counts as absent.
func (p *paramField) texts(r *http.Request, query url.Values) ([]string, error) {
	values := p.normalize(p.sentValues(r, query), p.lacksEqualsSign(r, query))
	switch {
	case p.isList && !p.exploded:
		values = strings.Split(strings.Join(values, ","), ",")
	case !p.isList && p.in != "cookie" && hasDistinctValues(values): // a browser may send one cookie for each path and domain
		return nil, errors.New(multipleValuesMessage)
	}
	if slices.ContainsFunc(values, func(text string) bool { return !utf8.ValidString(text) }) {
		return nil, errors.New("expected text in UTF-8")
	}
	if slices.Contains(values, "") {
		values = slices.DeleteFunc(slices.Clone(values), func(text string) bool { return text == "" })
	}
	return values, nil
}

// sentValues returns the parameter's values as the client has sent them.
func (p *paramField) sentValues(r *http.Request, query url.Values) []string {
	if p.in == "path" { // requestValues would build a map for it
		return []string{r.PathValue(p.name)}
	}
	return p.requestValues(r, query)[p.name]
}

func (p *paramField) parseList(texts []string, list reflect.Value) ([]any, error) {
	list.Set(reflect.MakeSlice(list.Type(), len(texts), len(texts)))
	asJSON := make([]any, len(texts))
	for i, text := range texts {
		var err error
		if asJSON[i], err = p.parseItem(text, list.Index(i)); err != nil {
			return nil, err
		}
	}
	return asJSON, nil
}

// parseItem sets v from a text. It returns the value as a JSON decoder would, which is the form that huma validates. Its errors never
// repeat the text, which may be secret.
func (p *paramField) parseItem(text string, v reflect.Value) (asJSON any, err error) {
	switch target := v.Addr().Interface().(type) {
	case *time.Time:
		if *target, err = time.Parse(p.timeFormat, text); err != nil {
			return nil, errors.New("invalid date/time for format " + p.timeFormat)
		}
		return text, nil
	case encoding.TextUnmarshaler:
		if target.UnmarshalText([]byte(text)) != nil {
			return nil, errors.New("invalid value")
		}
		return text, nil
	}
	switch v.Kind() {
	case reflect.String:
		v.SetString(text)
		return text, nil
	case reflect.Bool:
		isTrue, err := strconv.ParseBool(text)
		if err != nil {
			return nil, errors.New("invalid boolean")
		}
		v.SetBool(isTrue)
		return isTrue, nil
	default:
		return parseNumber(text, v)
	}
}

// parseNumber sets an integer or a float from a text, and returns the number.
func parseNumber(text string, v reflect.Value) (number float64, err error) {
	invalid := "invalid integer"
	switch bits := v.Type().Bits(); {
	case v.CanInt():
		var n int64
		n, err = strconv.ParseInt(text, 10, bits)
		v.SetInt(n)
	case v.CanUint():
		var n uint64
		n, err = strconv.ParseUint(text, 10, bits)
		v.SetUint(n)
	default:
		invalid = "invalid float"
		number, err = strconv.ParseFloat(text, bits)
		v.SetFloat(number)
	}
	switch {
	case errors.Is(err, strconv.ErrRange), math.IsNaN(number), math.IsInf(number, 0):
		return 0, errors.New(outOfRangeMessage + v.Kind().String())
	case err != nil:
		return 0, errors.New(invalid)
	}
	return strconv.ParseFloat(text, 64) // a float32 would differ from the bounds in its schema
}
