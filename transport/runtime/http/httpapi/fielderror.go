package httpapi

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/validation"

	"holon/transport/status"
)

// FieldError describes one invalid field or parameter of a request. It never repeats the value, which may be a password.
type FieldError struct {
	Location string `json:"location,omitempty" doc:"The invalid field, for example body.items[0].quantity."`
	Message  string `json:"message" doc:"Why the field is invalid."`

	// originalMessage keeps the first value of Message, which a custom error format (see ErrorsAs) may reword.
	originalMessage string
}

// Field returns the name of the invalid field or parameter. For example, it returns "email" if body.user.email is invalid, or is
// required and missing. It returns "body" if the body as a whole is invalid.
func (f FieldError) Field() string {
	before, after, _ := strings.Cut(validation.MsgExpectedRequiredProperty, "%s")
	if property, ok := strings.CutPrefix(cmp.Or(f.originalMessage, f.Message), before); ok {
		return strings.TrimSuffix(property, after)
	}
	name, _, _ := strings.Cut(f.Location[strings.LastIndex(f.Location, ".")+1:], "[")
	return name
}

// Rule returns the JSON Schema keyword that the field violates, such as required, minLength, maximum, pattern, format, enum or type. An
// unknown field or query parameter violates additionalProperties. Rule returns "" for other faults, such as those that a module reports.
func (f FieldError) Rule() string {
	text := cmp.Or(f.originalMessage, f.Message)
	for _, r := range validationRules {
		for _, message := range r.messages {
			if start, _, hasVerb := strings.Cut(message, "%"); text == start || hasVerb && strings.HasPrefix(text, start) {
				return r.keyword
			}
		}
	}
	return ""
}

// validationRules maps the messages of validation to JSON Schema keywords, because an error has only its message. More specific messages come
// first.
var validationRules = []struct {
	keyword  string
	messages []string
}{
	{"required", []string{validation.MsgExpectedRequiredProperty, "required query %s", "required header %s", "required cookie %s",
		"required path %s", "required form %s", "File required", "At least one file is required"}},
	{"dependentRequired", []string{validation.MsgExpectedDependentRequiredProperty}},
	{"additionalProperties", []string{validation.MsgUnexpectedProperty, "unknown query parameter"}},
	{"enum", []string{validation.MsgExpectedOneOf}},
	{"const", []string{validation.MsgExpectedConst}},
	{"minLength", []string{validation.MsgExpectedMinLength}},
	{"maxLength", []string{validation.MsgExpectedMaxLength}},
	{"minimum", []string{validation.MsgExpectedMinimumNumber}},
	{"maximum", []string{validation.MsgExpectedMaximumNumber}},
	{"exclusiveMinimum", []string{validation.MsgExpectedExclusiveMinimumNumber}},
	{"exclusiveMaximum", []string{validation.MsgExpectedExclusiveMaximumNumber}},
	{"multipleOf", []string{validation.MsgExpectedNumberBeMultipleOf}},
	{"minItems", []string{validation.MsgExpectedMinItems}},
	{"maxItems", []string{validation.MsgExpectedMaxItems}},
	{"uniqueItems", []string{validation.MsgExpectedArrayItemsUnique}},
	{"minProperties", []string{validation.MsgExpectedMinProperties}},
	{"maxProperties", []string{validation.MsgExpectedMaxProperties}},
	{"format", []string{"expected string to be RFC %s", validation.MsgExpectedRFCIPAddr, "expected string to be regex", "expected duration",
		validation.MsgExpectedBase64String, "invalid date/time for format %s"}},
	{"pattern", []string{validation.MsgExpectedMatchPattern, validation.MsgExpectedBePattern}},
	{"type", []string{validation.MsgExpectedBoolean, validation.MsgExpectedNumber, validation.MsgExpectedInteger, validation.MsgExpectedString,
		validation.MsgExpectedArray, validation.MsgExpectedObject, "invalid integer", "invalid float", "invalid boolean", "expected number in the range of %s"}},
}

func newFieldError(d huma.ErrorDetailer) FieldError {
	return FieldError{Location: d.ErrorDetail().Location, Message: d.ErrorDetail().Message}
}

// fieldErrors returns the errors that status.Error.WithField has added, sorted by field.
func fieldErrors(e *status.Error) (out []FieldError) {
	fields := e.Fields()
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		for _, message := range fields[name] {
			out = append(out, FieldError{Location: name, Message: message})
		}
	}
	return out
}
