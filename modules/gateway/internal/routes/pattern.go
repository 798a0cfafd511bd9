package routes

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// pattern is a path pattern in the syntax of http.ServeMux: literal segments, {name} for one segment, and {name...} for all remaining
// ones.
type pattern struct {
	text     string
	segments []string // without the leading slash; wildcards keep their braces
}

// parsePattern splits a pattern into segments and checks its basic syntax. ServeMux checks the rest when the pattern is added to a
// tree.
func parsePattern(text string) (pattern, error) {
	if !strings.HasPrefix(text, "/") || strings.ContainsAny(text, " \t?#") {
		return pattern{}, fmt.Errorf("must begin with / and have no spaces, ? or #, not %s", quote(text))
	}
	p := pattern{text: text, segments: strings.Split(text[1:], "/")}
	for i, s := range p.segments {
		name, wild := wildcardName(s)
		switch {
		case !wild && strings.ContainsAny(s, "{}"):
			return pattern{}, fmt.Errorf("must have {names} that fill their segment, not %s", quote(text))
		case strings.HasSuffix(name, "...") && i != len(p.segments)-1:
			return pattern{}, fmt.Errorf("must have {%s} at its end, not in the middle of %s", name, quote(text))
		case strings.Contains(s, "*"), len(s) > 1 && s[0] == ':': // a route that guards such a path would guard nothing
			return pattern{}, fmt.Errorf("must have {name} for one segment, or {rest...} for all that follow, not %s: "+
				"to match these characters themselves, write %%2A and %%3A", quote(s))
		case s == "." || s == "..":
			return pattern{}, fmt.Errorf("must have no segment %s", quote(s))
		case s == "" && i != len(p.segments)-1:
			return pattern{}, fmt.Errorf("must have no empty segment, as in %s", quote(text))
		}
	}
	return p, nil
}

// wildcardName returns the text between the braces of a segment, and whether the segment is a wildcard.
func wildcardName(segment string) (name string, wild bool) {
	inner, open := strings.CutPrefix(segment, "{")
	name, closed := strings.CutSuffix(inner, "}")
	return name, open && closed && name != ""
}

// wildcardNames returns the names of the pattern's wildcards, which the route's rewrite setting may refer to.
func (p pattern) wildcardNames() (names []string) {
	for _, s := range p.segments {
		if name, wild := wildcardName(s); wild && name != "$" {
			names = append(names, strings.TrimSuffix(name, "..."))
		}
	}
	return names
}

// parentPattern returns /a for the pattern /a/{rest...}, because such a route also matches the parent path. It returns "" for other
// patterns.
func (p pattern) parentPattern() string {
	last := p.segments[len(p.segments)-1]
	if name, wild := wildcardName(last); !wild || !strings.HasSuffix(name, "...") || len(p.segments) == 1 {
		return ""
	}
	return strings.TrimSuffix(p.text, "/"+last)
}

// wildcardValues returns the escaped text that each wildcard matches. The path must be escaped and must match the pattern.
func (p pattern) wildcardValues(path string) map[string]string {
	rest := strings.TrimPrefix(path, "/")
	values := make(map[string]string)
	for _, s := range p.segments {
		name, wild := wildcardName(s)
		if all, ok := strings.CutSuffix(name, "..."); wild && ok {
			values[all] = rest
			return values
		}
		var part string
		part, rest, _ = strings.Cut(rest, "/")
		if wild {
			values[name] = part
		}
	}
	return values
}

// validateRewrite validates a route's strip and rewrite settings against its pattern.
func (p pattern) validateRewrite(strip, rewrite string) error {
	switch {
	case strip != "" && rewrite != "":
		return errors.New("and strip are both set: remove one of them")
	case strip != "" && (!strings.HasPrefix(strip, "/") || strings.HasSuffix(strip, "/") || strings.Contains(strip, "{")):
		return fmt.Errorf("must be the beginning of the path, such as /shop, without a wildcard or a slash at its end, not %s", quote(strip))
	case strip != "" && p.text != "" && p.text != strip && !strings.HasPrefix(p.text, strip+"/"):
		return fmt.Errorf("must be the beginning of the path %s, not %s", quote(p.text), quote(strip))
	case rewrite == "":
		return nil
	}
	to, err := parsePattern(rewrite)
	if err != nil {
		return err
	}
	known := p.wildcardNames()
	for _, name := range to.wildcardNames() {
		if !slices.Contains(known, name) {
			return fmt.Errorf("names {%s}, which the path does not have; it has %s", name, strings.Join(known, ", "))
		}
	}
	return nil
}

// rewritePath returns the path to send upstream for an escaped request path. strip is a prefix to remove. Alternatively, rewrite is a
// template whose wildcards are filled from the request path.
func (p pattern) rewritePath(path, strip, rewrite string) string {
	switch {
	case strip != "":
		rest := path
		for range strings.Count(strip, "/") { // strip whole segments, because the client may have escaped them differently
			_, rest, _ = strings.Cut(strings.TrimPrefix(rest, "/"), "/")
		}
		return "/" + rest
	case rewrite != "":
		values := p.wildcardValues(path)
		out := ""
		for _, s := range strings.Split(rewrite[1:], "/") {
			if name, wild := wildcardName(s); wild {
				s = values[strings.TrimSuffix(name, "...")]
			}
			out += "/" + s
		}
		path = percentEncode(out, "") // a rewrite may contain non-ASCII letters
	}
	return path
}
