package portable

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// AdaptColumnsToSQLite rewrites the columns that CREATE TABLE and ALTER TABLE … ADD declare with PostgreSQL's types, so that SQLite stores equivalent
// values. It leaves all other SQL unchanged. The error lists every column that SQLite cannot support.
func AdaptColumnsToSQLite(sql string) (string, error) {
	var edits []textEdit
	var errs []error
	for _, statement := range tokenize(sql).split(";") {
		for _, c := range declaredColumns(statement) {
			if err := c.adaptToSQLite(); err != nil {
				errs = append(errs, fmt.Errorf("column %s of table %s %w", c.name, c.table, err))
			}
			edits = append(edits, c.edits...)
		}
	}
	if len(errs) > 0 {
		return "", errors.Join(errs...)
	}
	return applyEdits(sql, edits), nil
}

// columnDecl is the declaration of one column in a migration. Its methods collect the edits that adapt it to SQLite.
type columnDecl struct {
	table, name string
	// typ is the type with its arguments, and constraints are all tokens after it.
	typ, constraints tokens
	// addedByAlter is true if ALTER TABLE declares the column.
	addedByAlter bool
	edits        []textEdit
}

// declaredColumns returns the columns that a statement declares.
func declaredColumns(statement tokens) (columns []*columnDecl) {
	var declarations []tokens
	remainder, creates := statement.cutPrefix("CREATE TABLE")
	remainder, alters := remainder.cutPrefix("ALTER TABLE")
	remainder, _ = remainder.cutPrefix("IF NOT EXISTS")
	if len(remainder) == 0 {
		return nil
	}
	table := remainder[0].text
	if list, _, ok := remainder[1:].cutParens(); ok && creates {
		declarations = list.split(",")
	} else if added, ok := remainder[1:].cutPrefix("ADD"); ok && alters {
		added, _ = added.cutPrefix("COLUMN")
		declarations = []tokens{added}
	}
	for _, d := range declarations {
		if len(d) < 2 || d[0].isOneOf("CONSTRAINT", "PRIMARY", "UNIQUE", "CHECK", "FOREIGN") {
			continue
		}
		name, d := d[0].text, d[1:]
		end := indexOfNextConstraint(d)
		columns = append(columns, &columnDecl{table: table, name: name, typ: d[:end], constraints: d[end:], addedByAlter: alters})
	}
	return columns
}

// indexOfNextConstraint returns the index of the first keyword that begins a column constraint, or len(ts).
func indexOfNextConstraint(ts tokens) int {
	end := len(ts)
	for _, keyword := range [...]string{"CONSTRAINT", "PRIMARY", "NOT", "NULL", "UNIQUE", "CHECK", "DEFAULT", "COLLATE", "REFERENCES", "GENERATED"} {
		if at := ts.indexOfKeywords(keyword); at >= 0 {
			end = min(end, at)
		}
	}
	return end
}

func (c *columnDecl) replaceTokens(ts tokens, text string) {
	c.edits = append(c.edits, textEdit{ts[0].start, ts[len(ts)-1].end, text})
}

// adaptToSQLite records the edits that make the column's type and default work on SQLite. An error's text continues a sentence, as in
// "is an array, …". The caller puts the column's name before it.
func (c *columnDecl) adaptToSQLite() error {
	if c.typ.indexOfKeywords("[") >= 0 {
		return errors.New("is an array, which SQLite cannot store: use jsonb, or a separate table")
	}
	name, arguments := c.typ, ""
	if at := c.typ.indexOfKeywords("("); at >= 0 {
		inner, after, _ := c.typ[at:].cutParens()
		name, arguments = slices.Concat(c.typ[:at], after), "("+inner.join("")+")"
	}
	typ := strings.ToLower(name.join(" "))
	fam := familyByType[typ]
	switch identity := c.identityClause(); {
	case fam == familySerial, fam == familyInteger && identity != nil:
		return c.declareAutoIncrement(identity)
	case fam == familyTimestamp:
		return errors.New("is a timestamp without a time zone, which the engines read differently: use timestamptz")
	case fam == familyTimestampTZ && arguments != "" && arguments != "(6)":
		return errors.New("has a precision, but SQLite always stores microseconds: use timestamptz without one")
	case fam == familyDecimal && strings.Contains(arguments, "-"):
		return errors.New("has a negative scale, which SQLite cannot store: use a scale of 0")
	case fam == familyTimestampTZ:
		c.replaceTypeAndAddCheck(timeType, "a time.Time, now() or timestamptz(text)", c.name+" GLOB '????-??-?? ??:??:??.??????Z'")
	case fam == familyDate:
		c.replaceTypeAndAddCheck(dateType, "a time.Time at midnight in UTC", c.name+" GLOB '????-??-?? 00:00:00.000000Z'")
	case fam == familyJSON:
		c.replaceTypeAndAddCheck(jsonType, "JSON", c.name+" IS NULL OR json_valid(CAST("+c.name+" AS text))")
	case fam == familyDecimal:
		c.replaceTypeAndAddCheck(decimalType+arguments+" COLLATE "+decimalCollation, "a number such as 12.50",
			c.name+" GLOB '*[0-9]*' AND "+c.name+" NOT GLOB '*[^0-9.eE+-]*' AND "+c.name+" NOT GLOB '*.*.*'")
	}
	return c.rewriteDefaultForSQLite(typ)
}

// replaceTypeAndAddCheck replaces the column's type, and adds a CHECK constraint with the given condition. acceptedValues describes
// the valid values, and appears in SQLite's error through an SQL comment in the constraint. A constraint name cannot serve this
// purpose, because SQLite would report that name for the following checks too.
func (c *columnDecl) replaceTypeAndAddCheck(typ, acceptedValues, condition string) {
	c.replaceTokens(c.typ, typ+" CHECK (/* write "+acceptedValues+" */ "+condition+")")
}

// identityClause returns the tokens GENERATED … AS IDENTITY, or nil if the column has none.
func (c *columnDecl) identityClause() tokens {
	for _, keywords := range [...]string{"GENERATED ALWAYS AS IDENTITY", "GENERATED BY DEFAULT AS IDENTITY"} {
		if at := c.constraints.indexOfKeywords(keywords); at >= 0 {
			return c.constraints[at : at+len(strings.Fields(keywords))]
		}
	}
	return nil
}

// AutoIncrement is the SQLite clause that replaces PostgreSQL's serial and identity columns. It keeps SQLite from reusing the id of a
// deleted row. The SQL comment stays in the stored schema, where it shows that PostgreSQL generates this column's values too.
const AutoIncrement = "AUTOINCREMENT /* serial */"

// declareAutoIncrement turns a serial or identity column into SQLite's auto-incremented primary key.
func (c *columnDecl) declareAutoIncrement(identity tokens) error {
	key := c.constraints.indexOfKeywords("PRIMARY KEY")
	if key < 0 || c.addedByAlter || c.constraints.indexOfKeywords("IDENTITY (") >= 0 {
		return fmt.Errorf("is auto-incremented, which SQLite supports only for a primary key that starts at 1: write %q in CREATE TABLE", c.name+" bigserial PRIMARY KEY")
	}
	c.replaceTokens(c.typ, "integer")
	c.replaceTokens(c.constraints[key:key+2], "PRIMARY KEY "+AutoIncrement)
	if identity != nil {
		c.replaceTokens(identity, "")
	}
	return nil
}

// midnight completes the text of a day to the stored form. currentDate is an expression for today's date in UTC.
const (
	midnight    = "' 00:00:00.000000Z'"
	currentDate = "(date('now') || " + midnight + ")"
)

// randomUUID is an expression for a version 4 UUID. It uses only SQLite's built-in functions, so other programs can insert rows too.
const randomUUID = `(lower(hex(randomblob(4)) || '-' || hex(randomblob(2)) || '-4' || substr(hex(randomblob(2)), 2) || '-' || ` +
	`substr('89ab', 1 + (random() & 3), 1) || substr(hex(randomblob(2)), 2) || '-' || hex(randomblob(6))))`

// rewriteDefaultForSQLite rewrites the column's default in the form that SQLite stores. It removes the cast from a literal.
func (c *columnDecl) rewriteDefaultForSQLite(typ string) error {
	expression := c.defaultValue()
	if len(expression) == 0 {
		return nil
	}
	value := expression
	if inner, remainder, ok := value.cutParens(); ok && len(remainder) == 0 && len(inner) > 0 {
		value = inner
	}
	if at := value.indexOfKeywords("::"); at > 0 && isLiteral(value[:at]) {
		value = value[:at]
	}
	fam, text := familyByType[typ], value.join("")
	lower := strings.ToLower(text)
	isNow := lower == "now()" || lower == "current_timestamp"
	switch {
	case fam == familyTimestampTZ && isNow:
		return c.setComputedDefault(expression, "(now())")
	case fam == familyDate && (isNow || lower == "current_date"):
		return c.setComputedDefault(expression, currentDate)
	case lower == "gen_random_uuid()":
		return c.setComputedDefault(expression, randomUUID)
	case !isLiteral(value):
	case text[0] == '\'':
		stored, err := typeNamed(typ).convert((&node{Text: text}).Unquote()) // for example, 'yes' becomes true for a boolean
		if err != nil {
			return fmt.Errorf("has a default that SQLite cannot store: %s is no value of the type %s", text, typ)
		}
		c.replaceTokens(expression, literalOf(stored))
	case fam == familyDecimal && isDecimal(text): // unquoted, SQLite would read a floating-point number
		c.replaceTokens(expression, "'"+text+"'")
	default:
		c.replaceTokens(expression, text)
	}
	return nil
}

// defaultValue returns the expression after DEFAULT, or nil.
func (c *columnDecl) defaultValue() tokens {
	at := c.constraints.indexOfKeywords("DEFAULT")
	// Ignore the word DEFAULT in a foreign key's SET DEFAULT, and in GENERATED BY DEFAULT.
	if at < 0 || at == len(c.constraints)-1 || at > 0 && c.constraints[at-1].isOneOf("SET", "BY") {
		return nil
	}
	value := c.constraints[at+1:]
	return value[:1+indexOfNextConstraint(value[1:])] // skip the first token, which may be NULL
}

func isLiteral(ts tokens) bool {
	return len(ts) == 1 && (ts[0].text[0] == '\'' || ts[0].isOneOf("NULL", "TRUE", "FALSE")) || isDecimal(ts.join(""))
}

// setComputedDefault replaces the column's default with an expression. It returns an error for a column that ALTER TABLE adds. SQLite
// allows such a default only if the table is empty, so the migration would pass its tests and fail in production.
func (c *columnDecl) setComputedDefault(ts tokens, text string) error {
	if c.addedByAlter {
		return errors.New("has a default that SQLite cannot add to a table with rows: " +
			"give it none or a fixed one (for a time, '1970-01-01 00:00:00Z'), and set the rows with UPDATE")
	}
	c.replaceTokens(ts, text)
	return nil
}

func isDecimal(text string) bool {
	_, ok := ParseDecimal(text)
	return ok
}
