package routes

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// tree holds patterns by their segments, and matches requests as ServeMux does. ServeMux itself compares each new pattern with all
// {rest...} patterns, which takes seconds for thousands of routes. The tree asks it only about patterns whose paths overlap.
type tree struct {
	literal map[string]*tree
	// wildcard is below {name}.
	wildcard *tree
	// end are the patterns that end here, slash those that go on with /{$}, and rest those that take all paths below.
	end, slash, rest []*leaf
}

// leaf is one pattern, of a route of the table or else of a module.
type leaf struct {
	method, path string
	route        *Compiled
	moduleRoute  ModuleRoute
}

// collisionError is the error for a pattern that takes some requests of another, while neither is the more specific.
type collisionError struct{ other *leaf }

func (c collisionError) Error() string { return "it collides with " + c.other.path }

// add adds a pattern, unless ServeMux would refuse it.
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

// checkWithServeMux returns the error for which a new ServeMux panics on the patterns.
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

// child returns the tree below a segment of a pattern, which it makes if necessary.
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

// overlapping appends the patterns that may have a path in common with the segments of another.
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

// find returns the route that takes an escaped path. It returns nil for a module's pattern, and where ServeMux would redirect to the
// path with a slash at its end.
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

// match returns the most specific pattern for a request. Exact says that the pattern has a segment for each one of the path.
func (t *tree) match(method, path string) (l *leaf, exact bool) {
	if l, exact = t.walk(method, path); l == nil && method == http.MethodHead {
		l, exact = t.walk(http.MethodGet, path)
	}
	if l == nil {
		return t.walk("", path)
	}
	return l, exact
}

// walk is match among the patterns that name exactly this method. Only {rest...} takes an empty segment.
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

// unescapeOrKeep decodes a segment, unless it has an invalid escape.
func unescapeOrKeep(segment string) string {
	if !strings.Contains(segment, "%") {
		return segment
	}
	if plain, err := url.PathUnescape(segment); err == nil {
		return plain
	}
	return segment
}
