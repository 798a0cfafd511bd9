package httpapi_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/calls/keyscope"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/status"
	"holon/transport/web"
)

// signInCheck is the part that an Identify function and an Authenticator have in common.
type signInCheck func(context.Context) (contract.Principal, error)

// signInMethods installs a check in each of the two ways. The requests of both have the header "Authorization: Bearer a".
var signInMethods = map[string]func(signInCheck) func(*httpapi.Params){
	"Identify": func(check signInCheck) func(*httpapi.Params) {
		return func(p *httpapi.Params) {
			p.Identify = func(r *http.Request) (contract.Principal, error) { return check(r.Context()) }
			p.Auth = authFunc(func(context.Context, string) (contract.Principal, error) { return contract.Principal{}, errBadToken })
		}
	},
	"token": func(check signInCheck) func(*httpapi.Params) {
		return func(p *httpapi.Params) {
			p.Auth = authFunc(func(ctx context.Context, _ string) (contract.Principal, error) { return check(ctx) })
		}
	},
}

var (
	errBadToken     = status.New(status.Unauthenticated, "", "the token is not valid")
	errSessionsDown = status.New(status.Unavailable, "", "the sessions are down")
)

// TestRepeatKeepsItsUser repeats a keyed write while the check is slow or failing. A module would do the work again for another
// principal, and would respond 422 to another hash of the request.
func TestRepeatKeepsItsUser(t *testing.T) {
	t.Parallel()
	type write struct {
		subject     string
		requestHash uint64
	}
	for method, install := range signInMethods {
		for _, knows := range []bool{true, false} {
			for name, row := range map[string]struct {
				delay      time.Duration
				err        error
				httpStatus int
			}{
				"slow":        {delay: 1500 * time.Millisecond, httpStatus: 204},
				"too slow":    {delay: time.Hour, httpStatus: 503},
				"unavailable": {err: errSessionsDown, httpStatus: 503},
				"unknown":     {err: errors.New("database is locked"), httpStatus: 500},
			} {
				t.Run(fmt.Sprintf("%s/Knows=%t/%s", method, knows, name), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						var writes []write
						e := newTestAPI(t, func(a *web.API) {
							r := public("POST", "/orders")
							r.Knows, r.Keyed = knows, true
							web.Add(a, r, func(ctx context.Context, _ *struct{}) (*struct{}, error) {
								web.OnceOf(ctx)
								writes = append(writes, write{contract.PrincipalOf(ctx).Subject, keyscope.Of(ctx).HTTP})
								return nil, nil
							})
						}, install(func(ctx context.Context) (contract.Principal, error) {
							if len(writes) == 0 {
								return ada, nil
							}
							select {
							case <-time.After(row.delay):
								return ada, row.err
							case <-ctx.Done():
								return contract.Principal{}, errors.New("the query was interrupted")
							}
						}))
						headers := []string{"Authorization", "Bearer a", "Idempotency-Key", "k"}
						require.Equal(t, 204, e.do(t, "POST", "/orders", nil, headers...).Code)
						repeat := e.do(t, "POST", "/orders", nil, headers...)
						if row.httpStatus == 204 {
							require.Equal(t, []write{writes[0], writes[0]}, writes)
						} else {
							require.Len(t, writes, 1)
						}
						require.Equal(t, row.httpStatus, repeat.Code)
						require.Equal(t, row.httpStatus == 503, repeat.Header().Get("Retry-After") == "1")
					})
				})
			}
		}
	}
}

// TestErrorsOfASignInCheck shows which errors let a public route run without a user, and what a route that needs a user responds.
func TestErrorsOfASignInCheck(t *testing.T) {
	t.Parallel()
	for method, install := range signInMethods {
		var checkErr error
		e := newTestAPI(t, func(a *web.API) {
			web.Add(a, web.Route{Method: "GET", Path: "/private", ID: "private"}, ok)
			web.Add(a, web.Route{Method: "GET", Path: "/public", ID: "public", Access: web.Public, Knows: true},
				func(ctx context.Context, _ *struct{}) (*struct{}, error) {
					require.True(t, contract.PrincipalOf(ctx).Anonymous())
					return nil, nil
				})
		}, install(func(context.Context) (contract.Principal, error) { return ada, checkErr }))
		for _, row := range []struct {
			err             error
			public, private int
		}{
			{errBadToken, 204, 401},
			{huma.Error401Unauthorized("sign in"), 204, 401},
			{status.New(status.NotFound, "", "no such session"), 204, 401},
			{status.New(status.PermissionDenied, "", "suspended"), 204, 403},
			{fmt.Errorf("session: %w", sql.ErrNoRows), 204, 401},
			{pgx.ErrNoRows, 204, 401},
			{http.ErrNoCookie, 204, 401},

			// A stale or malformed cookie can cause each of these.
			{errors.New("secret: bad signature"), 204, 500},
			{io.ErrUnexpectedEOF, 204, 500},
			{&url.Error{Op: "parse", URL: "secret", Err: url.EscapeError("%")}, 204, 500},
			{&fs.PathError{Op: "open", Path: "secret", Err: syscall.ENOENT}, 204, 500},
			{&pgconn.PgError{Code: "22P02"}, 204, 500},

			{errSessionsDown, 503, 503},
			{errSessionsDown.WithCause(sql.ErrNoRows), 503, 503},
			{status.New(status.Exhausted, "", "too many checks"), 429, 429},
			{context.DeadlineExceeded, 503, 503},
			{context.Canceled, 503, 503},
			{fmt.Errorf("secret: %w", &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}), 503, 503},
			{&url.Error{Op: "Get", URL: "secret", Err: io.EOF}, 503, 503},
			{driver.ErrBadConn, 503, 503},
			{&pgconn.PgError{Code: "57P01"}, 503, 503},
		} {
			checkErr = row.err
			for path, want := range map[string]int{"/public": row.public, "/private": row.private} {
				w := e.do(t, "GET", path, nil, "Authorization", "Bearer a")
				require.Equal(t, want, w.Code, "%s, %s: %v", method, path, row.err)
				require.NotContains(t, w.Body.String(), "secret")
			}
		}
		require.Contains(t, e.log.String(), "secret: dial: connection refused")
	}
}

func TestMissingSessionLeavesTheDecisionToTheToken(t *testing.T) {
	t.Parallel()
	e := newTestAPI(t, func(a *web.API) {
		web.Add(a, web.Route{Method: "GET", Path: "/private", ID: "private"}, ok)
	}, func(p *httpapi.Params) {
		p.Identify = func(*http.Request) (contract.Principal, error) { return contract.Principal{}, http.ErrNoCookie }
		p.Auth = authFunc(func(context.Context, string) (contract.Principal, error) { return ada, nil })
	})
	require.Equal(t, 204, e.do(t, "GET", "/private", nil, "Authorization", "Bearer a").Code)
}

func TestIdentifyThatHidesItsTimeout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := newTestAPI(t, func(a *web.API) {
			web.Add(a, web.Route{Method: "GET", Path: "/public", ID: "public", Access: web.Public, Knows: true}, ok)
		}, signInMethods["Identify"](func(ctx context.Context) (contract.Principal, error) {
			<-ctx.Done()
			return contract.Principal{}, nil
		}))
		require.Equal(t, "sign_in_unchecked", e.refused(t, 503, "GET", "/public", nil).Code)
	})
}

func TestOutageSparesRequestsWithoutAToken(t *testing.T) {
	t.Parallel()
	e := newTestAPI(t, func(a *web.API) {
		web.Add(a, web.Route{Method: "POST", Path: "/orders", ID: "order", Access: web.Public, Knows: true, Keyed: true, Alone: true},
			func(ctx context.Context, _ *struct{}) (*struct{}, error) {
				web.OnceOf(ctx)
				return nil, nil
			})
	}, signInMethods["token"](func(context.Context) (contract.Principal, error) { return contract.Principal{}, errSessionsDown }))
	require.Equal(t, 204, e.do(t, "POST", "/orders", nil, "Idempotency-Key", "k").Code)
	require.Equal(t, 204, e.do(t, "POST", "/orders", nil, "Idempotency-Key", "k", "Authorization", "Basic YTpi").Code)
	e.refused(t, 503, "POST", "/orders", nil, "Authorization", "Bearer a")

	var document struct {
		Paths map[string]map[string]struct{ Responses map[string]any }
	}
	require.NoError(t, json.Unmarshal(e.do(t, "GET", "/openapi.json", nil).Body.Bytes(), &document))
	require.Contains(t, document.Paths["/orders"]["post"].Responses, "503")
}

// TestStreamEndsWithoutAUser opens a stream, after which every check fails.
func TestStreamEndsWithoutAUser(t *testing.T) {
	t.Parallel()
	for method, install := range signInMethods {
		for err, want := range map[error]time.Duration{
			sql.ErrNoRows:           3 * time.Second,
			errSessionsDown:         time.Minute,
			errors.New("no reason"): time.Minute,
		} {
			t.Run(method+"/"+err.Error(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					began := time.Now()
					e := newTestAPI(t, func(a *web.API) {
						web.AddStream(a, web.Route{Method: "GET", Path: "/feed", ID: "feed"}, "text/event-stream",
							func(context.Context, *struct{}) (func(*web.Stream), error) {
								return func(s *web.Stream) { _ = s.Wait(nil, time.Hour) }, nil
							})
					}, install(func(context.Context) (contract.Principal, error) {
						if time.Since(began) == 0 {
							return ada, nil
						}
						return contract.Principal{}, err
					}))
					require.Equal(t, 200, e.do(t, "GET", "/feed", nil, "Authorization", "Bearer a").Code)
					require.Equal(t, want, time.Since(began))
				})
			})
		}
	}
}
