package decode

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/base64"
	"encoding/json/jsontext"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/validation"
)

// textRules are the compiled rules for a string.
type textRules struct {
	pattern        *regexp.Regexp
	patternMessage string
	format         format
}

func (n *node) compileText() (err error) {
	s := n.schema
	if s.Pattern != "" {
		if n.text.pattern, err = regexp.Compile(s.Pattern); err != nil {
			return err
		}
		n.text.patternMessage = fmt.Sprintf(validation.MsgExpectedMatchPattern, s.Pattern)
	}
	if s.PatternDescription != "" {
		n.text.patternMessage = fmt.Sprintf(validation.MsgExpectedBePattern, s.PatternDescription)
	}
	n.text.format = formats[s.Format]
	switch {
	case n.storage == byTimeLayout:
		return n.compileTime()
	case s.ContentEncoding == "base64" && n.storage != byBase64:
		n.text.format = base64Format
	case n.text.format.isValid != nil && s.Type != huma.TypeString && s.Type != "":
		return fmt.Errorf("the format %s cannot apply to a JSON %s: remove the tag, or use a string", s.Format, s.Type)
	}
	return nil
}

// compileTime chooses the layout of a time. Parsing it is the check of its format.
func (n *node) compileTime() error {
	declared := cmp.Or(n.schema.Format, "date-time")
	n.layout = timeLayouts[declared]
	n.text.format = format{message: formats[declared].message}
	if n.layout == "" {
		return fmt.Errorf("the format %q cannot apply to a time: use date or date-time", declared)
	}
	return nil
}

// scalar reads a string, a number or a bool.
func (r *reader) scalar(n *node, v reflect.Value) {
	literal := r.literal()
	switch {
	case r.err != nil, n == anyValue:
	case literal[0] == '"':
		r.text(n, unquote(literal), v)
	case n.isDecimal:
		r.text(n, literal, v)
	case literal[0] == 't', literal[0] == 'f':
		if v.IsValid() {
			v.SetBool(literal[0] == 't')
		}
		r.checkEnum(n, literal[0] == 't')
	default:
		r.number(n, literal, v)
	}
}

// unquote returns the text of a valid JSON string.
func unquote(literal []byte) []byte {
	if bytes.IndexByte(literal, '\\') < 0 {
		return literal[1 : len(literal)-1]
	}
	text, _ := jsontext.AppendUnquote(nil, literal) // the decoder has checked it
	return text
}

// text checks and stores the content of a string, or the text of a parameter.
func (r *reader) text(n *node, text []byte, v reflect.Value) {
	earlierFaults := len(r.faults.List)
	if n.storage == byQuotedKind {
		r.quoted(n, text, v)
		return
	}
	r.checkText(n, text)
	if n.isDecimal {
		r.decimal(n, text)
	}
	if !r.isValidSince(earlierFaults) {
		return // a type's own method may be slow on such a text
	}
	switch n.storage {
	case byKind:
		v.SetString(string(text))
	case byTimeLayout:
		r.time(n, string(text), v)
	case byUnmarshalText:
		if v.Addr().Interface().(encoding.TextUnmarshaler).UnmarshalText(text) != nil {
			r.fault(invalidValue)
		}
	case byBase64:
		decoded, err := base64.StdEncoding.AppendDecode([]byte{}, text)
		if err != nil {
			r.fault(validation.MsgExpectedBase64String)
		}
		v.SetBytes(decoded)
	default:
	}
}

// quoted stores a number or a bool that has arrived as text.
func (r *reader) quoted(n *node, text []byte, v reflect.Value) {
	if v.Kind() != reflect.Bool {
		r.number(n, text, v)
		return
	}
	isTrue, err := strconv.ParseBool(string(text))
	if err != nil {
		r.fault("invalid boolean")
		return
	}
	v.SetBool(isTrue)
	r.checkEnum(n, isTrue)
}

func (r *reader) time(n *node, text string, v reflect.Value) {
	const day = 24 * 60 * 60
	parsed, err := time.Parse(n.layout, text)
	if _, offset := parsed.Zone(); err != nil || offset <= -day || offset >= day { // such an offset could not be written again
		r.fault(n.text.format.message)
	}
	*v.Addr().Interface().(*time.Time) = parsed
}

func (r *reader) checkText(n *node, text []byte) {
	s := n.schema
	if s.MinLength != nil && utf8.RuneCount(text) < *s.MinLength {
		r.faultf(validation.MsgExpectedMinLength, *s.MinLength)
	}
	if s.MaxLength != nil && len(text) > *s.MaxLength && utf8.RuneCount(text) > *s.MaxLength {
		r.faultf(validation.MsgExpectedMaxLength, *s.MaxLength)
		return // the other rules take longer
	}
	if n.text.pattern != nil && !n.text.pattern.Match(text) {
		r.fault(n.text.patternMessage)
	}
	if n.text.format.isValid != nil && !n.text.format.isValid(string(text)) {
		r.fault(n.text.format.message)
	}
	if !n.isDecimal && n.hasEnum() {
		r.checkEnum(n, string(text))
	}
}
