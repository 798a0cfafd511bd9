package gateway_test

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/web"
)

// identifyBySession takes the cookie's value for the user's ID, apart from some values that stand for mistakes.
func identifyBySession(r *http.Request) (contract.Principal, error) {
	cookies := r.CookiesNamed("sid")
	if len(cookies) == 0 {
		return contract.Principal{Subject: r.Header.Get("X-Forwarded-User")}, nil
	}
	switch p := (contract.Principal{Subject: cookies[0].Value}); p.Subject {
	case "fail":
		return p, errors.New("the cookie is malformed")
	case "outage":
		return p, driver.ErrBadConn
	case "panic":
		panic("in Identify")
	case "body":
		_, err := io.ReadAll(r.Body)
		return p, err
	case "comma":
		return contract.Principal{Subject: "eve", Roles: []string{"guest,admin"}}, nil
	default:
		return p, nil
	}
}

// In the mode Wire, the node of app has no certificate of a gateway, so it can call only for a user whom the gateway has identified.
func TestIdentify(t *testing.T) {
	t.Parallel()
	app := modules.New(contract.Contract{Module: "app", Major: 1},
		modules.Handler(modules.HTTP{Prefix: "/", Access: web.Public, AsSent: true, Handler: func(users user.Service) http.HandlerFunc {
			return func(w http.ResponseWriter, r *http.Request) {
				if p := contract.PrincipalOf(r.Context()); !p.Anonymous() {
					u, err := users.Get(r.Context(), user.GetRequest{ID: p.Subject})
					_, _ = fmt.Fprint(w, u.Email, err)
				}
			}
		}}),
		modules.Routes(func(a *web.API) {
			web.Add(a, web.Route{Method: "GET", Path: "/who", ID: "who", Access: web.Public, Knows: true, NeedsToken: true}, func(ctx context.Context, _ *struct{}) (*struct{ Body string }, error) {
				return &struct{ Body string }{contract.PrincipalOf(ctx).Subject + web.TokenOf(ctx)}, nil
			})
		}))
	private := modules.New(contract.Contract{Module: "private", Major: 1},
		modules.Handler(modules.HTTP{Prefix: "/private/", Handler: func() http.HandlerFunc { return echoCredentials }}))
	all := []modules.Module{gatewayfx.With(gatewayfx.Options{Identify: identifyBySession}), userfx.Module().Allow(user.Get, "app"), app, private}
	modulestest.Each(t, all, func(t *testing.T, n *modulestest.Node) {
		id, token := n.SignUpAs(t, "ada@example.com")
		type header = map[string]string
		session := header{"Cookie": "sid=" + id}
		for _, c := range []struct {
			method, path string
			header       header
			status       int
			body         string
		}{
			{"GET", "/users/" + id, session, 200, "ada@example.com"},
			{"GET", "/users/" + id, header{"Authorization": "Bearer " + token}, 200, "ada@example.com"},
			{"GET", "/users/" + id, nil, 401, "signed-in user"},
			{"GET", "/who", session, 200, id},
			{"GET", "/who", header{"Cookie": "sid=bob", "Authorization": "Bearer unchecked"}, 200, `^"bob"`},
			{"GET", "/page", session, 200, "^ada@example.com<nil>$"},
			{"GET", "/page", header{"Cookie": "sid=fail"}, 200, "^$"},
			{"GET", "/page", header{"Cookie": "sid=outage"}, 503, "sign_in_unchecked"},
			{"POST", "/private/", session, 200, "^" + id},
			{"POST", "/private/", header{"X-Forwarded-User": "bob"}, 200, "^bob"},
			{"POST", "/private/", header{"Cookie": "sid=bob", "Sec-Fetch-Site": "cross-site"}, 403, "cross_origin"},
			{"POST", "/private/", header{"Cookie": "sid=bob", "Sec-Fetch-Site": "cross-site", "Authorization": "Bearer " + token}, 200, "^" + id},
			{"POST", "/private/", header{"X-Forwarded-User": "bob", "Origin": "https://other.example"}, 403, "cross_origin"},
			{"GET", "/private/", header{"Cookie": "sid=module:user"}, 401, ""},
			{"GET", "/private/", header{"Cookie": "sid=fail"}, 500, ""},
			{"GET", "/private/", header{"Cookie": "sid=panic"}, 500, ""},
			{"GET", "/private/", header{"Cookie": "sid=body"}, 500, ""},
			{"GET", "/private/", header{"Cookie": "sid=comma"}, 500, ""},
			{"GET", "/page/../private/", nil, 400, "admits fewer clients"},
			{"GET", "/page/%2e%2e/private/", nil, 400, "admits fewer clients"},
		} {
			reply := n.Do(t, modulestest.Request{Method: c.method, Path: c.path, Header: c.header})
			require.Equal(t, c.status, reply.Status, "%v: %s", c, reply.Body)
			require.Regexp(t, c.body, string(reply.Body), c)
		}
		for path, allowed := range map[string]string{"/who": "*", "/page": ""} {
			preflight := n.Do(t, modulestest.Request{Method: "OPTIONS", Path: path, Header: header{"Origin": "https://other.example", "Access-Control-Request-Method": "GET"}})
			require.Equal(t, allowed, preflight.Header.Get("Access-Control-Allow-Origin"), "the gateway's CORS leaves a wrapped application alone")
		}
		require.Equal(t, "private", n.Do(t, modulestest.Request{Method: "GET", Path: "/private/", Header: session}).Header.Get("Cache-Control"))
	}, modulestest.Settings("gateway", func(s *gatewayfx.Settings) { s.CORS.Origins = []string{"*"} }))
}

// describeSignIn returns what the context and a header say about the sign-in, and how a call fares with the principal as it is, with
// another time, and with the opposite claim about the factor.
func describeSignIn(ctx context.Context, users user.Service, header string) string {
	p := contract.PrincipalOf(ctx)
	later, flipped := p, p
	later.SignedInAt = p.SignedInAt.Add(time.Second)
	flipped.HasSecondFactor = !p.HasSecondFactor
	text := fmt.Sprintf("%v %t %q", p.SignedInAt, p.HasSecondFactor, header)
	for _, claimed := range []contract.Principal{p, later, flipped} {
		_, err := users.Get(contract.WithPrincipal(ctx, claimed), user.GetRequest{ID: p.Subject})
		text += " " + status.From(err).Name()
	}
	return text
}

func TestSignInReachesHandlersAndCannotBeForged(t *testing.T) {
	t.Parallel()
	identify := func(r *http.Request) (contract.Principal, error) {
		at := time.Date(2027, 1, 2, 4, 4, 5, 678, time.FixedZone("", 3600))
		return contract.Principal{Subject: "ada", SignedInAt: at, HasSecondFactor: r.URL.Query().Has("mfa")}, nil
	}
	all := []modules.Module{gatewayfx.With(gatewayfx.Options{Identify: identify}), userfx.Module().Allow(user.Get, "plain", "wrapped")}
	for name, asSent := range map[string]bool{"plain": false, "wrapped": true} {
		all = append(all, modules.New(contract.Contract{Module: name, Major: 1},
			modules.Handler(modules.HTTP{Prefix: "/" + name + "/", AsSent: asSent, Handler: func(users user.Service) http.HandlerFunc {
				return func(w http.ResponseWriter, r *http.Request) {
					_, _ = io.WriteString(w, describeSignIn(r.Context(), users, r.Header.Get("X-Holon-Second-Factor")))
				}
			}})))
	}
	for name, mode := range map[string]modulestest.Mode{"strict": modulestest.Strict, "wire": modulestest.Wire} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := modulestest.Start(t, mode, all)
			forged := map[string]string{"X-Holon-Second-Factor": "true", "X-Holon-Signed-In-At": "1900000000"}
			for _, path := range []string{"/plain/", "/wrapped/"} {
				for query, factor := range map[string]string{"": `false ""`, "?mfa": `true "true"`} {
					reply := n.Do(t, modulestest.Request{Method: "GET", Path: path + query, Header: forged})
					want := "2027-01-02 03:04:05 +0000 UTC " + factor + " user_not_found principal_unproved principal_unproved"
					require.Equal(t, want, string(reply.Body), path+query)
				}
			}
		})
	}
}
