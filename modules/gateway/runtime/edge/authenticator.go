package edge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime/debug"
	"strings"
	"time"
	"unicode"

	"holon/transport/contract"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/status"
)

// Authenticator checks the tokens of all routes.
type Authenticator interface{ httpapi.Authenticator }

// CustomAuthenticator is the authenticator that a program supplies in gatewayfx.Options.
type CustomAuthenticator interface{ httpapi.Authenticator }

// WrapCustomAuthenticator protects the gateway from mistakes in a program's authenticator.
func WrapCustomAuthenticator(custom CustomAuthenticator) (Authenticator, error) {
	if custom == nil {
		return nil, errors.New("the constructor in gatewayfx.Options.Authenticator returned nil")
	}
	return validatingAuthenticator{custom}, nil
}

// validatingAuthenticator validates the principals that a program's authenticator returns. Package web interprets its errors.
type validatingAuthenticator struct{ custom httpapi.Authenticator }

var errInvalidToken = status.New(status.Unauthenticated, "invalid_token", "the token is not valid")

// WrapIdentify protects the gateway from mistakes in a program's gatewayfx.Options.Identify, which may be nil.
func WrapIdentify(identify func(*http.Request) (contract.Principal, error)) func(*http.Request) (contract.Principal, error) {
	if identify == nil {
		return nil
	}
	return func(r *http.Request) (contract.Principal, error) {
		return validatePrincipal(func() (contract.Principal, error) {
			p, err := identify(r)
			return p, cmp.Or(err, checkFitsHeaders(p))
		})
	}
}

// checkFitsHeaders refuses a principal that would reach a handler as another one, because it travels in headers.
func checkFitsHeaders(p contract.Principal) error {
	for separator, values := range map[string][]string{"": {p.Subject, p.Key}, ",": p.Roles, " ": p.Scopes} {
		for _, v := range values {
			if strings.ContainsAny(v, separator) || strings.TrimSpace(v) != v || strings.ContainsFunc(v, unicode.IsControl) {
				return fmt.Errorf("the principal has the value %.60q: encode commas in a role, spaces in a scope or around a value, and control characters", v)
			}
		}
	}
	return nil
}

// Authenticate calls the program's authenticator.
func (c validatingAuthenticator) Authenticate(ctx context.Context, token string) (contract.Principal, error) {
	principal, err := validatePrincipal(func() (contract.Principal, error) { return c.custom.Authenticate(ctx, token) })
	if err == nil && principal.Subject == "" {
		err = errInvalidToken.WithCause(errors.New("the program's authenticator returned a principal without a Subject"))
	}
	return principal, err
}

// validatePrincipal calls the program's code. It recovers from a panic, because streams also call it from a timer, where a panic would
// end the process.
func validatePrincipal(authenticate func() (contract.Principal, error)) (principal contract.Principal, err error) {
	defer func() {
		if p := recover(); p != nil {
			principal, err = contract.Principal{}, fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
	}()
	principal, err = authenticate()
	switch {
	case err != nil:
		return contract.Principal{}, err
	case principal.Subject == "":
		return contract.Principal{}, nil
	case principal.Module():
		return contract.Principal{}, errInvalidToken.WithCause(fmt.Errorf("the program's authenticator returned the subject %.60q, which is reserved for modules", principal.Subject))
	}
	principal.SignedInAt = principal.SignedInAt.UTC().Truncate(time.Second) // as a module on another node gets it
	return principal.WithSignature(contract.Signature{}), nil
}
