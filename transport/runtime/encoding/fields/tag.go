package fields

import (
	"cmp"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// tag is what an encoder reads in the tag of a field.
type tag struct {
	// name is empty if the field keeps its Go name.
	name   string
	isDash bool
	// isInteger is true if CBOR writes the name as a number.
	isInteger bool
	// takesPrecedence is true if the tag lets the field hide another of the same name and depth.
	takesPrecedence bool
}

func (e Encoding) readTag(tags reflect.StructTag) tag {
	if e == CBOR {
		return readCBORTag(cmp.Or(tags.Get("cbor"), tags.Get("json")))
	}
	return readJSONTag(tags.Get("json"))
}

func readJSONTag(text string) tag {
	name, _, _ := strings.Cut(text, ",")
	if strings.ContainsAny(name, "\\'\"`") {
		name = leadingIdentifier.FindString(name)
	}
	return tag{name: name, isDash: text == "-", takesPrecedence: name != ""}
}

// leadingIdentifier matches what encoding/json keeps of a name with a backslash or a quotation mark.
var leadingIdentifier = regexp.MustCompile(`^[\pL_][\pL\pN_]*`)

func readCBORTag(text string) tag {
	parts := strings.Split(text, ",")
	t := tag{name: parts[0], isDash: text == "-", isInteger: slices.Contains(parts[1:], "keyasint"), takesPrecedence: text != ""}
	if number, err := strconv.Atoi(t.name); err == nil && t.isInteger {
		t.name = strconv.Itoa(number) // 01 and 1 are the same key
	}
	return t
}
