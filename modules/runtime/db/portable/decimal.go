package portable

import (
	"cmp"
	"strconv"
	"strings"
)

// Decimal is an exact decimal number. For example, 12.5 is stored as digits "125" and point 2, meaning 0.125 × 10².
type Decimal struct {
	sign int
	// digits has no leading or trailing zeros.
	digits string
	point  int
	// scale is the number of digits after the point, including trailing zeros.
	scale int
}

// PostgreSQL stores at most this many digits before and after the point.
const maxIntegerDigits, maxScale = 131072, 16383

// ParseDecimal reads a number such as -12.50 or 1e3.
func ParseDecimal(text string) (d Decimal, ok bool) {
	d.sign = 1
	if unsigned, negative := strings.CutPrefix(text, "-"); negative {
		d.sign, text = -1, unsigned
	} else {
		text = strings.TrimPrefix(text, "+")
	}
	exponent := 0
	if at := strings.IndexAny(text, "eE"); at >= 0 {
		e, err := strconv.ParseInt(text[at+1:], 10, 20)
		if err != nil {
			return Decimal{}, false
		}
		text, exponent = text[:at], int(e)
	}
	whole, fraction, _ := strings.Cut(text, ".")
	all := whole + fraction
	if all == "" || strings.ContainsFunc(all, func(r rune) bool { return r < '0' || r > '9' }) {
		return Decimal{}, false
	}
	significant := strings.TrimLeft(all, "0")
	d.digits, d.point, d.scale = strings.TrimRight(significant, "0"), len(significant)-len(fraction)+exponent, max(len(fraction)-exponent, 0)
	if d.digits == "" {
		d.sign, d.point = 0, 0
	}
	return d, d.point <= maxIntegerDigits && d.scale <= maxScale
}

// Compare orders by value, so 1.5 equals 1.50.
func (d Decimal) Compare(o Decimal) int {
	return cmp.Or(cmp.Compare(d.sign, o.sign), d.sign*cmp.Or(cmp.Compare(d.point, o.point), strings.Compare(d.digits, o.digits)))
}

// CountDigits returns the number of digits that the value needs before and after the point, and its number of significant digits.
func (d Decimal) CountDigits() (whole, fraction, significant int) {
	return max(d.point, 0), max(len(d.digits)-d.point, 0), len(d.digits)
}

// CanonicalText returns a short text that is the same for equal values. For example, both 1.5 and 1.50 give "0.15e1".
func (d Decimal) CanonicalText() string {
	return [...]string{"-0.", "0.0", "0."}[d.sign+1] + d.digits + "e" + strconv.Itoa(d.point)
}

// Round rounds the value to scale digits after the point. Like PostgreSQL, it rounds halves away from zero, and to tens for the scale -1.
func (d Decimal) Round(scale int) Decimal {
	if len(d.digits)-d.point > scale {
		units := roundedQuotient(d.units(d.scale), powerOfTen(d.scale-scale))
		d, _ = decimalOfUnits(units, scale) // a decimal that has grown too large is still valid here
	}
	d.scale = max(scale, 0)
	return d
}

// String formats the number as PostgreSQL does: without an exponent, and with the trailing zeros of its scale.
func (d Decimal) String() string {
	whole, _, _ := d.CountDigits()
	all := strings.Repeat("0", max(-d.point, 0)) + d.digits
	all += strings.Repeat("0", whole+d.scale-len(all))
	text := cmp.Or(all[:whole], "0")
	if d.scale > 0 {
		text += "." + all[whole:]
	}
	if d.sign < 0 {
		return "-" + text
	}
	return text
}

// compareDecimals is the collation of decimal columns. Text that is not a number sorts last, as NaN does in PostgreSQL.
func compareDecimals(left, right string) int {
	l, lOK := ParseDecimal(left)
	r, rOK := ParseDecimal(right)
	switch {
	case lOK && rOK:
		return l.Compare(r)
	case lOK:
		return -1
	case rOK:
		return 1
	}
	return strings.Compare(left, right)
}
