package debezium

import (
	"encoding/json"
	"fmt"
	"math/big"
	"strings"
	"time"
)

// decodeDecimal reads a numeric column whose scale is in the schema.
func decodeDecimal(value json.RawMessage, s *schema) (string, error) {
	if value[0] != '"' { // the converter has decimal.format=NUMERIC
		var number json.Number
		err := json.Unmarshal(value, &number)
		return number.String(), err
	}
	var unscaled []byte
	err := json.Unmarshal(value, &unscaled)
	return formatDecimal(unscaled, s.Parameters.Scale), err
}

// decodeVariableDecimal reads a numeric column without a declared scale.
func decodeVariableDecimal(value json.RawMessage, _ *schema) (string, error) {
	var decimal struct {
		Scale int
		Value []byte
	}
	err := json.Unmarshal(value, &decimal)
	return formatDecimal(decimal.Value, decimal.Scale), err
}

// maxLeadingZeros is how many zeros a decimal gets before its digits. A smaller decimal is written with an exponent, so that a short
// record cannot give a huge result.
const maxLeadingZeros = 40

// formatDecimal returns unscaled / 10^scale. unscaled is a big-endian integer in two's complement.
func formatDecimal(unscaled []byte, scale int) string {
	n, sign := new(big.Int).SetBytes(unscaled), ""
	if len(unscaled) > 0 && unscaled[0] >= 0x80 {
		modulus := new(big.Int).Lsh(big.NewInt(1), 8*uint(len(unscaled)))
		n, sign = n.Sub(modulus, n), "-"
	}
	digits := n.String()
	switch {
	case scale == 0:
		return sign + digits
	case scale < 0 || scale >= len(digits)+maxLeadingZeros:
		return fmt.Sprintf("%s%se%d", sign, digits, -scale)
	}
	digits = strings.Repeat("0", max(0, scale+1-len(digits))) + digits
	point := len(digits) - scale
	return sign + digits[:point] + "." + digits[point:]
}

// fromInteger returns a decoder for a value that Debezium sends as an integer.
func fromInteger(format func(int64) string) func(json.RawMessage, *schema) (string, error) {
	return func(value json.RawMessage, _ *schema) (string, error) {
		var n int64
		err := json.Unmarshal(value, &n)
		return format(n), err
	}
}

// Debezium sends infinite dates and timestamps as finite ones outside these years.
const (
	firstYear         = -4713
	lastDateYear      = 5874897
	lastTimestampYear = 294246
)

const secondsPerDay = 24 * 60 * 60

func formatDate(days int64) string {
	return formatInstant(time.Unix(days*secondsPerDay, 0), lastDateYear)
}

func formatTimestamp(t time.Time) string { return formatInstant(t, lastTimestampYear) }

// formatInstant writes a time in UTC, which is how PostgreSQL's Go drivers read a date or a timestamp without a zone.
func formatInstant(t time.Time, lastYear int) string {
	switch t = t.UTC(); {
	case t.Year() < firstYear:
		return "-infinity"
	case t.Year() > lastYear:
		return "infinity"
	}
	return t.Format(time.RFC3339Nano)
}

// formatTimeOfDay takes a time on the first day of 1970.
func formatTimeOfDay(t time.Time) string {
	if t.Unix() == secondsPerDay {
		return "24:00:00"
	}
	return t.UTC().Format("15:04:05.999999")
}
