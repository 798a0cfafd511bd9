package portable

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// randomUUID is one of version 4. It needs no function of holon's, so other programs can insert rows too.
const randomUUID = `(lower(hex(randomblob(4)) || '-' || hex(randomblob(2)) || '-4' || substr(hex(randomblob(2)), 2) || '-' || ` +
	`substr('89ab', 1 + (random() & 3), 1) || substr(hex(randomblob(2)), 2) || '-' || hex(randomblob(6))))`

// adaptDefault drops the cast of a literal, and writes the value as a file keeps it.
func (c *column) adaptDefault(typ string) error {
	whole := c.defaultValue()
	if len(whole) == 0 {
		return nil
	}
	value := whole
	if inner, rest, ok := value.group(); ok && len(rest) == 0 && len(inner) > 0 {
		value = inner
	}
	if at := value.find("::"); at > 0 && isLiteral(value[:at]) {
		value = value[:at]
	}
	of, text := families[typ], value.join("")
	word := strings.ToLower(text)
	isNow := word == "now()" || word == "current_timestamp"
	switch {
	case of == times && isNow:
		return c.computedDefault(whole, "(now())")
	case of == dates && (isNow || word == "current_date"):
		return c.computedDefault(whole, "(date('now') || ' 00:00:00.000000Z')")
	case word == "gen_random_uuid()":
		return c.computedDefault(whole, randomUUID)
	case !isLiteral(value):
	case text[0] == '\'':
		stored, err := storedLiteral(typ, text)
		if err != nil {
			return fmt.Errorf("has a default that a file cannot keep: %w", err)
		}
		c.replace(whole, stored)
	case of == decimals && isDecimal(text): // SQLite would read it as a floating-point number
		c.replace(whole, "'"+text+"'")
	default:
		c.replace(whole, text)
	}
	return nil
}

// defaultValue returns the expression after DEFAULT.
func (c *column) defaultValue() tokens {
	at := c.rest.find("DEFAULT")
	if at < 0 || at == len(c.rest)-1 || at > 0 && c.rest[at-1].is("SET", "BY") { // of a foreign key, or of an identity
		return nil
	}
	value := c.rest[at+1:]
	return value[:1+endOfClause(value[1:])] // it may begin with NULL
}

func isLiteral(ts tokens) bool {
	return len(ts) == 1 && (ts[0].text[0] == '\'' || ts[0].is("NULL", "TRUE", "FALSE")) || isDecimal(ts.join(""))
}

// storedLiteral returns the value that the server reads from a string for a type. SQLite would keep the string.
func storedLiteral(typ, literal string) (string, error) {
	text := strings.Trim(literal, "'")
	switch of := families[typ]; {
	case of == times || of == dates:
		stored, err := normalTime(text)
		return "'" + stored + "'", err
	case typ == "boolean" || typ == "bool":
		at := slices.Index([]string{"false", "true", "f", "t", "no", "yes", "n", "y", "off", "on", "0", "1"}, strings.ToLower(text))
		if at < 0 {
			return "", fmt.Errorf("write true or false, not %s", literal)
		}
		return [...]string{"false", "true"}[at%2], nil
	case typ == "bytea":
		digits, isHex := strings.CutPrefix(text, `\x`)
		if _, err := hex.DecodeString(digits); err != nil || !isHex && text != "" {
			return "", fmt.Errorf(`write bytes as in '\x00ff', not %s`, literal)
		}
		return "x'" + digits + "'", nil
	}
	return literal, nil
}

// computedDefault refuses what SQLite does only to an empty table: the migration would pass its tests and fail in production.
func (c *column) computedDefault(ts tokens, text string) error {
	if c.added {
		return errors.New("has a default that SQLite cannot add to a table with rows: " +
			"give it none or a fixed one (for a time, '1970-01-01 00:00:00Z'), and set the rows with UPDATE")
	}
	c.replace(ts, text)
	return nil
}

func isDecimal(text string) bool {
	_, ok := ParseDecimal(text)
	return ok
}
