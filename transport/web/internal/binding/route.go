package binding

import (
	"fmt"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
)

// Route is the part of a route's declaration that decides where its input comes from.
type Route struct {
	Method, Path string
	// Keyed is true if the route accepts an Idempotency-Key.
	Keyed bool
}

func (r Route) String() string { return r.Method + " " + r.Path }

var placeholderPattern = regexp.MustCompile(`\{([^}.$]+)`)

// Placeholders returns the names in braces in the route's path.
func (r Route) Placeholders() (names []string) {
	for _, found := range placeholderPattern.FindAllStringSubmatch(r.Path, -1) {
		names = append(names, found[1])
	}
	return names
}

// canHaveBody reports whether HTTP lets clients send a body to the route.
func (r Route) canHaveBody() bool { return r.Method != http.MethodGet && r.Method != http.MethodHead }

// UnreadPlaceholders returns the placeholders of the path that no field of a struct names in its tag path.
func (r Route) UnreadPlaceholders(fields []reflect.StructField) []string {
	return slices.DeleteFunc(r.Placeholders(), func(name string) bool {
		return slices.ContainsFunc(fields, func(f reflect.StructField) bool { return f.Tag.Get("path") == name })
	})
}

// PathParam describes a placeholder that no field reads, for the OpenAPI document.
func PathParam(name string) *huma.Param {
	return &huma.Param{Name: name, In: "path", Required: true, Schema: &huma.Schema{Type: huma.TypeString}}
}

// ColonName returns the name in a segment such as ":id", which other routers take for a placeholder. It returns "" if there is none.
func (r Route) ColonName() string {
	_, rest, _ := strings.Cut(r.Path, "/:")
	name, _, _ := strings.Cut(rest, "/")
	return name
}

func (r Route) missingPlaceholderHint(f reflect.StructField) string {
	return fmt.Sprintf("nothing fills the field: add the placeholder {%s} to the path, or remove the tag path", f.Tag.Get("path"))
}

func (r Route) missingBodyHint() string {
	return "nothing fills the field, because a " + r.Method + " has no body: give it the tag path, query or header"
}
