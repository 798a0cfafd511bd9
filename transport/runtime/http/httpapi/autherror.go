package httpapi

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/status"
)

var (
	errInvalidToken = status.New(status.Unauthenticated, "invalid_token", "the token is not valid")
	errAuthTimeout  = status.New(status.Unavailable, "sign_in_unchecked", "the sign-in could not be checked in time").
			With(status.DetailHint, "the limit is the route's timeout, which is gateway.request_timeout by default")
	errAuthOutage = status.New(status.Unavailable, "sign_in_unchecked", "the sign-in cannot be checked: a database or service that the check needs has failed")
)

// classifyAuthError decides what it means that Params.Identify or an Authenticator has returned err. ctx is the context of that check.
// The result is nil or the error for the client, and is one of three kinds:
//   - The credentials are refused (isAuthRefusal). The request has no user.
//   - The credentials could not be checked (isAuthOutage). The request may have a user, so it must not run without one.
//   - The cause is unknown, as with a plain error. A stale cookie is a common cause, so a public route runs without a user, and the
//     client can sign in again. An outage is possible too, so a keyed write fails, and an open stream does not end at once.
func classifyAuthError(ctx context.Context, log *slog.Logger, err error) error {
	if err == nil {
		return nil
	}
	e := status.From(err)
	if raised, ok := errors.AsType[huma.StatusError](err); ok && e.Code == status.Internal {
		e = status.New(status.FromHTTP(raised.GetStatus()), "", "%s", raised.Error())
	}
	switch {
	case e.Code == status.Unavailable, e.Code == status.Exhausted:
		return e
	case errors.Is(ctx.Err(), context.Canceled):
		return status.From(ctx.Err())
	case ctx.Err() != nil, e.Code == status.DeadlineExceeded: // an interrupted check may return any error
		return errAuthTimeout.WithCause(err)
	case e.Code == status.Canceled, e.Code == status.StorageFull, e.Code == status.Unimplemented:
		return errAuthOutage.WithCause(err)
	case e.Code == status.NotFound, e.Code == status.Invalid, e.Code == status.Malformed, isMissingSession(err):
		return errInvalidToken.WithCause(err) // a 404 would suggest that the route does not exist
	case e.Code != status.Internal:
		return e
	case isNetworkError(err), isDatabaseFailure(err):
		log.ErrorContext(ctx, "the program's authenticator failed", "err", err)
		return errAuthOutage.WithCause(err)
	default:
		log.ErrorContext(ctx, "the program's authenticator failed", "err", err,
			"hint", "return status.Unauthenticated for a bad token or session, and status.Unavailable for an outage")
		return status.New(status.Internal, "", "internal error")
	}
}

// isAuthRefusal reports whether a result of classifyAuthError means that the credentials are missing or refused.
func isAuthRefusal(err error) bool {
	code := status.CodeOf(err)
	return code == status.Unauthenticated || code == status.PermissionDenied
}

// isAuthOutage reports whether a result of classifyAuthError means that the credentials could not be checked.
func isAuthOutage(err error) bool {
	code := status.CodeOf(err)
	return code == status.Unavailable || code == status.Exhausted || code == status.Canceled
}

// isMissingSession reports whether err is a plain error which says that a cookie or its row does not exist.
func isMissingSession(err error) bool {
	return status.CodeOf(err) == status.Internal && (errors.Is(err, http.ErrNoCookie) || errors.Is(err, sql.ErrNoRows))
}

// isNetworkError reports whether err comes from a connection or an HTTP client. A test for net.Error alone would also match a missing
// file and a malformed URL, which a stale cookie can cause.
func isNetworkError(err error) bool {
	if e, ok := errors.AsType[*url.Error](err); ok {
		return e.Op != "parse"
	}
	_, isOpError := errors.AsType[*net.OpError](err)
	_, isDNSError := errors.AsType[*net.DNSError](err)
	netErr, isNetError := errors.AsType[net.Error](err)
	return isOpError || isDNSError || (isNetError && netErr.Timeout())
}

// sqlStateError is implemented by the errors of pgx and lib/pq.
type sqlStateError interface {
	error
	SQLState() string
}

// dataExceptionClass begins the SQLSTATE for a bad value, such as a malformed cookie that a query compares with a UUID.
const dataExceptionClass = "22"

// isDatabaseFailure reports whether err comes from a database or its driver, and is not caused by a value in the query.
func isDatabaseFailure(err error) bool {
	if e, ok := errors.AsType[sqlStateError](err); ok {
		return !strings.HasPrefix(e.SQLState(), dataExceptionClass)
	}
	return errors.Is(err, driver.ErrBadConn) || errors.Is(err, sql.ErrConnDone)
}
