package loader

import (
	"encoding"
	"errors"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/goccy/go-yaml/token"

	"holon/configs/runtime/settingtext"
)

// parseSettingValue parses text into v. Flags, variables and the file all use it, so a value means the same in each. On an error v stays
// unchanged.
func parseSettingValue(v reflect.Value, text string) error {
	switch {
	case implementsTextEncoding(v.Type()):
		parsed := reflect.New(v.Type())
		if err := parsed.Interface().(encoding.TextUnmarshaler).UnmarshalText([]byte(text)); err != nil {
			return err
		}
		v.Set(parsed.Elem())
	case v.Type() == reflect.TypeFor[time.Duration]():
		d, err := settingtext.ParseDuration(text)
		if err != nil {
			return settingtext.FormatError("a duration such as 300ms, 10s, 1h30m or 7d")
		}
		v.SetInt(int64(d))
	case isStringList(v.Type()):
		items, err := splitList(text)
		if err != nil {
			return err
		}
		v.Set(reflect.ValueOf(items).Convert(v.Type()))
	case v.Kind() == reflect.String:
		v.SetString(text)
	case v.Kind() == reflect.Bool:
		b, err := strconv.ParseBool(text)
		if err != nil {
			return settingtext.FormatError("true or false")
		}
		v.SetBool(b)
	case v.Kind() == reflect.Float64:
		f, err := strconv.ParseFloat(text, 64)
		if err != nil || math.IsNaN(f) || math.IsInf(f, 0) {
			return settingtext.FormatError("a number")
		}
		v.SetFloat(f)
	default:
		n, err := strconv.ParseInt(text, 10, v.Type().Bits())
		if errors.Is(err, strconv.ErrRange) {
			top := int64(1)<<(v.Type().Bits()-1) - 1
			return settingtext.FormatError(fmt.Sprintf("a whole number between %d and %d", -top-1, top))
		}
		if err != nil {
			return settingtext.FormatError("a whole number")
		}
		v.SetInt(n)
	}
	return nil
}

// splitList splits a comma-separated list. Blank text is an empty list.
func splitList(text string) ([]string, error) {
	items := []string{}
	if strings.TrimSpace(text) == "" {
		return items, nil
	}
	for item := range strings.SplitSeq(text, ",") {
		item = strings.TrimSpace(item)
		if item == "" {
			return nil, settingtext.FormatError("a list without empty items, such as a,b")
		}
		items = append(items, item)
	}
	return items, nil
}

// formatYAML formats a setting's value as one line of YAML that parses back to the same value. For a list of structs it returns only
// the number of items.
func formatYAML(v reflect.Value) string {
	switch t := v.Type(); {
	case isStructSlice(t) && v.Len() == 0:
		return "[]"
	case isStructSlice(t):
		return strconv.Itoa(v.Len()) + " items"
	case isStringList(t) && !implementsTextEncoding(t):
		return formatYAMLList(v)
	case isBoolOrNumber(t):
		return settingtext.FormatValue(v.Addr().Interface())
	}
	return formatYAMLScalar(settingtext.FormatValue(v.Addr().Interface()))
}

// formatYAMLList formats a list of strings. A single item becomes a scalar, as people would write it.
func formatYAMLList(v reflect.Value) string {
	items := make([]string, v.Len())
	for i := range items {
		items[i] = formatYAMLScalar(v.Index(i).String())
		if strings.ContainsAny(items[i], ":=") && !strings.HasPrefix(items[i], `"`) {
			items[i] = strconv.Quote(items[i]) // parsers disagree about unquoted colons inside brackets
		}
	}
	if len(items) == 1 && !strings.HasPrefix(items[0], `"`) {
		return items[0]
	}
	return "[" + strings.Join(items, ", ") + "]"
}

var unquotedScalarPattern = regexp.MustCompile(`^[A-Za-z0-9./_:+-][A-Za-z0-9./_:+=@-]*$`)

// formatYAMLScalar quotes text if any version of YAML would otherwise read it as something else.
func formatYAMLScalar(text string) string {
	bare := unquotedScalarPattern.MatchString(text) && !strings.HasSuffix(text, ":") && !strings.HasPrefix(text, "---") &&
		!slices.Contains([]string{"y", "n", "yes", "no", "on", "off", "-"}, strings.ToLower(text)) &&
		token.New(text, text, &token.Position{}).Type == token.StringType
	if _, err := strconv.ParseFloat(text, 64); bare && err != nil {
		return text
	}
	return strconv.Quote(text)
}

// isSupportedType reports whether parseSettingValue and formatYAML can handle the type.
func isSupportedType(t reflect.Type) bool {
	return implementsTextEncoding(t) || isStringList(t) || t.Kind() == reflect.String || isBoolOrNumber(t)
}

// isBoolOrNumber reports whether t is a bool, a float64 or a signed integer type.
func isBoolOrNumber(t reflect.Type) bool {
	return t.Kind() == reflect.Bool || t.Kind() == reflect.Float64 || reflect.Zero(t).CanInt()
}

func isStringList(t reflect.Type) bool {
	return t.Kind() == reflect.Slice && t.Elem() == reflect.TypeFor[string]()
}

// implementsTextEncoding reports whether *t implements encoding.TextMarshaler and encoding.TextUnmarshaler.
func implementsTextEncoding(t reflect.Type) bool {
	p := reflect.PointerTo(t)
	return p.Implements(reflect.TypeFor[encoding.TextUnmarshaler]()) &&
		p.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

// isStructSlice reports whether t is a slice of structs whose fields are settings, such as routes[0].path. Only the configuration file
// can set such a list.
func isStructSlice(t reflect.Type) bool {
	return t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Struct && !implementsTextEncoding(t) && !implementsTextEncoding(t.Elem())
}

// newListItem returns a new item for a setting that is a slice of structs. It calls the item's method Defaults, if the type has that
// method.
func newListItem(list reflect.Type) reflect.Value {
	item := reflect.New(list.Elem())
	if d, ok := item.Interface().(interface{ Defaults() }); ok {
		d.Defaults()
	}
	return item.Elem()
}

// flagTypeName returns the name of a type for a flag's help.
func flagTypeName(t reflect.Type) string {
	switch {
	case isStringList(t):
		return "list"
	case implementsTextEncoding(t), t == reflect.TypeFor[time.Duration]():
		return strings.ToLower(t.Name())
	}
	return t.Kind().String()
}
