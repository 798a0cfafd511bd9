package portable

import (
	"database/sql/driver"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"

	"golang.org/x/text/unicode/rangetable"
	"modernc.org/sqlite"

	"holon/modules/runtime/db/unfit"
)

const (
	// functionPrefix begins the names of the SQL functions that translated statements call. Indexes, constraints, views and triggers contain
	// those calls, so the functions' names and results are a stored format. SQLite's own lower, upper and like stay as they are. A file's
	// schema thus says by which rules each index was built, and a program that lacks the functions cannot damage such an index.
	functionPrefix = "holon_"
	// decimalCollation is the name of the SQLite collation that sorts decimal texts by value. The sqlite3 shell has a collation of the
	// same name, so the shell can sort and check decimal columns too.
	decimalCollation = "decimal"
)

// scalarFunction is an SQL function that yields NULL if an argument is NULL. Otherwise it is called.
type scalarFunction func(args []driver.Value) (driver.Value, error)

// scalarFunctions has each function with the fewest arguments that it takes.
var scalarFunctions = map[string]struct {
	arguments int
	call      scalarFunction
}{
	"value":    {3, checkedValue},
	"stored":   {2, storedValue},
	"lower":    {1, mapCase(unicode.ToLower)},
	"upper":    {1, mapCase(unicode.ToUpper)},
	"glob":     {1, globPattern},
	"divide":   {3, divide},
	"days":     {3, computeDays},
	"interval": {3, refuseInterval},
	"decimal":  {3, computeDecimal},
	"abs":      {1, mapDecimal(func(d Decimal, _ int) Decimal { return d.abs() })},
	"round":    {1, mapDecimal(Decimal.Round)},
	"trunc":    {1, mapDecimal(Decimal.truncate)},
	"floor":    {1, mapDecimal(func(d Decimal, _ int) Decimal { return d.toWhole(-1) })},
	"ceil":     {1, mapDecimal(func(d Decimal, _ int) Decimal { return d.toWhole(1) })},
	"ceiling":  {1, mapDecimal(func(d Decimal, _ int) Decimal { return d.toWhole(1) })},
}

// decimalFunctions are PostgreSQL's functions of which there is an exact version for decimals.
var decimalFunctions = []string{"sum", "avg", "abs", "round", "trunc", "floor", "ceil", "ceiling"}

// RegisterFunctions adds the collation and the SQL functions of this package to all SQLite connections that are opened later. Integrity
// checks and backups need them too, to read the indexes of a portable module.
//
// A name can be registered only once, and a program that registers its own now() must still start. So RegisterFunctions is not called
// at init, and skips names that are already registered.
var RegisterFunctions = sync.OnceFunc(func() {
	_ = sqlite.RegisterCollationUtf8(decimalCollation, compareDecimals)
	_ = sqlite.RegisterScalarFunction("now", 0, func(*sqlite.FunctionContext, []driver.Value) (driver.Value, error) {
		return FormatTime(time.Now())
	})
	registerScalar("timestamptz", 1, func(args []driver.Value) (driver.Value, error) { return normalizeTime(textOf(args[0])) })
	for name, f := range scalarFunctions {
		registerScalar(functionPrefix+name, f.arguments, f.call)
	}
	for name, isAverage := range map[string]bool{"sum": false, "avg": true} {
		begin := func(sqlite.FunctionContext) (sqlite.AggregateFunction, error) {
			return &decimalSum{isAverage: isAverage}, nil
		}
		_ = sqlite.RegisterFunction(functionPrefix+name, &sqlite.FunctionImpl{NArgs: 1, Deterministic: true, MakeAggregate: begin})
	}
})

// registerScalar registers a function that keeps no argument beyond its call, so that the driver need not copy them.
func registerScalar(name string, minArguments int, f scalarFunction) {
	call := func(_ *sqlite.FunctionContext, args []driver.Value) (driver.Value, error) {
		switch {
		case len(args) < minArguments:
			return nil, fmt.Errorf("wrong number of arguments to function %s()", strings.TrimPrefix(name, functionPrefix))
		case slices.ContainsFunc(args, func(v driver.Value) bool { return v == nil }):
			return nil, nil
		}
		return f(args)
	}
	_ = sqlite.RegisterFunction(name, &sqlite.FunctionImpl{NArgs: -1, Deterministic: true, VolatileArgs: true, Scalar: call})
}

// namedTypes caches typeNamed for the functions, which get the name with each row.
var namedTypes sync.Map

func typeArgument(name driver.Value) valueType {
	if typ, found := namedTypes.Load(textOf(name)); found {
		return typ.(valueType)
	}
	key := strings.Clone(textOf(name))
	namedTypes.Store(key, typeNamed(key))
	return typeNamed(key)
}

// Cast returns SQL that converts a value to one of PostgreSQL's types, or fails as PostgreSQL does.
func Cast(value, typ string) string {
	return fmt.Sprintf("%svalue(%s, '%s', '')", functionPrefix, value, typ)
}

// CastText returns the value that the SQL of [Cast] has for a text.
func CastText(text, typ string) (driver.Value, error) { return typeNamed(typ).convert(text) }

// checkedValue implements holon_value(value, type, column), which converts a value for a column. column is empty for a cast.
func checkedValue(args []driver.Value) (driver.Value, error) {
	typ := typeArgument(args[1])
	v, err := typ.convert(args[0])
	switch column := textOf(args[2]); {
	case err == nil:
		return v, nil
	case column == "":
		return nil, fmt.Errorf("cast to %s: %w", typ, err)
	default:
		return nil, unfit.Refusal(err, column, typ.String())
	}
}

// storedValue implements holon_stored(value, type). It converts a value that was stored without the rules, or yields NULL if that would
// lose more than a decimal's rounding.
func storedValue(args []driver.Value) (driver.Value, error) {
	typ := typeArgument(args[1])
	if _, isFloat := args[0].(float64); isFloat && typ.family == familyInteger {
		return nil, nil
	}
	if typ.family == familyBytes {
		return []byte(textOf(args[0])), nil
	}
	v, _ := typ.convert(args[0]) // nil after an error
	return v, nil
}

// knownLetters keeps the results of lower and upper, and so the indexes on them, the same when Go learns a later version of Unicode.
var knownLetters = rangetable.Assigned("17.0.0")

// mapCase returns a function that changes each letter by itself, as PostgreSQL does in a UTF-8 locale.
func mapCase(to func(rune) rune) scalarFunction {
	change := func(r rune) rune {
		changed := to(r)
		if changed != r && r > unicode.MaxASCII && (!unicode.Is(knownLetters, r) || !unicode.Is(knownLetters, changed)) {
			return r
		}
		return changed
	}
	return func(args []driver.Value) (driver.Value, error) { return strings.Map(change, textOf(args[0])), nil }
}

// globPattern implements holon_glob(pattern[, escape]).
func globPattern(args []driver.Value) (driver.Value, error) {
	escape := `\`
	if len(args) > 1 {
		escape = textOf(args[1])
	}
	return likeAsGlob(textOf(args[0]), escape)
}

// likeAsGlob returns the pattern with which SQLite's GLOB has the result of PostgreSQL's LIKE. escape is one character, or empty.
func likeAsGlob(pattern, escape string) (string, error) {
	if len([]rune(escape)) > 1 {
		return "", errors.New("the ESCAPE of a LIKE must be one character")
	}
	if strings.Contains(pattern, "\x00") { // SQLite would ignore the rest
		return "", unfit.Refusal(unfit.NotText, "the pattern of a LIKE", "text")
	}
	var glob strings.Builder
	isEscaped := false
	for _, r := range pattern {
		switch {
		case !isEscaped && string(r) == escape:
			isEscaped = true
			continue
		case !isEscaped && r == '%':
			glob.WriteByte('*')
		case !isEscaped && r == '_':
			glob.WriteByte('?')
		case strings.ContainsRune("*?[", r):
			glob.WriteString("[" + string(r) + "]")
		default:
			glob.WriteRune(r)
		}
		isEscaped = false
	}
	if isEscaped {
		return "", unfit.Refusal(unfit.OpenEscape, "the pattern of a LIKE", "text")
	}
	return glob.String(), nil
}

var errDivisionByZero = errors.New("division by zero")

// divide implements holon_divide(a, operator, b) for / and % of integers and floating-point numbers. SQLite's own operators yield NULL for
// the divisor 0.
func divide(args []driver.Value) (driver.Value, error) {
	isRemainder := args[1] == "%"
	a, aErr := strconv.ParseInt(integerText(args[0]), 10, 64)
	b, bErr := strconv.ParseInt(integerText(args[2]), 10, 64)
	switch areIntegers := aErr == nil && bErr == nil; {
	case areIntegers && b == 0:
		return nil, errDivisionByZero
	case areIntegers && isRemainder:
		return a % b, nil
	case areIntegers:
		return a / b, nil
	}
	x, xErr := toFloat(args[0])
	y, yErr := toFloat(args[2])
	switch {
	case xErr != nil || yErr != nil:
		return nil, errors.New("an operand of a division is not a number")
	case y == 0.0:
		return nil, errDivisionByZero
	case isRemainder:
		return math.Mod(x.(float64), y.(float64)), nil
	}
	return x.(float64) / y.(float64), nil
}

// integerText returns the text of a value, or "" for a floating-point number, whose text may look like an integer's.
func integerText(v driver.Value) string {
	if _, isFloat := v.(float64); isFloat {
		return ""
	}
	return textOf(v)
}
