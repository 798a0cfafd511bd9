package generate

import (
	"fmt"
	"go/token"
	"regexp"
	"slices"
	"strings"

	"holon/transport/contract"
)

// prefix begins a comment with options.
const prefix = "//holon:"

// options are what the //holon: comments of a method say.
type options struct {
	idempotent, noMiddleware bool
	// callers is nil by default, and empty for callers=none.
	callers []string
	// name is the method's name on the wire without the module, and variable the name of its contract.Method.
	name, variable string
}

var snakeCase = regexp.MustCompile(`^[a-z][a-z0-9_]*$`)

// parse adds the options of one comment, given without the prefix.
func (o *options) parse(text string) error {
	text, _, _ = strings.Cut(text, "//") // the rest is for readers
	words := strings.Fields(text)
	if len(words) == 0 {
		return fmt.Errorf("%s has no option: add one, such as %sidempotent, or remove the comment", prefix, prefix)
	}
	for _, word := range words {
		if err := o.set(word); err != nil {
			return err
		}
	}
	return nil
}

func (o *options) set(word string) (err error) {
	var twice bool
	switch key, value, _ := strings.Cut(word, "="); {
	case word == "idempotent":
		twice, o.idempotent = o.idempotent, true
	case word == "nomiddleware":
		twice, o.noMiddleware = o.noMiddleware, true
	case key == "callers":
		twice = o.callers != nil
		o.callers, err = parseCallers(value)
	case key == "name" && !snakeCase.MatchString(value):
		return fmt.Errorf("bad option %q: give the name in snake_case and without the module, such as name=get_by_email", word)
	case key == "name":
		twice, o.name = o.name != "", value
	case key == "var" && (!token.IsIdentifier(value) || !token.IsExported(value)):
		return fmt.Errorf("bad option %q: give an exported Go name, such as var=FeedMethod", word)
	case key == "var":
		twice, o.variable = o.variable != "", value
	default:
		return fmt.Errorf("unknown option %q of a method: use idempotent, callers=A,B, name=NAME, var=NAME or nomiddleware", word)
	}
	if twice {
		return fmt.Errorf("option %q is given twice: keep one", word)
	}
	return err
}

func parseCallers(list string) ([]string, error) {
	callers := []string{}
	if list == "none" {
		return callers, nil
	}
	for name := range strings.SplitSeq(list, ",") {
		if !contract.IsModuleName(name) || name == "none" || slices.Contains(callers, name) {
			return nil, fmt.Errorf("bad caller %q: name each module once, with commas and no spaces, such as callers=gateway,order; "+
				"or write callers=none", name)
		}
		callers = append(callers, name)
	}
	return callers, nil
}

// capitalized matches capitals with the small letters and digits after them.
var capitalized = regexp.MustCompile(`[A-Z]+[^A-Z_]*|[^A-Z_]+`)

// wireName turns ListAPIKeys into list_api_keys, and GetIDs into get_ids.
func wireName(name string) string {
	var words []string
	for _, w := range capitalized.FindAllString(name, -1) {
		// In APIKeys, the last capital begins the next word.
		if i := strings.IndexFunc(w, func(r rune) bool { return r < 'A' || r > 'Z' }); i > 1 && w[i] >= 'a' && w[i:] != "s" {
			words, w = append(words, w[:i-1]), w[i-1:]
		}
		words = append(words, w)
	}
	return strings.ToLower(strings.Join(words, "_"))
}
