package routes

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// tree stores patterns by segment, and matches requests as http.ServeMux does. A single ServeMux would take seconds to load thousands
// of routes, because it compares each new pattern with all {rest...} patterns. The tree uses ServeMux only to check patterns that
// overlap.
type tree struct {
	literal map[string]*tree
	// wildcard is the subtree for a {name} segment.
	wildcard *tree
	// These lists hold the patterns whose segments lead to this node. For the node /a, end has the pattern /a, slash has /a/{$}, and
	// rest has /a/ and /a/{rest...}.
	end, slash, rest []*leaf
}

// leaf is one method and path pattern in the routing tree. It belongs to the configured route in route or, if that is nil, to
// moduleRoute.
type leaf struct {
	method, path string
	route        *Compiled
	moduleRoute  ModuleRoute
}

// collisionError reports that two patterns match some of the same requests, and neither is more specific.
type collisionError struct{ other *leaf }

func (c collisionError) Error() string { return "it collides with " + c.other.path }

// add inserts a pattern. It returns an error if ServeMux would reject the pattern.
func (t *tree) add(l *leaf) error {
	if err := checkWithServeMux(l); err != nil {
		return err
	}
	segments := strings.Split(l.path[1:], "/")
	for _, other := range t.overlapping(segments, nil) {
		if checkWithServeMux(other, l) != nil {
			return collisionError{other}
		}
	}
	for _, s := range segments {
		switch {
		case matchesRest(s):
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

// checkWithServeMux registers the patterns with a new ServeMux, and returns its panic as an error.
func checkWithServeMux(all ...*leaf) (err error) {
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

func matchesRest(segment string) bool { return segment == "" || strings.HasSuffix(segment, "...}") }

// child returns the subtree for a segment of a pattern, and creates it if necessary.
func (t *tree) child(segment string) *tree {
	if _, wild := wildcardName(segment); wild {
		t.wildcard = cmp.Or(t.wildcard, new(tree))
		return t.wildcard
	}
	if t.literal == nil {
		t.literal = make(map[string]*tree)
	}
	key := unescapeOrKeep(segment)
	t.literal[key] = cmp.Or(t.literal[key], new(tree))
	return t.literal[key]
}

// overlapping collects the patterns that could conflict with a new pattern, because some path may match both. segments is the new
// pattern. The result is appended to found.
func (t *tree) overlapping(segments []string, found []*leaf) []*leaf {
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
	case matchesRest(s):
		found = append(found, t.slash...)
		for _, child := range t.literal {
			found = child.appendAll(found)
		}
		return t.wildcard.appendAll(found)
	case s == "{$}":
		return append(found, t.slash...)
	case wild:
		for _, child := range t.literal {
			found = child.overlapping(segments[1:], found)
		}
	default:
		found = t.literal[unescapeOrKeep(s)].overlapping(segments[1:], found)
	}
	return t.wildcard.overlapping(segments[1:], found)
}

func (t *tree) appendAll(found []*leaf) []*leaf {
	return t.overlapping([]string{""}, t.overlapping(nil, found))
}

// find returns the route that matches an escaped path. It returns nil if a module's pattern wins, or if ServeMux would redirect to the
// path with a trailing slash.
func (t *tree) find(method, path string) *Compiled {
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
func (t *tree) match(method, path string) (l *leaf, exact bool) {
	if l, exact = t.walk(method, path); l == nil && method == http.MethodHead {
		l, exact = t.walk(http.MethodGet, path)
	}
	if l == nil {
		return t.walk("", path)
	}
	return l, exact
}

// walk returns the most specific pattern that matches the path and has exactly this method. exact is true if the pattern has one
// segment for each segment of the path. Only {rest...} matches an empty segment.
func (t *tree) walk(method, path string) (l *leaf, exact bool) {
	switch {
	case t == nil:
		return nil, false
	case path == "":
		l = leafForMethod(t.end, method)
		return l, l != nil
	case path == "/":
		l = cmp.Or(leafForMethod(t.slash, method), leafForMethod(t.rest, method))
		return l, l != nil
	}
	if segment, _, _ := strings.Cut(path[1:], "/"); segment != "" {
		for _, child := range [...]*tree{t.literal[unescapeOrKeep(segment)], t.wildcard} {
			if l, exact = child.walk(method, path[1+len(segment):]); l != nil {
				return l, exact
			}
		}
	}
	return leafForMethod(t.rest, method), false
}

func leafForMethod(all []*leaf, method string) *leaf {
	if i := slices.IndexFunc(all, func(l *leaf) bool { return l.method == method }); i >= 0 {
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
