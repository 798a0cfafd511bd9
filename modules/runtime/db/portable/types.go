package portable

import (
	"fmt"
	"strconv"
	"strings"
)

// These column types emulate PostgreSQL's types on SQLite. Their names contain "text", which makes SQLite store text in them
// unchanged.
const (
	timeType    = "timestamptz_text"
	dateType    = "date_text"
	decimalType = "numeric_text"
	jsonType    = "json_text"
)

// ColumnType is the declared type of a column in SQLite.
type ColumnType struct {
	// Name is in lower case and has no arguments, for example "double precision". The name of an array type ends in [].
	Name string
	// Size is the first argument, such as the length of a varchar or the precision of a decimal. It is 0 if there is none.
	Size int
	// Scale is the number of digits after the point for a decimal type, or -1 if it is unlimited.
	Scale int
}

// ParseColumnType reads a declared type such as NUMERIC(20, 2).
func ParseColumnType(declared string) ColumnType {
	name, arguments, has := strings.Cut(strings.ToLower(declared), "(")
	arguments, suffix, _ := strings.Cut(arguments, ")") // as in timestamp(6) with time zone
	t := ColumnType{Name: strings.Join(strings.Fields(name+" "+suffix), " "), Scale: -1}
	if has {
		size, scale, _ := strings.Cut(arguments, ",")
		t.Size, _ = strconv.Atoi(strings.TrimSpace(size))
		t.Scale, _ = strconv.Atoi(strings.TrimSpace(scale)) // numeric(20) has scale 0
	}
	return t
}

// String returns the type in a form that [ParseColumnType] reads.
func (t ColumnType) String() string {
	if t.Size == 0 {
		return t.Name
	}
	return fmt.Sprintf("%s(%d,%d)", t.Name, t.Size, t.Scale)
}

// Digits returns how many digits before and after the point a column keeps on SQLite. Both are -1 unless it rounds its values.
func (t ColumnType) Digits() (before, after int) {
	if t.Name != decimalType || t.Scale < 0 {
		return -1, -1
	}
	return t.Size - t.Scale, t.Scale
}

// family returns the family of the type, or of the type that it emulates.
func (t ColumnType) family() typeFamily {
	if t.EmulatesPostgresType() {
		return familyByType[strings.TrimSuffix(t.Name, "_text")]
	}
	return familyByType[t.Name]
}

// EmulatesPostgresType reports whether the type emulates a PostgreSQL type on SQLite, as timestamptz_text does. [AdaptColumnsToSQLite] writes such types into
// migrations.
func (t ColumnType) EmulatesPostgresType() bool {
	return t.Name == timeType || t.Name == dateType || t.Name == decimalType || t.Name == jsonType
}

// StoresTextUnchanged reports whether SQLite stores text unchanged in a column of this type. In other columns, SQLite converts numeric text to a
// number.
func (t ColumnType) StoresTextUnchanged() bool {
	has := func(part string) bool { return strings.Contains(t.Name, part) }
	return !has("int") && (has("text") || has("char") || has("clob") || has("blob") || t.Name == "" || t.Name == "any")
}

// IsSerial reports whether the type is a serial type, whose values only PostgreSQL generates.
func (t ColumnType) IsSerial() bool { return familyByType[t.Name] == familySerial }

// RoundToScale rounds value to the scale of a decimal column, such as two digits for numeric_text(20, 2). For other types it returns
// value unchanged.
func (t ColumnType) RoundToScale(value Decimal) Decimal {
	if t.Name != decimalType || t.Scale < 0 {
		return value
	}
	return value.Round(t.Scale)
}

// typeFamily is a group of PostgreSQL types that are treated alike on SQLite.
type typeFamily int

const (
	// familyUnknown covers the types that PostgreSQL does not have, and those that the command "db copy" cannot copy between the
	// engines.
	familyUnknown typeFamily = iota
	familyText
	familyUUID
	familyBoolean
	familyBytes
	familyInteger
	familyFloat
	familyReal
	familySerial
	familyTimestampTZ
	familyTimestamp
	familyDate
	familyDecimal
	familyJSON
	// familyFraction is that of a literal such as 0.1. It is a decimal on PostgreSQL, and a floating-point number on SQLite.
	familyFraction
)

var familyByType = map[string]typeFamily{
	"text": familyText, "varchar": familyText, "character varying": familyText, "uuid": familyUUID,
	"boolean": familyBoolean, "bool": familyBoolean, "bytea": familyBytes,
	"double precision": familyFloat, "float8": familyFloat, "float": familyFloat,
	"real": familyReal, "float4": familyReal,
	"smallint": familyInteger, "int2": familyInteger, "integer": familyInteger, "int": familyInteger, "int4": familyInteger,
	"bigint": familyInteger, "int8": familyInteger,
	"smallserial": familySerial, "serial2": familySerial, "serial": familySerial, "serial4": familySerial, "bigserial": familySerial, "serial8": familySerial,
	"timestamptz": familyTimestampTZ, "timestamp with time zone": familyTimestampTZ,
	"timestamp": familyTimestamp, "timestamp without time zone": familyTimestamp,
	"date":    familyDate,
	"numeric": familyDecimal, "decimal": familyDecimal,
	"json": familyJSON, "jsonb": familyJSON,
}

// Column describes a column of an SQLite table.
type Column struct {
	Type ColumnType
	// RowID is true for a plain integer primary key, which was not declared as serial or as an identity. SQLite generates its values,
	// but PostgreSQL does not.
	RowID bool
}

const directiveHint = ` in a migration with the line "` + Directive + `"`

// PortabilityProblem checks whether the column's declaration works on both SQLite and PostgreSQL. If it does not, effect says what goes wrong,
// and remedy says how to declare the column instead. Otherwise both are empty.
//
// sharedMigrations is true if both engines run the same migrations. If it is false, the type on PostgreSQL is unknown, so only
// problems on SQLite are reported.
func (c Column) PortabilityProblem(sharedMigrations bool) (effect, remedy string) {
	switch fam := familyByType[c.Type.Name]; {
	case c.Type.EmulatesPostgresType():
	case fam == familySerial:
		return "SQLite does not fill it, so every id is NULL", "declare it bigserial PRIMARY KEY" + directiveHint
	case fam == familyDecimal:
		return "SQLite rounds it to about 15 digits", "declare it numeric" + directiveHint
	case fam == familyTimestampTZ:
		return "SQLite returns it as a string, and sorts it without regard to its time zone", "declare it timestamptz" + directiveHint
	case fam == familyTimestamp, c.Type.Name == "datetime":
		return "SQLite sorts and compares it without regard to its time zone", "declare it timestamptz" + directiveHint
	case fam == familyDate:
		return "SQLite keeps a time of day and a time zone with it, so equal days can differ", "declare it date" + directiveHint
	case fam == familyJSON:
		return "SQLite takes any text for it, and rounds a document that is only a number", "declare it jsonb" + directiveHint
	case !sharedMigrations:
	case c.RowID:
		return "SQLite fills it by itself and PostgreSQL does not", "declare it bigint if the module sets it, or else bigserial PRIMARY KEY" + directiveHint
	case fam == familyReal:
		return "PostgreSQL rounds it to about 6 digits, so db copy refuses most values", "declare it double precision"
	case fam == familyUnknown && c.Type.isForeign():
		return "SQLite does not know the type, and compares its values as plain text or numbers", "declare it " + SuggestPortableType(c.Type.Name)
	case fam == familyUnknown:
		return "PostgreSQL lacks the type, or db copy refuses it", "declare it " + SuggestPortableType(c.Type.Name)
	}
	return "", ""
}

// SuggestPortableType suggests a column type that works on both SQLite and PostgreSQL, to replace the named type, which works on only one
// of them.
func SuggestPortableType(name string) string {
	switch {
	case strings.HasSuffix(name, "]"), name == "hstore":
		return "jsonb" + directiveHint
	case strings.Contains(name, "blob"), strings.Contains(name, "binary"):
		return "bytea"
	case name == "interval", name == "time", strings.HasPrefix(name, "time "):
		return "bigint, with microseconds"
	case name == "money":
		return "numeric" + directiveHint
	case name == "double":
		return "double precision"
	case strings.HasSuffix(name, "int"):
		return "bigint"
	}
	return "text"
}
