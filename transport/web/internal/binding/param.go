package binding

import (
	"math"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"holon/transport/status"
)

// Params lists the parameters of a route that need an extra check in each request, because huma could silently change their values.
type Params []param

// param is a parameter of a route, or a text field of the route's form.
type param struct {
	// in is path, query, header, cookie or form.
	in, name string
	// item is the type of the value, or of the items of a list or map.
	item reflect.Type
	// exploded is true if each item of a list is sent as a separate value. isMap is true for a deepObject with arbitrary keys.
	// unsupported is true if huma cannot parse the parameter's type.
	isList, exploded, isMap, unsupported bool
	// defaults holds the default values for a list parameter or form field that the request omits. Huma applies the defaults of other
	// parameters.
	defaults []string
}

// Check makes sure that the handler gets exactly the parameter values that the client sent. On its own, huma truncates a number to the
// size of its field, and reads only one of several values. Check rewrites the request so that huma reads all values, or returns an
// error.
func (params Params) Check(r *http.Request) error {
	query, _ := url.ParseQuery(r.URL.RawQuery) // package web has validated the query
	rewrite := false
	for _, p := range params {
		source := p.requestValues(r, query)
		// Huma reads a name without "=" as "true" whatever the field's type, and misses it if another parameter follows.
		bare := p.lacksEqualsSign(r, query)
		if values := p.normalize(source[p.name], bare); bare || !slices.Equal(values, source[p.name]) {
			source[p.name], rewrite = values, rewrite || p.in == "query"
		}
		if fault := p.validationMessage(r, source); fault != "" {
			return status.New(status.Invalid, "", "validation failed").WithField(p.in+"."+p.name, fault)
		}
	}
	if rewrite {
		r.URL = new(*r.URL) // a copy, so that middleware keeps the original URL
		r.URL.RawQuery = query.Encode()
	}
	return nil
}

// lacksEqualsSign reports whether the query has the parameter, and each time without "=", as in "?flag".
func (p param) lacksEqualsSign(r *http.Request, query url.Values) bool {
	if p.in != "query" || !query.Has(p.name) || query.Get(p.name) != "" {
		return false
	}
	for pair := range strings.SplitSeq(r.URL.RawQuery, "&") {
		escaped, _, hasSign := strings.Cut(pair, "=")
		name, _ := url.QueryUnescape(escaped) // package web has validated the query
		if hasSign && name == p.name {
			return false
		}
	}
	return true
}

// requestValues returns all values from the parameter's location in the request, such as the whole query or all headers. For the path
// and for cookies the result is a copy, so changing it does not change the request.
func (p param) requestValues(r *http.Request, query url.Values) url.Values {
	switch p.in {
	case "query":
		return query
	case "header":
		return url.Values(r.Header)
	case "form":
		return r.MultipartForm.Value
	case "path":
		return url.Values{p.name: {r.PathValue(p.name)}}
	}
	values := make(url.Values)
	for _, cookie := range r.CookiesNamed(p.name) {
		values.Add(p.name, cookie.Value)
	}
	return values
}

// normalize rewrites the values of a parameter so that huma reads all of them. lacksEqualsSign is true if the query has the name
// without "=".
func (p param) normalize(values []string, lacksEqualsSign bool) []string {
	isString, isJoined := p.item.Kind() == reflect.String && !p.isList, p.in == "query" && p.isList && !p.exploded
	if isJoined { // an HTML form also sends the fields that were left blank
		values = slices.DeleteFunc(slices.Clone(values), func(v string) bool { return v == "" })
	}
	if len(values) == 0 || p.defaults != nil && !isString && slices.Equal(values, []string{""}) {
		values = slices.Clone(p.defaults) // the handler may change its list
	}
	switch {
	case lacksEqualsSign && p.item.Kind() == reflect.Bool:
		return []string{"true"}
	case p.in == "header" && p.isList && len(values) > 0:
		return []string{strings.ReplaceAll(strings.Join(values, ","), ", ", ",")}
	case p.in == "header" && isString && hasDistinctValues(values), isJoined && len(values) > 1:
		return []string{strings.Join(values, ",")} // equivalent to several header lines (RFC 9110, section 5.3)
	}
	return values
}

func hasDistinctValues(values []string) bool {
	return slices.ContainsFunc(values, func(v string) bool { return v != values[0] })
}

const (
	multipleValuesMessage = "expected at most one value, but received multiple values"
	outOfRangeMessage     = "expected number in the range of "
)

// validationMessage returns a message if the parameter is invalid, and "" otherwise. It covers only the mistakes that huma would miss.
func (p param) validationMessage(r *http.Request, source url.Values) string {
	if p.in == "form" && r.MultipartForm.File[p.name] != nil {
		return "expected text, not a file" // huma would count the field as given, leave it empty and not validate it
	}
	for name, values := range source {
		switch {
		case name != p.name && (!p.isMap || !strings.HasPrefix(name, p.name+"[")): // another parameter
		case hasDistinctValues(values) && (!p.isList || !p.exploded) && p.in != "cookie": // a browser may send one cookie for each path and domain
			return multipleValuesMessage
		case hasDistinctValues(values) && values[0] == "" && p.exploded:
			return "expected the first value not to be empty" // huma would drop all values
		case p.unsupported && source.Get(name) != "":
			return "the route cannot read this parameter"
		case mayOverflow(p.item) && slices.ContainsFunc(strings.Split(strings.Join(values, ","), ","), p.isOutOfRange):
			return outOfRangeMessage + p.item.Kind().String()
		}
	}
	return ""
}

// mayOverflow reports whether huma accepts numbers that are invalid for t. Huma always parses 64 bits, and accepts NaN and Inf for
// floats.
func mayOverflow(t reflect.Type) bool {
	return isNumber(t) && (t.Bits() < 64 || t.Kind() == reflect.Float64)
}

// isOutOfRange reports whether a number is not finite, or beyond the range of the parameter's type.
func (p param) isOutOfRange(text string) bool {
	n, _ := strconv.ParseFloat(text, 64) // exact for 32-bit integers; huma itself refuses text that is not a number
	zero := reflect.Zero(p.item)
	return math.IsNaN(n) || math.IsInf(n, 0) || p.item.Kind() == reflect.Float32 && math.IsInf(float64(float32(n)), 0) ||
		zero.CanInt() && zero.OverflowInt(int64(n)) || zero.CanUint() && zero.OverflowUint(uint64(max(n, 0)))
}
