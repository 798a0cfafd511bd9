package routes

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// patternTree stores patterns by segment, and matches requests as http.ServeMux does. A single ServeMux would take seconds to load
// thousands of routes, because it compares each new pattern with all {rest...} patterns. The tree uses ServeMux only to check patterns
// that overlap.
type patternTree struct {
	literal map[string]*patternTree
	// wildcard is the subtree for a {name} segment.
	wildcard *patternTree
	// These lists hold the path patterns that end at this node of the tree. For example, at the node for /a, the list end holds /a.
	// The list slash holds /a/{$}. The list rest holds /a/ and /a/{rest...}.
	end, slash, rest []*patternEntry
}

// patternEntry is one method and path pattern in the routing tree. The field route is set for a route from the configuration.
// Otherwise moduleRoute is the route that a module declares.
type patternEntry struct {
	method, path string
	route        *CompiledRoute
	moduleRoute  ModuleRoute
}

// collisionError reports that two patterns match some of the same requests, and neither is more specific.
type collisionError struct{ other *patternEntry }

func (c collisionError) Error() string { return "it collides with " + c.other.path }

// add inserts a pattern. It returns an error if ServeMux would reject the pattern.
func (t *patternTree) add(l *patternEntry) error {
	if err := validatePatternsWithServeMux(l); err != nil {
		return err
	}
	segments := strings.Split(l.path[1:], "/")
	for _, other := range t.appendOverlapping(segments, nil) {
		if validatePatternsWithServeMux(other, l) != nil {
			return collisionError{other}
		}
	}
	for _, s := range segments {
		switch {
		case isCatchAllSegment(s):
			t.rest = append(t.rest, l)
			return nil
		case s == "{$}":
			t.slash = append(t.slash, l)
			return nil
		}
		t = t.child(s)
	}
	t.end = append(t.end, l)
	return nil
}

// validatePatternsWithServeMux registers the patterns with a new ServeMux, and returns its panic as an error.
func validatePatternsWithServeMux(all ...*patternEntry) (err error) {
	defer func() {
		if p := recover(); p != nil {
			first, _, _ := strings.Cut(fmt.Sprint(p), "\n")
			err = fmt.Errorf("%s", first)
		}
	}()
	mux := http.NewServeMux()
	for _, l := range all {
		mux.Handle(strings.TrimSpace(l.method+" "+l.path), http.NotFoundHandler())
	}
	return nil
}

func isCatchAllSegment(segment string) bool {
	return segment == "" || strings.HasSuffix(segment, "...}")
}

// child returns the subtree for a segment of a pattern, and creates it if necessary.
func (t *patternTree) child(segment string) *patternTree {
	if _, wild := wildcardName(segment); wild {
		t.wildcard = cmp.Or(t.wildcard, new(patternTree))
		return t.wildcard
	}
	if t.literal == nil {
		t.literal = make(map[string]*patternTree)
	}
	key := unescapeOrKeep(segment)
	t.literal[key] = cmp.Or(t.literal[key], new(patternTree))
	return t.literal[key]
}

// appendOverlapping collects the patterns that could conflict with a new pattern, because some path may match both. segments is the new
// pattern. The result is appended to found.
func (t *patternTree) appendOverlapping(segments []string, found []*patternEntry) []*patternEntry {
	if t == nil {
		return found
	}
	if len(segments) == 0 {
		return append(found, t.end...)
	}
	found = append(found, t.rest...)
	s := segments[0]
	_, wild := wildcardName(s)
	switch {
	case isCatchAllSegment(s):
		found = append(found, t.slash...)
		for _, child := range t.literal {
			found = child.appendAllPatterns(found)
		}
		return t.wildcard.appendAllPatterns(found)
	case s == "{$}":
		return append(found, t.slash...)
	case wild:
		for _, child := range t.literal {
			found = child.appendOverlapping(segments[1:], found)
		}
	default:
		found = t.literal[unescapeOrKeep(s)].appendOverlapping(segments[1:], found)
	}
	return t.wildcard.appendOverlapping(segments[1:], found)
}

func (t *patternTree) appendAllPatterns(found []*patternEntry) []*patternEntry {
	return t.appendOverlapping([]string{""}, t.appendOverlapping(nil, found))
}

// find returns the proxy route that matches an escaped path. It returns nil if a route that a module declares is the better match. It
// also returns nil if http.ServeMux would redirect the request to add a trailing slash.
func (t *patternTree) find(method, path string) *CompiledRoute {
	l, exact := t.match(method, path)
	if !exact && !strings.HasSuffix(path, "/") {
		if _, redirected := t.match(method, path+"/"); redirected {
			return nil
		}
	}
	if l == nil {
		return nil
	}
	return l.route
}

// match returns the most specific pattern for a request. exact is true if the pattern has one segment for each segment of the path.
func (t *patternTree) match(method, path string) (l *patternEntry, exact bool) {
	if l, exact = t.matchExactMethod(method, path); l == nil && method == http.MethodHead {
		l, exact = t.matchExactMethod(http.MethodGet, path)
	}
	if l == nil {
		return t.matchExactMethod("", path)
	}
	return l, exact
}

// matchExactMethod returns the most specific pattern that matches the path and has exactly this method. exact is true if the pattern
// has one segment for each segment of the path. Only {rest...} matches an empty segment.
func (t *patternTree) matchExactMethod(method, path string) (l *patternEntry, exact bool) {
	switch {
	case t == nil:
		return nil, false
	case path == "":
		l = entryForMethod(t.end, method)
		return l, l != nil
	case path == "/":
		l = cmp.Or(entryForMethod(t.slash, method), entryForMethod(t.rest, method))
		return l, l != nil
	}
	if segment, _, _ := strings.Cut(path[1:], "/"); segment != "" {
		for _, child := range [...]*patternTree{t.literal[unescapeOrKeep(segment)], t.wildcard} {
			if l, exact = child.matchExactMethod(method, path[1+len(segment):]); l != nil {
				return l, exact
			}
		}
	}
	return entryForMethod(t.rest, method), false
}

func entryForMethod(all []*patternEntry, method string) *patternEntry {
	if i := slices.IndexFunc(all, func(l *patternEntry) bool { return l.method == method }); i >= 0 {
		return all[i]
	}
	return nil
}

// unescapeOrKeep decodes a segment. A segment with an invalid escape is returned unchanged.
func unescapeOrKeep(segment string) string {
	if !strings.Contains(segment, "%") {
		return segment
	}
	if plain, err := url.PathUnescape(segment); err == nil {
		return plain
	}
	return segment
}
