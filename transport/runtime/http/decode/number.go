package decode

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"reflect"
	"slices"
	"strconv"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/validation"
)

// numberRules are the compiled rules for a number.
type numberRules struct {
	bounds []bound
	// unit is the value of multipleOf, or nil.
	unit *big.Rat
}

// bound is a minimum or a maximum.
type bound struct {
	limit number
	// allowed lists the results of comparing a valid number with the limit.
	allowed []int
	message string
}

func (n *node) compileNumber() error {
	s := n.schema
	add := func(keyword string, limit *float64, message string, allowed ...int) {
		if limit != nil {
			x := keywordValue(s, keyword, *limit)
			n.number.bounds = append(n.number.bounds, bound{x, allowed, fmt.Sprintf(message, x)})
		}
	}
	add("minimum", s.Minimum, validation.MsgExpectedMinimumNumber, 0, +1)
	add("exclusiveMinimum", s.ExclusiveMinimum, validation.MsgExpectedExclusiveMinimumNumber, +1)
	add("maximum", s.Maximum, validation.MsgExpectedMaximumNumber, 0, -1)
	add("exclusiveMaximum", s.ExclusiveMaximum, validation.MsgExpectedExclusiveMaximumNumber, -1)
	if s.MultipleOf == nil {
		return nil
	}
	n.number.unit = keywordValue(s, "multipleOf", *s.MultipleOf).exact()
	if n.number.unit == nil || n.number.unit.Sign() <= 0 {
		return errors.New("the tag multipleOf must be a number above 0")
	}
	return nil
}

// keywordValue returns the number of a keyword. The schema has it among its extensions if a float64 cannot hold it.
func keywordValue(s *huma.Schema, keyword string, approximate float64) number {
	if digits, ok := s.Extensions[keyword].(json.Number); ok {
		return number{approximate, []byte(digits)}
	}
	return number{approximate: approximate}
}

// number is a decimal number. Rules apply to its exact value, because 19.99 is no multiple of 0.01 among floats.
type number struct {
	approximate float64
	// digits is nil if the shortest text of approximate is the exact value.
	digits []byte
}

// maxExactDigits is how many decimal digits a float64 always keeps.
const maxExactDigits = 15

// parseNumber reads a number that has passed isNumeral.
func parseNumber(text []byte) number {
	approximate, _ := strconv.ParseFloat(string(text), 64) // infinite if it is too large, which still compares right
	if len(text) <= maxExactDigits && !bytes.ContainsAny(text, "eE") {
		return number{approximate: approximate}
	}
	return number{approximate, text}
}

func (x number) String() string {
	if x.digits == nil {
		return fmt.Sprint(x.approximate)
	}
	return string(x.digits)
}

// exact returns nil for an infinite number.
func (x number) exact() *big.Rat {
	value, _ := new(big.Rat).SetString(x.String())
	return value
}

// compare returns -1, 0 or +1 if x is below, at or above a finite limit.
func (x number) compare(limit number) int {
	if x.approximate != limit.approximate || (x.digits == nil && limit.digits == nil) {
		return cmp.Compare(x.approximate, limit.approximate)
	}
	return x.exact().Cmp(limit.exact())
}

// isNumeral reports whether a text is a decimal number. Beyond JSON, it accepts what people type, such as +5, 007 and .5.
func isNumeral(text []byte) bool {
	isOther := func(c byte) bool {
		return (c < '0' || c > '9') && c != '.' && c != '-' && c != '+' && c != 'e' && c != 'E'
	}
	_, err := strconv.ParseFloat(string(text), 64)
	return !slices.ContainsFunc(text, isOther) && !errors.Is(err, strconv.ErrSyntax)
}

// maxDigits limits the length and the exponent of a number that is computed with exactly. The few bytes of 1e2000000000 would take
// gigabytes.
const maxDigits = 400

var tooLongMessage = fmt.Sprintf("%s %d digits", outOfRange, maxDigits)

const outOfRange = "expected number in the range of"

func isTooLong(text []byte) bool { return len(text) > maxDigits || exponentOf(text) > maxDigits }

// exponentOf returns the size of a number's exponent, in any notation that a library may read.
func exponentOf(text []byte) uint64 {
	at := bytes.IndexAny(text, "eEpP")
	if at < 0 {
		return 0
	}
	digits := bytes.ReplaceAll(bytes.TrimLeft(text[at+1:], "+-"), []byte("_"), nil)
	exponent, _ := strconv.ParseUint(string(digits), 10, 64) // the largest number if it is too large, and 0 if it is no number
	return exponent
}

// checkLength reports a number that would be costly for a type's own method, and returns false for it.
func (r *reader) checkLength(text []byte) bool {
	if isTooLong(text) {
		r.fault(tooLongMessage)
		return false
	}
	r.charge(int(exponentOf(text))) // its digits may be written out
	return true
}

// number checks and stores a JSON number, or a text that should hold one.
func (r *reader) number(n *node, text []byte, v reflect.Value) {
	switch {
	case !v.IsValid():
		r.unstoredNumber(n, text)
	case n.storage == byQuotedKind && !isNumeral(text):
		r.fault(r.notANumberMessage(v))
	case v.CanFloat():
		r.float(n, text, v)
	default:
		r.integer(n, text, v)
	}
}

func (r *reader) notANumberMessage(v reflect.Value) string {
	switch {
	case r.isParam && v.CanFloat():
		return "invalid float"
	case r.isParam:
		return "invalid integer"
	case v.CanFloat():
		return validation.MsgExpectedNumber
	}
	return validation.MsgExpectedInteger
}

// float applies the rules to the rounded number, since that is what the handler gets.
func (r *reader) float(n *node, text []byte, v reflect.Value) {
	bits := v.Type().Bits()
	value, err := strconv.ParseFloat(string(text), bits)
	if err != nil {
		r.fault(outOfRange + " " + v.Kind().String())
		return
	}
	v.SetFloat(value)
	if bits == 32 {
		value, _ = strconv.ParseFloat(strconv.FormatFloat(value, 'g', -1, 32), 64) // so that 0.1 is not above 0.1
	}
	if n.schema.Type == huma.TypeInteger && value != math.Trunc(value) {
		r.fault(validation.MsgExpectedInteger)
	}
	r.checkNumber(n, number{approximate: value})
}

// integer also takes whole numbers such as 2.0 and 1.0E7, because JSON Schema counts them as integers.
func (r *reader) integer(n *node, text []byte, v reflect.Value) {
	if bytes.ContainsAny(text, ".eE+") && !isTooLong(text) {
		exact := parseNumber(text).exact()
		if !exact.IsInt() {
			r.fault(r.notANumberMessage(v))
			return
		}
		text = exact.Num().Append(nil, 10)
	}
	x, err := setInteger(text, v)
	if err != nil {
		r.fault(outOfRange + " " + v.Kind().String())
		return
	}
	if len(text) > maxExactDigits {
		x.digits = text
	}
	r.checkNumber(n, x)
}

// setInteger stores plain digits, and returns their approximate value.
func setInteger(digits []byte, v reflect.Value) (number, error) {
	if v.CanInt() {
		value, err := strconv.ParseInt(string(digits), 10, v.Type().Bits())
		v.SetInt(value)
		return number{approximate: float64(value)}, err
	}
	value, err := strconv.ParseUint(string(digits), 10, v.Type().Bits())
	v.SetUint(value)
	return number{approximate: float64(value)}, err
}

// unstoredNumber checks a JSON number that package json will store.
func (r *reader) unstoredNumber(n *node, text []byte) {
	isInteger := n.schema.Type == huma.TypeInteger
	switch {
	case !r.checkLength(text), !isInteger && !n.hasNumberRules():
	case isInteger && !parseNumber(text).exact().IsInt():
		r.fault(validation.MsgExpectedInteger)
	default:
		r.checkNumber(n, parseNumber(text))
	}
}

// decimal checks the text that the method of a decimal type will read.
func (r *reader) decimal(n *node, text []byte) {
	switch {
	case !r.checkLength(text), !n.hasNumberRules():
	case !isNumeral(text):
		r.fault(validation.MsgExpectedNumber)
	default:
		r.checkNumber(n, parseNumber(text))
	}
}

func (n *node) hasNumberRules() bool {
	return len(n.number.bounds) > 0 || n.number.unit != nil || n.hasEnum()
}

func (r *reader) checkNumber(n *node, x number) {
	for _, b := range n.number.bounds {
		if !slices.Contains(b.allowed, x.compare(b.limit)) {
			r.fault(b.message)
		}
	}
	if unit := n.number.unit; unit != nil && !new(big.Rat).Quo(x.exact(), unit).IsInt() {
		r.faultf(validation.MsgExpectedNumberBeMultipleOf, *n.schema.MultipleOf)
	}
	if n.hasEnum() {
		r.checkEnum(n, x)
	}
}
