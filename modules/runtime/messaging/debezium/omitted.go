package debezium

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// PostgreSQL logs an update without its large, unchanged values, unless the table has REPLICA IDENTITY FULL. Debezium sends placeholder in
// their place. That is the default of its setting unavailable.value.placeholder.
const placeholder = "__debezium_unavailable_value"

// placeholderForms has the JSON into which Debezium turns the placeholder for each type of column.
var placeholderForms = []string{
	strconv.Quote(placeholder), // text, json and xml
	strconv.Quote(base64.StdEncoding.EncodeToString([]byte(placeholder))), // bytea
	strconv.Quote(fmt.Sprintf("{%q:%[1]q}", placeholder)),                 // hstore
	fmt.Sprintf("{%q:%[1]q}", placeholder),                                // hstore with hstore.handling.mode=map
	fmt.Sprintf("[%q]", placeholder),                                      // arrays of texts
	strings.ReplaceAll(fmt.Sprintf("%d", []byte(placeholder)), " ", ","),  // arrays of integers and of dates
	`["b68a35a7-17ad-35b3-af2a-ae46edb4545a"]`,                            // arrays of UUIDs
}

// findOmittedColumn returns the name of a column whose value PostgreSQL has omitted, or may have omitted. If there is none, it returns
// "". lacksOldRow must be true for an update of a table without REPLICA IDENTITY FULL.
func findOmittedColumn(row map[string]json.RawMessage, s *schema, lacksOldRow bool) string {
	for _, column := range s.Fields {
		value := row[column.Field]
		// Debezium has no placeholder for many arrays, nor for structs such as a numeric without a scale. It then sends null.
		mayBeOmittedAsNull := lacksOldRow && (column.Type == "array" || column.Type == "struct")
		if slices.Contains(placeholderForms, string(value)) || (mayBeOmittedAsNull && isNull(value)) {
			return column.Field
		}
	}
	return ""
}

// findNullableAtDefault returns the name of a column that may be NULL and has its default value, or "".
func findNullableAtDefault(row map[string]json.RawMessage, s *schema) string {
	for _, column := range s.Fields {
		if column.Optional && column.Default != nil && bytes.Equal(row[column.Field], column.Default) {
			return column.Field
		}
	}
	return ""
}
