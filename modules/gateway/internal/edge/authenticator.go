package edge

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"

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

// Authenticate calls the program's authenticator. It recovers from a panic, because streams also call it from a timer, where a panic
// would end the process.
func (c validatingAuthenticator) Authenticate(ctx context.Context, token string) (principal contract.Principal, err error) {
	defer func() {
		if p := recover(); p != nil {
			principal, err = contract.Principal{}, c.internalError(ctx, fmt.Errorf("panic: %v\n%s", p, debug.Stack()))
		}
	}()
	principal, err = c.custom.Authenticate(ctx, token)
	switch {
	case err != nil:
		return contract.Principal{}, c.translateError(ctx, err)
	case principal.Subject == "":
		return contract.Principal{}, errInvalidToken.WithCause(errors.New("the program's authenticator returned a principal without a Subject"))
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
