package edge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"
	"strings"
	"unicode"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/web"
)

// Authenticator checks the tokens of all routes.
type Authenticator interface{ web.Authenticator }

// CustomAuthenticator is the authenticator that a program supplies in gatewayfx.Options.
type CustomAuthenticator interface{ web.Authenticator }

// WrapCustomAuthenticator protects the gateway from mistakes in a program's authenticator.
func WrapCustomAuthenticator(custom CustomAuthenticator, log *slog.Logger) (Authenticator, error) {
	if custom == nil {
		return nil, errors.New("the constructor in gatewayfx.Options.Authenticator returned nil")
	}
	return validatingAuthenticator{custom, log}, nil
}

// validatingAuthenticator validates the principals and errors that a program's authenticator returns.
type validatingAuthenticator struct {
	custom web.Authenticator
	log    *slog.Logger
}

var errInvalidToken = status.New(status.Unauthenticated, "invalid_token", "the token is not valid")

// WrapIdentify protects the gateway from mistakes in a program's gatewayfx.Options.Identify, which may be nil.
func WrapIdentify(identify func(*http.Request) (contract.Principal, error), log *slog.Logger) func(*http.Request) (contract.Principal, error) {
	if identify == nil {
		return nil
	}
	return func(r *http.Request) (contract.Principal, error) {
		return validatingAuthenticator{log: log}.validate(r.Context(), func() (contract.Principal, error) {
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
	principal, err := c.validate(ctx, func() (contract.Principal, error) { return c.custom.Authenticate(ctx, token) })
	if err == nil && principal.Subject == "" {
		err = errInvalidToken.WithCause(errors.New("the program's authenticator returned a principal without a Subject"))
	}
	return principal, err
}

// validate calls the program's code. It recovers from a panic, because streams also call it from a timer, where a panic would end the
// process.
func (c validatingAuthenticator) validate(ctx context.Context, authenticate func() (contract.Principal, error)) (principal contract.Principal, err error) {
	defer func() {
		if p := recover(); p != nil {
			principal, err = contract.Principal{}, c.internalError(ctx, fmt.Errorf("panic: %v\n%s", p, debug.Stack()))
		}
	}()
	principal, err = authenticate()
	switch {
	case err != nil:
		return contract.Principal{}, c.translateError(ctx, err)
	case principal.Subject == "":
		return contract.Principal{}, nil
	case principal.Module():
		return contract.Principal{}, errInvalidToken.WithCause(fmt.Errorf("the program's authenticator returned the subject %.60q, which is reserved for modules", principal.Subject))
	}
	return principal.WithSignature(contract.Signature{}), nil
}

// translateError turns an error of the authenticator into one for the client. For example, NotFound becomes an invalid token, because
// a 404 would suggest that the route does not exist.
func (c validatingAuthenticator) translateError(ctx context.Context, err error) error {
	e := status.From(err)
	if raised, ok := errors.AsType[huma.StatusError](err); ok && e.Code == status.Internal {
		e = status.New(status.FromHTTP(raised.GetStatus()), "", "%s", raised.Error())
	}
	switch e.Code {
	case status.NotFound, status.Invalid, status.Malformed:
		return errInvalidToken.WithCause(err)
	case status.Internal:
		return c.internalError(ctx, err)
	default:
		return e
	}
}

func (c validatingAuthenticator) internalError(ctx context.Context, err error) error {
	c.log.ErrorContext(ctx, "the program's authenticator failed", "err", err, "hint", "for a bad token, return a status.Unauthenticated error")
	return status.New(status.Internal, "", "internal error")
}
