package gateway_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/stretchr/testify/require"

	"holon/configs"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
	"holon/transport/web"
)

// badge is the request and the reply of the module badges, which knows who wears one.
type badge struct {
	Text string `json:"text"`
}

type badgeReader func(context.Context, badge) (badge, error)

type uploadIn struct {
	RawBody huma.MultipartFormFiles[struct {
		Photo huma.FormFile `form:"photo" contentType:"image/png"`
	}]
}

func badges() modules.Module {
	read := contract.Method[badge, badge]{Name: "badges.read", Idempotent: true, Callers: []contract.Caller{contract.Gateway}}
	return modules.New(contract.Contract{Module: "badges", Major: 1, Methods: []contract.Described{read}},
		modules.Serve(func(l rpc.Link) badgeReader { return badgeReader(rpc.Bind(l, read)) }, func() []rpc.Handler {
			return []rpc.Handler{rpc.Handle(read, func(_ context.Context, b badge) (badge, error) {
				if b.Text == "lost" {
					return badge{}, status.New(status.NotFound, "", "no such badge").WithField("text", "is unknown")
				}
				return b, nil
			})}
		}),
		modules.Routes(func(a *web.API, read badgeReader) {
			web.Add(a, web.Route{Method: "POST", Path: "/badges", ID: "read-badge"}, func(ctx context.Context, in *struct{ Body badge }) (*struct{ Body string }, error) {
				_, err := read(ctx, in.Body)
				return &struct{ Body string }{contract.PrincipalOf(ctx).Subject}, err
			})
			web.Add(a, web.Route{Method: "PUT", Path: "/photo", ID: "put-photo", Roles: []string{"staff"}},
				func(context.Context, *uploadIn) (*struct{}, error) { return nil, nil })
		}))
}

type badgeAuth struct {
	read    badgeReader
	builtin web.Authenticator
}

func (a badgeAuth) Authenticate(ctx context.Context, token string) (contract.Principal, error) {
	text, ok := strings.CutPrefix(token, "badge-")
	if !ok {
		return a.builtin.Authenticate(ctx, token)
	}
	if text == "panic" {
		panic("in the authenticator")
	}
	b, err := a.read(ctx, badge{text})
	return contract.Principal{Subject: b.Text}, err
}

type ownError struct {
	Errors []string `json:"errors"`
}

func ownOptions() gatewayfx.Options {
	return gatewayfx.Options{
		Title: "Conduit", Schemes: []string{"Token"}, Cookie: web.Cookie{Name: "session"}, Needs: []string{"badges"},
		Authenticator: func(read badgeReader, builtin web.Authenticator) badgeAuth { return badgeAuth{read, builtin} },
		Errors: web.ErrorsAs(func(_ *http.Request, p *web.Problem) ownError {
			out := ownError{[]string{p.Code}}
			if errors.Is(p, web.ErrNoToken) {
				out.Errors[0] = "no_token"
			}
			for _, f := range p.Errors {
				out.Errors = append(out.Errors, f.Field()+" "+f.Message)
			}
			return out
		}),
	}
}

// echoCredentials responds with the credentials that a handler or a service receives.
func echoCredentials(w http.ResponseWriter, r *http.Request) {
	switch {
	case strings.HasSuffix(r.URL.Path, "/refuse"):
		web.WriteProblem(w, r, status.New(status.Invalid, "odd", "no").WithField("name", "is odd"))
	case strings.HasSuffix(r.URL.Path, "/own"):
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusForbidden)
		_, _ = fmt.Fprint(w, `{"type":"/problems/credit","code":"credit","balance":30}`)
	case strings.HasSuffix(r.URL.Path, "/panic"):
		panic("in the handler")
	default:
		_, _ = fmt.Fprintf(w, "%s|%s|%s", r.Header.Get("X-Holon-Subject"), r.Header.Get("Authorization"), r.Header.Get("Cookie"))
	}
}

func TestOwnAPI(t *testing.T) {
	t.Parallel()
	service := httptest.NewServer(http.HandlerFunc(echoCredentials))
	t.Cleanup(service.Close)
	plain := modules.New(contract.Contract{Module: "plain", Major: 1},
		modules.Handler(modules.HTTP{Prefix: "/plain/", Handler: func() http.HandlerFunc { return echoCredentials }}))
	settings := modulestest.Settings("gateway", func(s *gatewayfx.Settings) {
		s.RateLimits = []gatewayfx.RateLimit{{Name: "few", Requests: 1, Per: time.Hour, By: "client", For: []string{"service:rare"}}}
		for name, edit := range map[string]func(*gatewayfx.Route){
			"open": func(r *gatewayfx.Route) { r.Auth = "none" }, "closed": func(*gatewayfx.Route) {}, "rare": func(*gatewayfx.Route) {},
			"trusted": func(r *gatewayfx.Route) { r.ForwardToken = true },
		} {
			var r gatewayfx.Route
			require.NoError(t, json.Unmarshal([]byte(`{"Upstreams":[{"URL":"`+service.URL+`","Version":"1.0.0"}]}`), &r))
			r.Defaults()
			r.Name, r.Path = name, "/"+name+"/{rest...}"
			edit(&r)
			s.Routes = append(s.Routes, r)
		}
	})
	modulestest.Each(t, []modules.Module{gatewayfx.With(ownOptions()), userfx.Module(), badges(), plain}, func(t *testing.T, n *modulestest.Node) {
		check := func(want, request string, body any, headers ...string) modulestest.Reply {
			t.Helper()
			r := modulestest.Request{Body: body, Header: map[string]string{}}
			r.Method, r.Path, _ = strings.Cut(request, " ")
			for i := 0; i < len(headers); i += 2 {
				r.Header[headers[i]] = headers[i+1]
			}
			reply := n.Do(t, r)
			require.Contains(t, fmt.Sprintf("%d %s$", reply.Status, strings.TrimSpace(string(reply.Body))), want, request)
			return reply
		}
		const auth, cookie = "Authorization", "session=badge-ada; theme=dark; session_refresh=r"

		check(`200 "ada"`, "POST /badges", badge{}, auth, "Token badge-ada")
		check(`404 {"errors":["not_found","text is unknown"]}`, "POST /badges", badge{"lost"}, auth, "Token badge-ada")
		for _, token := range []string{"badge-lost", "badge-module:order", "badge-", "nonsense"} {
			check(`401 {"errors":["invalid_token"]}`, "POST /badges", badge{}, auth, "Token "+token)
		}
		check(`500 {"errors":["internal"]}`, "POST /badges", badge{}, auth, "Token badge-panic")

		for _, path := range []string{"/plain/x", "/closed/x"} {
			check("200 ada||$", "GET "+path, nil, auth, "Token badge-ada")
			check("200 ada||theme=dark$", "POST "+path, nil, "Cookie", cookie)
			check("200 bob||theme=dark$", "GET "+path+"?access_token=badge-bob", nil, "Cookie", cookie, "Accept", "text/event-stream")
			check(`403 {"errors":["cross_origin"]}`, "POST "+path, nil, "Cookie", cookie, "Sec-Fetch-Site", "cross-site")
			require.Equal(t, `Token realm="Conduit"`, check(`401 {"errors":["no_token"]}`, "GET "+path, nil).Header.Get("WWW-Authenticate"))
		}
		check("200 ||theme=dark$", "POST /open/x", nil, "Cookie", cookie, "Sec-Fetch-Site", "cross-site")
		check("200 ada|Token badge-ada|theme=dark$", "GET /trusted/x", nil, "Cookie", cookie)
		check(`422 {"errors":["odd","name is odd"]}`, "GET /plain/refuse", nil, "Cookie", cookie)
		check(`500 {"errors":["internal"]}`, "GET /plain/panic", nil, "Cookie", cookie)
		check(`"balance":30`, "GET /plain/own", nil, "Cookie", cookie)
		check(`"code":"odd"`, "GET /open/refuse", nil)
		check("200 ada", "GET /rare/x", nil, "Cookie", cookie)
		check(`429 {"errors":["rate_limited"]}`, "GET /rare/x", nil, auth, "Token badge-ada")
		check("200 bob", "GET /rare/x", nil, "Cookie", "session=badge-bob")

		// The user module's tokens pass through the built-in authenticator, and its routes set the cookies.
		cookies := func(r modulestest.Reply) (pairs []string) {
			for _, c := range (&http.Response{Header: r.Header}).Cookies() {
				pairs = append(pairs, c.Name+"="+c.Value)
			}
			return pairs
		}
		account := map[string]string{"name": "Ada", "email": "ada@example.com", "password": modulestest.Password}
		check("201", "POST /users", account)
		delete(account, "name")
		check("403", "POST /sessions", account, "Sec-Fetch-Site", "cross-site")
		jar := cookies(check("201", "POST /sessions", account))
		check(`"current":true`, "GET /sessions", nil, "Cookie", jar[0])
		refreshed := check(`200 {"access_token":"","token_type":"Token"`, "POST /sessions/refresh", nil, "Cookie", jar[1])
		require.NotContains(t, string(refreshed.Body), "refresh_token")
		require.NotEqual(t, jar[1], cookies(refreshed)[1])
		jar = cookies(refreshed)
		require.Equal(t, []string{"session=", "session_refresh="}, cookies(check("204", "DELETE /sessions/current", nil, "Cookie", jar[0])))
		require.Equal(t, []string{"session=", "session_refresh="}, cookies(check("401", "POST /sessions/refresh", nil, "Cookie", jar[1])))

		check("<h1>Conduit test</h1>", "GET /", nil, "Accept", "text/html")
		check("<title>Conduit", "GET /docs/", nil)

		n.Restart(t, "badges")
		check(`200 "ada"`, "POST /badges", badge{}, auth, "Token badge-ada")
	}, settings, modulestest.Settings("user", func(s *userfx.Settings) { s.SignUpClosed = configs.False }))
}

func TestOwnDocument(t *testing.T) {
	t.Parallel()
	raw := modulestest.Start(t, modulestest.InProcess, []modules.Module{gatewayfx.With(ownOptions()), badges()},
		modulestest.Elsewhere(userfx.Module())).API.Document()
	t.Run("against the specification", func(t *testing.T) {
		testenv.Slow(t)
		testenv.SkipIfRace(t)
		validator, err := exec.LookPath("openapi-spec-validator")
		if err != nil {
			const missing = "openapi-spec-validator is not on PATH: install it from conda-forge or PyPI"
			require.Empty(t, os.Getenv("CI"), missing)
			t.Skip(missing)
		}
		run := exec.CommandContext(t.Context(), validator, "-")
		run.Stdin = bytes.NewReader(raw)
		out, err := run.CombinedOutput()
		require.NoError(t, err, "%s", out)
	})
	var doc map[string]any
	require.NoError(t, json.Unmarshal(raw, &doc))
	at := func(path ...string) string {
		var v any = doc
		for _, name := range path {
			object, _ := v.(map[string]any)
			v = object[name]
		}
		text, err := json.Marshal(v)
		require.NoError(t, err)
		return string(text)
	}
	require.Equal(t, []string{`"Conduit"`, `"test"`, "null"}, []string{at("info", "title"), at("info", "version"), at("info", "license")})
	for _, word := range []string{"money", "roblem", "earer"} {
		require.NotContains(t, string(raw), word)
	}
	require.Contains(t, at("components", "securitySchemes", "token"), `"in":"header","name":"Authorization","type":"apiKey"`)
	require.Contains(t, at("components", "securitySchemes", "cookieAuth"), `"in":"cookie","name":"session","type":"apiKey"`)
	require.JSONEq(t, `[{"token":[]},{"cookieAuth":[]}]`, at("paths", "/photo", "put", "security"))
	require.Contains(t, at("paths", "/photo", "put", "requestBody", "content", "multipart/form-data"), `"format":"binary"`)
	require.Equal(t, "true", at("paths", "/photo", "put", "requestBody", "required"))
	for _, code := range []string{"401", "403", "413", "415"} {
		require.JSONEq(t, `{"application/json":{"schema":{"$ref":"#/components/schemas/OwnError"}}}`, at("paths", "/photo", "put", "responses", code, "content"))
	}
	for _, after := range strings.Split(string(raw), `"#/components/schemas/`)[1:] {
		name, _, _ := strings.Cut(after, `"`)
		require.NotEqual(t, "null", at("components", "schemas", name), name)
	}
}
