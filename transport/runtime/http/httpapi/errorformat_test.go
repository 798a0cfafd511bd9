package httpapi_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/http/httpapi"
	"holon/transport/status"
	"holon/transport/web"
)

type faults struct {
	Errors map[string][]string `json:"errors"`
}

// asFaults lists the rule that each field has broken, or else the code.
func asFaults(p *httpapi.Params) {
	p.Errors = web.ErrorsAs(func(_ *http.Request, p *web.Problem) faults {
		out := faults{map[string][]string{}}
		for _, f := range p.Errors {
			f.Message = cmp.Or(f.Rule(), f.Message) // which must not change its Field
			out.Errors[f.Field()] = append(out.Errors[f.Field()], f.Message)
		}
		switch {
		case errors.Is(p, web.ErrNoToken):
			out.Errors["token"] = []string{"missing"}
		case p.Code == "moved":
			p.Status = http.StatusGone
			out.Errors["to"] = []string{p.Details["to"]}
		case p.Code == "fatal":
			panic("in the program's function")
		case len(p.Errors) == 0:
			out.Errors["code"] = []string{p.Code}
		}
		return out
	})
}

type signUpIn struct {
	Page int `query:"page" minimum:"1"`
	Body struct {
		User struct {
			Name  string   `json:"name" minLength:"1" maxLength:"5"`
			Email string   `json:"email" format:"email"`
			Tags  []string `json:"tags,omitempty" maxItems:"1"`
			Plan  string   `json:"plan,omitempty" enum:"free,paid"`
			Pin   string   `json:"pin,omitempty" pattern:"^[0-9]+$"`
		} `json:"user"`
	}
}

func TestEveryErrorHasTheProgramsBody(t *testing.T) {
	t.Parallel()
	e := newTestAPI(t, func(a *web.API) {
		signUp := public("POST", "/users")
		signUp.MaxBody = 200
		web.Add(a, signUp, func(context.Context, *signUpIn) (*struct{}, error) {
			return nil, status.New(status.Conflict, "", "no").WithField("email", "is taken").WithField("email", "is odd")
		})
		web.Add(a, web.Route{Method: "GET", Path: "/me", ID: "me"}, echoCaller)
		web.Add(a, public("GET", "/panic"), func(context.Context, *struct{}) (*struct{}, error) { panic("oh") })
		web.Add(a, public("GET", "/moved"), fails(status.New(status.NotFound, "moved", "gone").With("to", "/there")))
		web.Add(a, public("GET", "/fatal"), fails(status.New(status.NotFound, "fatal", "gone")))
		web.Add(a, public("GET", "/often"), fails(status.New(status.Exhausted, "", "slow down")))
		web.Add(a, public("GET", "/huma"), fails(huma.Error402PaymentRequired("pay")))
	}, withPeople, asFaults)
	for _, c := range []struct {
		request, body, token string
		status               int
		want                 string
	}{
		{"POST /users", `{"user":{"name":"Ada","email":"a@b.c"}}`, "", 409, `{"email":["is taken","is odd"]}`},
		{"POST /users", `{"user":{"name":""}}`, "", 422, `{"name":["minLength"],"email":["required"]}`},
		{"POST /users?page=0", `{"user":{"name":"Augusta","email":"x","tags":[1,"a"],"plan":"x","pin":"x","age":1}}`, "", 422,
			`{"page":["minimum"],"name":["maxLength"],"email":["format"],"tags":["type","maxItems"],"plan":["enum"],"pin":["pattern"],"age":["additionalProperties"]}`},
		{"POST /users?x=1", `{}`, "", 422, `{"x":["additionalProperties"]}`},
		{"POST /users", ``, "", 400, `{"code":["malformed"]}`},
		{"POST /users", strings.Repeat(" ", 201), "", 413, `{"code":["too_large"]}`},
		{"GET /users", "", "", 405, `{"code":["method_not_allowed"]}`},
		{"GET /none", "", "", 404, `{"code":["no_route"]}`},
		{"GET /me", "", "", 401, `{"token":["missing"]}`},
		{"GET /me", "", "Bearer old", 401, `{"code":["token_expired"]}`},
		{"GET /me", "", "Bearer a b", 401, `{"code":["unauthenticated"]}`},
		{"GET /panic", "", "", 500, `{"code":["internal"]}`},
		{"GET /moved", "", "", 410, `{"to":["/there"]}`},
		{"GET /often", "", "", 429, `{"code":["exhausted"]}`},
		{"GET /huma", "", "", 402, `{"code":["payment_required"]}`},
	} {
		method, target, _ := strings.Cut(c.request, " ")
		w := e.do(t, method, target, textBody(c.body), "Authorization", c.token)
		require.Equal(t, c.status, w.Code, c.request)
		require.Equal(t, []string{"application/json"}, w.Header()["Content-Type"], c.request)
		require.JSONEq(t, `{"errors":`+c.want+`}`, w.Body.String(), c.request)
	}
	require.Equal(t, []string{"1"}, e.do(t, "GET", "/often", nil).Header()["Retry-After"])
	e.refused(t, http.StatusNotFound, "GET", "/fatal", nil)
	require.Contains(t, e.log.String(), "in the program's function")
	require.NotContains(t, string(e.Document()), "roblem")
}

func TestErrorsBeforeRoutingHaveTheProgramsBody(t *testing.T) {
	t.Parallel()
	e := newTestAPI(t, func(*web.API) {}, asFaults, func(p *httpapi.Params) { p.Admission = new(fakeAdmission) })
	s, p := serve(t, e, e.limits)
	defer func() { require.NoError(t, s.Shutdown(context.WithoutCancel(t.Context()))) }()
	for request, code := range map[string]string{
		"GET / HTTP/1.1\r\nHost: h\r\n\r\n": "crowded",
		"nonsense\r\n\r\n":                  "malformed",
		"POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n": "malformed",
	} {
		c := p.dial(t)
		c.send(request)
		r, body := c.receive()
		require.Equal(t, "application/json", r.Header.Get("Content-Type"), request)
		require.JSONEq(t, `{"errors":{"code":["`+code+`"]}}`, body, request)
		require.NoError(t, c.Close())
	}
}

type outOfStock struct {
	Code string `json:"code"`
	SKU  string `json:"sku"`
	Left int    `json:"left"`
}

func (outOfStock) Error() string           { return "too few are left" }
func (outOfStock) GetStatus() int          { return http.StatusLocked }
func (outOfStock) GetHeaders() http.Header { return http.Header{"X-Left": {"2"}} }

func TestErrorsOfHuma(t *testing.T) {
	t.Parallel()
	var err error
	recorder := httpapi.NewRecorder(time.Hour)
	e := newTestAPI(t, func(a *web.API) {
		web.Add(a, public("GET", "/x"), func(context.Context, *struct{}) (*struct{}, error) { return nil, err })
	}, func(p *httpapi.Params) { p.Recorder, p.Schemes = recorder, []string{"Token"} })
	secret := &huma.ErrorDetail{Location: "body.pin", Message: "is wrong", Value: "s3cret"}
	for _, c := range []struct {
		err          error
		status       int
		want, header string
	}{
		{huma.Error404NotFound("no such book"), 404, `{"code":"not_found","detail":"no such book"}`, ""},
		{fmt.Errorf("wrapped: %w", huma.Error400BadRequest("mine", secret, nil)), 400,
			`{"code":"malformed","detail":"mine","errors":[{"location":"body.pin","message":"is wrong"}]}`, ""},
		{&huma.ErrorModel{Status: 422, Detail: "made early", Errors: []*huma.ErrorDetail{secret}}, 422,
			`{"code":"invalid","detail":"made early","errors":[{"location":"body.pin","message":"is wrong"}]}`, ""},
		{huma.ErrorWithHeaders(huma.Error410Gone("gone"), http.Header{"Link": {"</new>"}}), 410, `{"code":"gone","detail":"gone"}`, "Link: </new>"},
		{huma.ErrorWithHeaders(status.New(status.Exhausted, "", "wait"), http.Header{"Retry-After": {"9"}}), 429, `{"code":"exhausted","detail":"wait"}`, "Retry-After: 9"},
		{huma.Error401Unauthorized("who?"), 401, `{"code":"unauthenticated","detail":"who?"}`, `WWW-Authenticate: Token realm="test"`},
		{outOfStock{"out_of_stock", "b1", 2}, 423, `{"code":"out_of_stock","detail":"too few are left","sku":"b1","left":2}`, "X-Left: 2"},
		{huma.Error500InternalServerError("no list", errors.New("table books is locked")), 500, `{"code":"internal","detail":"no list"}`, ""},
		{huma.Error502BadGateway("no quote", errors.New("key k1 is refused"), secret), 502,
			`{"code":"bad_gateway","detail":"no quote","errors":[{"location":"body.pin","message":"is wrong"}]}`, ""},
		{status.Wrap(outOfStock{}), 500, `{"code":"internal","detail":"internal error"}`, "X-Left: "},
	} {
		err = c.err
		w := e.do(t, "GET", "/x", nil)
		require.Equal(t, c.status, w.Code, c.want)
		require.Equal(t, "application/problem+json", w.Header().Get("Content-Type"))
		var got map[string]any
		require.NoError(t, json.Unmarshal(w.Body.Bytes(), &got))
		require.Len(t, got["trace_id"], 32)
		for _, name := range []string{"type", "title", "status", "trace_id"} {
			delete(got, name)
		}
		remainder, _ := json.Marshal(got)
		require.JSONEq(t, c.want, string(remainder))
		name, value, _ := strings.Cut(c.header, ": ")
		require.Equal(t, value, strings.Join(w.Header().Values(name), "|"))
	}
	kinds := map[int]string{}
	for _, q := range recorder.List(httpapi.Filter{}) {
		kinds[q.Status] = q.Kind
	}
	require.Equal(t, map[int]string{401: httpapi.Refused, 429: httpapi.Failed, 500: httpapi.Failed, 502: httpapi.Failed}, kinds)
	require.Contains(t, e.log.String(), "table books is locked")
	require.Contains(t, e.log.String(), "key k1 is refused")

	err = huma.Status304NotModified()
	w := e.do(t, "GET", "/x", nil)
	require.Equal(t, []any{304, 0}, []any{w.Code, w.Body.Len()})
}

func TestSchemes(t *testing.T) {
	t.Parallel()
	routes := func(a *web.API) {
		web.Add(a, web.Route{Method: "GET", Path: "/me", ID: "me", NeedsToken: true}, echoCaller)
		web.Add(a, web.Route{Method: "GET", Path: "/feed", ID: "feed", Access: web.Public, Knows: true}, echoCaller)
		web.AddStream(a, web.Route{Method: "GET", Path: "/live", ID: "live"}, "text/event-stream", func(context.Context, *struct{}) (func(*web.Stream), error) {
			return func(s *web.Stream) { _, _ = io.WriteString(s, "data: 1\n\n") }, nil
		})
	}
	e := newTestAPI(t, routes, withPeople, func(p *httpapi.Params) { p.Schemes = []string{"Token", "Key"} })
	require.JSONEq(t, `"ada:ada"`, e.do(t, "GET", "/me", nil, "Authorization", "token ada").Body.String())
	require.JSONEq(t, `"ada:"`, e.do(t, "GET", "/feed", nil, "Authorization", "Key ada").Body.String())
	require.Equal(t, "data: 1\n\n", e.do(t, "GET", "/live?access_token=ada", nil).Body.String())
	w := e.do(t, "GET", "/me", nil, "Authorization", "Bearer ada")
	require.Equal(t, `Token realm="test", Key realm="test"`, w.Header().Get("WWW-Authenticate"))
	require.Equal(t, "send Authorization: Token TOKEN", problemOf(t, 401, w).Hint)

	// Without the route, nothing names it.
	require.Equal(t, "send it as Authorization: Token TOKEN", e.refused(t, 401, "GET", "/me", nil).Hint)
	require.Equal(t, "sign in again", e.refused(t, 401, "GET", "/me", nil, "Authorization", "Token old").Hint)
	require.NotContains(t, string(e.Document()), "/sessions")
	e = newTestAPI(t, func(a *web.API) { routes(a); web.Add(a, public("POST", "/sessions"), ok) }, withPeople)
	require.Equal(t, "get one from POST /sessions and send it as Authorization: Bearer TOKEN", e.refused(t, 401, "GET", "/me", nil).Hint)

	require.ErrorContains(t, refusedParams(t, httpapi.Params{Schemes: []string{"Token "}}), "single words")
}

func TestLenientRoutes(t *testing.T) {
	t.Parallel()
	type in struct {
		Body struct {
			Title string `json:"title" maxLength:"5"`
			Parts []struct {
				N int64 `json:"n"`
			} `json:"parts,omitempty"`
			Notes map[string]string `json:"notes,omitempty"`
		}
		RawBody []byte
	}
	var got in
	keep := func(_ context.Context, i *in) (*struct{}, error) { got = *i; return nil, nil }
	e := newTestAPI(t, func(a *web.API) {
		r := public("POST", "/hook")
		r.Lenient = true
		web.Add(a, r, keep)
		web.Add(a, public("POST", "/strict"), keep)
	})
	const body = `{"title":"ok", "Title":"far too long", "x":{}, "parts":[{"n":9007199254740993,"y":1}], "notes":{"a":"<"}}`
	w := e.do(t, "POST", "/hook?utm=1", textBody(body), "Content-Type", "application/json")
	require.Equal(t, http.StatusNoContent, w.Code, "%s", w.Body)
	require.Equal(t, "{ok [{9007199254740993}] map[a:<]}", fmt.Sprint(got.Body), "an unknown member reaches no field")
	require.Equal(t, body, string(got.RawBody), "as it was signed") //nolint:testifylint // the bytes count
	e.refused(t, 422, "POST", "/hook", textBody(`{"title":"far too long","x":1}`))
	e.refused(t, 400, "POST", "/hook", textBody(`{"title":"ok","x":1} {}`))
	e.refused(t, 422, "POST", "/strict", textBody(body))
}
