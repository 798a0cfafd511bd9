package httpapi_test

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/status"
	"holon/transport/web"
)

// tokenFaults returns an API that refuses tokens according to their names, and its recorder.
func tokenFaults(t *testing.T) (*testAPI, *httpapi.Recorder) {
	recorder := httpapi.NewRecorder(0)
	refusals := map[string]*status.Error{
		"bad":     status.New(status.Unauthenticated, "invalid_token", `the token is "bent" \ ü`).WithCause(errors.New("issuer shop")),
		"expired": status.New(status.Unauthenticated, "token_expired", "the token has expired"),
		"away":    status.New(status.Unavailable, "", "nobody can tell"),
	}
	return newTestAPI(t, func(a *web.API) {
		r := public("GET", "/books")
		r.Access = web.SignedIn
		web.Add(a, r, ok)
	}, func(p *httpapi.Params) {
		p.Recorder = recorder
		p.Auth = authFunc(func(_ context.Context, token string) (contract.Principal, error) {
			if err := refusals[token]; err != nil {
				return contract.Principal{}, err
			}
			return contract.Principal{Subject: "u1"}, nil
		})
	}), recorder
}

func TestClientLearnsWhatIsWrongWithItsToken(t *testing.T) {
	t.Parallel()
	e, _ := tokenFaults(t)
	for _, row := range []struct {
		authorization string
		code          int
		challenge     string
	}{
		{"", 401, `Bearer realm="holon"`},
		{"Basic YTpi", 401, `Bearer realm="holon"`},
		{"t0k.en", 401, `Bearer realm="holon", error="invalid_request", error_description="the Authorization header is not a bearer token"`},
		{"Bearer a b", 401, `Bearer realm="holon", error="invalid_request", error_description="the Authorization header is not a bearer token"`},
		{"Bearer bad", 401, `Bearer realm="holon", error="invalid_token", error_description="the token is 'bent' ? ?"`},
		{"Bearer expired", 401, `Bearer realm="holon", error="invalid_token", error_description="the token has expired"`},
		{"Bearer away", 503, ""},
		{"Bearer good", 204, ""},
	} {
		w := e.do(t, "GET", "/books", nil, "Authorization", row.authorization)
		require.Equal(t, row.code, w.Code, row.authorization)
		require.Equal(t, row.challenge, w.Header().Get("WWW-Authenticate"), row.authorization)
	}
}

func TestOperatorLearnsWhyATokenWasRefused(t *testing.T) {
	t.Parallel()
	e, recorder := tokenFaults(t)
	e.refused(t, 401, "GET", "/books", nil)
	require.Empty(t, recorder.List(httpapi.Filter{}), "there was no token")
	e.refused(t, 401, "GET", "/books", nil, "Authorization", "Bearer expired")
	require.Empty(t, e.log.String(), "tokens expire all the time")
	for range 30 {
		told := e.refused(t, 401, "GET", "/books", nil, "Authorization", "Bearer bad")
		require.NotContains(t, told.Detail, "issuer")
	}
	require.Contains(t, e.log.String(), `msg="token refused" route=/books why="the token is \"bent\" \\ ü: issuer shop"`)
	require.Less(t, len(e.log.String()), 3000, "anybody can fill it")
	kept := recorder.List(httpapi.Filter{Kind: httpapi.Refused})
	require.Len(t, kept, 31)
	require.Equal(t, `the token is "bent" \ ü: issuer shop`, kept[0].Why)
	require.Equal(t, "invalid_token", kept[0].Code)
	require.Equal(t, "token_expired", kept[30].Code)
}
