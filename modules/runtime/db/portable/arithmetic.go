package portable

import (
	"database/sql/driver"
	"errors"
	"fmt"
	"math/big"
	"strconv"
	"strings"

	"modernc.org/sqlite"
)

// This file computes with decimals as PostgreSQL does: exactly, and with the same number of digits after the point.

var errDecimalOverflow = errors.New("a decimal has too many digits")

// units returns d × 10^scale. scale must be at least that of d.
func (d Decimal) units(scale int) *big.Int {
	units := new(big.Int)
	if small, err := strconv.ParseUint(d.digits, 10, 64); err == nil {
		units.SetUint64(small)
	} else {
		units.SetString("0"+d.digits, 10)
	}
	if zeros := d.point - len(d.digits) + scale; zeros > 0 {
		units.Mul(units, powerOfTen(zeros))
	}
	if d.sign < 0 {
		units.Neg(units)
	}
	return units
}

func powerOfTen(exponent int) *big.Int {
	return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(exponent)), nil)
}

// decimalOfUnits returns units × 10^-scale. ok is false if PostgreSQL could not hold that.
func decimalOfUnits(units *big.Int, scale int) (d Decimal, ok bool) {
	return ParseDecimal(units.String() + "e" + strconv.Itoa(-scale))
}

// compute applies one of the operators + - * / and %.
func (d Decimal) compute(operator string, o Decimal) (Decimal, error) {
	scale := max(d.scale, o.scale)
	a, b := d.units(scale), o.units(scale)
	switch {
	case operator == "+":
		a.Add(a, b)
	case operator == "-":
		a.Sub(a, b)
	case operator == "*":
		a.Mul(d.units(d.scale), o.units(o.scale))
		scale = d.scale + o.scale
	case o.sign == 0:
		return Decimal{}, errDivisionByZero
	case operator == "%":
		a.Rem(a, b)
	default:
		scale = quotientScale(d, o)
		a = roundedQuotient(a.Mul(a, powerOfTen(scale)), b)
	}
	result, ok := decimalOfUnits(a, scale)
	if !ok {
		return Decimal{}, errDecimalOverflow
	}
	return result, nil
}

// roundedQuotient rounds halves away from zero.
func roundedQuotient(a, b *big.Int) *big.Int {
	quotient, remainder := new(big.Int).QuoRem(a, b, new(big.Int))
	if remainder.Lsh(remainder, 1).CmpAbs(b) >= 0 {
		quotient.Add(quotient, big.NewInt(int64(a.Sign()*b.Sign())))
	}
	return quotient
}

// quotientScale returns the scale that PostgreSQL gives a quotient. It aims at 16 significant digits, and estimates them from the operands'
// first groups of four digits.
func quotientScale(a, b Decimal) int {
	const significantDigits, groupDigits, maxQuotientScale = 16, 4, 1000
	aPosition, aGroup := a.firstGroup()
	bPosition, bGroup := b.firstGroup()
	position := aPosition - bPosition
	if aGroup <= bGroup {
		position--
	}
	return min(max(significantDigits-position*groupDigits, a.scale, b.scale), maxQuotientScale)
}

// firstGroup returns the first digit of d in base 10,000, and the exponent of that digit.
func (d Decimal) firstGroup() (position, group int) {
	if d.sign == 0 {
		return 0, 0
	}
	position = (d.point - 1) >> 2
	group, _ = strconv.Atoi((d.digits + "000")[:d.point-4*position])
	return position, group
}

func (d Decimal) abs() Decimal {
	d.sign *= d.sign
	return d
}

// truncate drops the digits beyond scale, which may be negative.
func (d Decimal) truncate(scale int) Decimal {
	kept := min(max(d.point+scale, 0), len(d.digits))
	if d.digits = strings.TrimRight(d.digits[:kept], "0"); d.digits == "" {
		d = Decimal{}
	}
	d.scale = max(scale, 0)
	return d
}

// toWhole rounds up if direction is 1, and down if it is -1.
func (d Decimal) toWhole(direction int) Decimal {
	whole := d.truncate(0)
	if d.Compare(whole) != direction {
		return whole
	}
	whole, _ = whole.compute("+", Decimal{sign: direction, digits: "1", point: 1}) // 0 beyond the largest decimal
	return whole
}

// computeDecimal implements holon_decimal(a, operator, b).
func computeDecimal(args []driver.Value) (driver.Value, error) {
	a, aErr := decimalOf(args[0])
	b, bErr := decimalOf(args[2])
	if aErr != nil || bErr != nil {
		return nil, fmt.Errorf("an operand of %s is not a number", args[1])
	}
	result, err := a.compute(textOf(args[1]), b)
	return result.String(), err
}

// mapDecimal returns the SQL function for f. Its second argument is a scale, and may be missing.
func mapDecimal(f func(d Decimal, scale int) Decimal) scalarFunction {
	return func(args []driver.Value) (driver.Value, error) {
		d, err := decimalOf(args[0])
		var scale int64
		if len(args) > 1 && err == nil {
			scale, err = strconv.ParseInt(textOf(args[1]), 10, 14)
		}
		if err != nil {
			return nil, fmt.Errorf("read the arguments of a function of decimals: %w", err)
		}
		return f(d, int(scale)).String(), nil
	}
}

// decimalSum implements holon_sum and holon_avg, also as window functions.
type decimalSum struct {
	isAverage bool
	units     big.Int
	// scales counts the values of the sum by their scale. scale is the largest that there has been, and that of units.
	scales map[int]int
	scale  int
}

func (s *decimalSum) Step(_ *sqlite.FunctionContext, args []driver.Value) error {
	return s.add(args[0], 1)
}

func (s *decimalSum) WindowInverse(_ *sqlite.FunctionContext, args []driver.Value) error {
	return s.add(args[0], -1)
}

// add adds a value to the sum if sign is 1, and takes it out again if sign is -1.
func (s *decimalSum) add(v driver.Value, sign int) error {
	if v == nil {
		return nil
	}
	d, err := decimalOf(v)
	if err != nil {
		return fmt.Errorf("sum of decimals: %w", err)
	}
	if d.scale > s.scale {
		s.units.Mul(&s.units, powerOfTen(d.scale-s.scale))
		s.scale = d.scale
	}
	if s.scales == nil {
		s.scales = make(map[int]int)
	}
	s.scales[d.scale] += sign
	d.sign *= sign
	s.units.Add(&s.units, d.units(s.scale))
	return nil
}

func (s *decimalSum) WindowValue(*sqlite.FunctionContext) (driver.Value, error) {
	var count, scale int
	for valueScale, values := range s.scales {
		if count += values; values > 0 {
			scale = max(scale, valueScale)
		}
	}
	if count == 0 {
		return nil, nil
	}
	sum, ok := decimalOfUnits(&s.units, s.scale)
	if !ok {
		return nil, errDecimalOverflow
	}
	sum.scale = scale
	if !s.isAverage {
		return sum.String(), nil
	}
	return computeDecimal([]driver.Value{sum.String(), "/", int64(count)})
}

func (*decimalSum) Final(*sqlite.FunctionContext) {}
