package binding

import (
	"net/http"
	"regexp"
)

// Route is the part of a route's declaration that decides where its input comes from.
type Route struct {
	Method, Path, ID string
	// IsLenient is true if the route ignores unknown query parameters and members.
	IsLenient bool
	// TenantParam is the placeholder that names the route's tenant, which needs no field. It may be empty.
	TenantParam string
}

var placeholderPattern = regexp.MustCompile(`\{([^}.$]+)`)

// placeholders returns the names in braces in the route's path.
func (r Route) placeholders() (names []string) {
	for _, found := range placeholderPattern.FindAllStringSubmatch(r.Path, -1) {
		names = append(names, found[1])
	}
	return names
}

// canHaveBody reports whether HTTP lets clients send a body to the route.
func (r Route) canHaveBody() bool { return r.Method != http.MethodGet && r.Method != http.MethodHead }
