package generate

import (
	"fmt"
	"go/token"
	"regexp"
	"slices"
	"strings"

	"holon/transport/runtime/formats"
)

// optionPrefix begins a comment that sets generator options, such as //holon:idempotent.
const optionPrefix = "//holon:"

// methodOptions holds the generator options of one method. They come from comments such as //holon:idempotent.
type methodOptions struct {
	idempotent, noMiddleware bool
	// callers lists the modules that may call the method. It is nil if the option is absent, and empty but not nil for callers=none.
	callers []string
	// wireName is the method's name in calls between nodes, without the module prefix. variableName is the name of the generated
	// contract.Method variable.
	wireName, variableName string
}

var snakeCasePattern = regexp.MustCompile(`^[a-z][a-z0-9_]*$`)

// parseComment sets the options that one comment lists. text is the part after "//holon:".
func (o *methodOptions) parseComment(text string) error {
	text, _, _ = strings.Cut(text, "//") // a second // starts an ordinary comment
	fields := strings.Fields(text)
	if len(fields) == 0 {
		return fmt.Errorf("%s has no option: add one, such as %sidempotent, or remove the comment", optionPrefix, optionPrefix)
	}
	for _, option := range fields {
		if err := o.setOption(option); err != nil {
			return err
		}
	}
	return nil
}

// setOption sets one option, such as "idempotent" or "name=get". It fails if the option is unknown, invalid or already set.
func (o *methodOptions) setOption(option string) (err error) {
	var duplicate bool
	switch key, value, _ := strings.Cut(option, "="); {
	case option == "idempotent":
		duplicate, o.idempotent = o.idempotent, true
	case option == "nomiddleware":
		duplicate, o.noMiddleware = o.noMiddleware, true
	case key == "callers":
		duplicate = o.callers != nil
		o.callers, err = parseCallers(value)
	case key == "name" && !snakeCasePattern.MatchString(value):
		return fmt.Errorf("bad option %q: give the name in snake_case and without the module, such as name=get_by_email", option)
	case key == "name":
		duplicate, o.wireName = o.wireName != "", value
	case key == "var" && (!token.IsIdentifier(value) || !token.IsExported(value)):
		return fmt.Errorf("bad option %q: give an exported Go name, such as var=FeedMethod", option)
	case key == "var":
		duplicate, o.variableName = o.variableName != "", value
	default:
		return fmt.Errorf("unknown option %q of a method: use idempotent, callers=A,B, name=NAME, var=NAME or nomiddleware", option)
	}
	if duplicate {
		return fmt.Errorf("option %q is given twice: keep one", option)
	}
	return err
}

// parseCallers parses the value of the method option "callers=". The value is "none" or a comma-separated list of module names.
func parseCallers(list string) ([]string, error) {
	callers := []string{}
	if list == "none" {
		return callers, nil
	}
	for name := range strings.SplitSeq(list, ",") {
		if !formats.IsModuleName(name) || name == "none" || slices.Contains(callers, name) {
			return nil, fmt.Errorf("bad caller %q: name each module once, with commas and no spaces, such as callers=gateway,order; "+
				"or write callers=none", name)
		}
		callers = append(callers, name)
	}
	return callers, nil
}

// camelCaseWordPattern matches a run of capital letters with the lower-case letters and digits that follow it, or a word without
// capitals.
var camelCaseWordPattern = regexp.MustCompile(`[A-Z]+[^A-Z_]*|[^A-Z_]+`)

// toSnakeCase turns ListAPIKeys into list_api_keys, and GetIDs into get_ids.
func toSnakeCase(name string) string {
	var words []string
	for _, w := range camelCaseWordPattern.FindAllString(name, -1) {
		// Split an acronym from the word after it: APIKeys becomes API and Keys. A plural such as IDs stays one word.
		if i := strings.IndexFunc(w, func(r rune) bool { return r < 'A' || r > 'Z' }); i > 1 && w[i] >= 'a' && w[i:] != "s" {
			words, w = append(words, w[:i-1]), w[i-1:]
		}
		words = append(words, w)
	}
	return strings.ToLower(strings.Join(words, "_"))
}
