package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// dialect is how an API takes tokens and writes errors. Functions that get only a request find it in the context.
type dialect struct {
	// schemes are those of the Authorization header. Hints name the first.
	schemes []string
	realm   string
	// signIn says that the API has the route signInRoute.
	signIn bool
	// cookies is nil where tokens come in no cookie.
	cookies *cookies
	errors  ErrorFormat
	log     *slog.Logger
}

const (
	bearer      = "Bearer"
	signInRoute = "POST /sessions"
)

// standard is the dialect of a context that names none.
var standard = dialect{schemes: []string{bearer}, realm: "holon", signIn: true}

func newDialect(p Params) (*dialect, error) {
	d := standard
	if len(p.Schemes) > 0 {
		d.schemes, d.realm = slices.Clone(p.Schemes), strings.Map(plain, cmp.Or(p.Title, d.realm))
	}
	for _, scheme := range d.schemes {
		if !httpguts.ValidHeaderFieldName(scheme) {
			return nil, fmt.Errorf("the gateway's Schemes must be single words, such as Bearer or Token, not %q", scheme)
		}
	}
	d.errors, d.log = p.Errors, p.Log
	var err error
	d.cookies, err = newCookies(p.Cookie)
	return &d, errors.Join(err, d.errors.check())
}

// custom reports whether the program has chosen any of it.
func (d *dialect) custom() bool {
	return d.cookies != nil || d.errors.body != nil || d.realm != standard.realm || !slices.Equal(d.schemes, standard.schemes)
}

type dialectKey struct{}

func dialectOf(ctx context.Context) *dialect {
	if d, ok := ctx.Value(dialectKey{}).(*dialect); ok {
		return d
	}
	return &standard
}

// attach returns the request with the dialect in its context.
func (d *dialect) attach(r *http.Request) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), dialectKey{}, d))
}
