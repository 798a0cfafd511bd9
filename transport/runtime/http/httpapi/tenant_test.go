package httpapi_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/tenancy"
	"holon/transport/status"
	"holon/transport/web"
)

var clinic = contract.ContextValue[string]{Name: "clinic"}

// clinics is a directory of two tenants. Its keys begin with "key-".
type clinics struct {
	mu sync.Mutex
	// ids has the tenants by name and by host, and members the roles by "ID SUBJECT".
	ids     map[string]string
	members map[string][]string
	keys    map[string]bool
	// beforeFind may fail or delay Find.
	beforeFind func(context.Context) error
	keyLookups int
}

func newClinics() *clinics {
	return &clinics{
		ids: map[string]string{"north": "id-north", "north.example": "id-north", "south": "id-south"},
		members: map[string][]string{
			"id-north nina": {"nurse", "admin"}, "id-north mo": nil, "id-north key-n": {"nurse"}, "id-south sam": {"nurse"},
		},
		keys: map[string]bool{"key-n": true},
	}
}

func (c *clinics) change(edit func(*clinics)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	edit(c)
}

func (c *clinics) find(ctx context.Context, q httpapi.TenantQuery) (httpapi.Membership, error) {
	c.mu.Lock()
	id := c.ids[cmp.Or(q.Name, q.Host)]
	roles, isMember := c.members[id+" "+q.Caller.Subject]
	beforeFind := c.beforeFind
	c.mu.Unlock()
	if beforeFind != nil {
		if err := beforeFind(ctx); err != nil {
			return httpapi.Membership{}, err
		}
	}
	if id == "" {
		return httpapi.Membership{}, status.New(status.NotFound, "no_clinic", "there is no clinic %s", q.Name)
	}
	ctx, err := clinic.With(context.Background(), id)
	return httpapi.Membership{Tenant: tenancy.Name(clinic.Name).Of(ctx), IsMember: isMember, Roles: roles}, err
}

func (c *clinics) isKey(token string) bool { return strings.HasPrefix(token, "key-") }

func (c *clinics) authenticateKey(_ context.Context, token string) (contract.Principal, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.keyLookups++
	if !c.keys[token] {
		return contract.Principal{}, status.New(status.Unauthenticated, "invalid_api_key", "no such key")
	}
	return contract.Principal{Subject: token, Key: token, Roles: []string{contract.RoleAdmin}}, nil
}

// authenticateClinicUser accepts any name as a token. root is the program's admin, and eve claims roles in a tenant.
func authenticateClinicUser(_ context.Context, token string) (contract.Principal, error) {
	switch {
	case strings.HasPrefix(token, "key-"):
		return contract.Principal{}, status.New(status.Unauthenticated, "invalid_token", "the token is not valid")
	case token == "expired":
		return contract.Principal{}, status.New(status.Unauthenticated, "token_expired", "the token has expired")
	case token == "root":
		return contract.Principal{Subject: token, Roles: []string{contract.RoleAdmin}}, nil
	case token == "eve":
		return contract.Principal{Subject: token, Roles: []string{"@tenant:clinic=id-north", "x,@tenant:clinic=id-north/nurse"}}, nil
	}
	return contract.Principal{Subject: token}, nil
}

// addTo is an option of newTestAPI.
func (c *clinics) addTo(p *httpapi.Params) {
	p.NoDocs = true // its paths conflict with those that begin with a placeholder
	p.Auth = authFunc(authenticateClinicUser)
	p.Client = func(r *http.Request) netip.Addr {
		return netip.MustParseAddr(cmp.Or(r.Header.Get("From"), "192.0.2.1"))
	}
	p.Surfaces = append(p.Surfaces, httpapi.Surface{Module: "clinics", Directory: &httpapi.TenantDirectory{
		Name: tenancy.Name(clinic.Name), Roles: []string{"nurse", "admin"}, Find: c.find, IsKey: c.isKey, AuthenticateKey: c.authenticateKey,
	}})
}

// describeCaller returns the context's tenant, and what the caller is there.
func describeCaller(ctx context.Context, _ struct{}) (string, error) {
	text, _ := clinic.Of(ctx) // "" without a rule
	if clinic.IsMember(ctx) {
		text += " member"
	}
	if clinic.HasRole(ctx, "doctor", "nurse") {
		text += " nurse"
	}
	if contract.PrincipalOf(ctx).Admin() {
		text += " ADMIN"
	}
	return text, nil
}

var (
	membersRule = contract.TenantRule{Param: "clinic"}
	nursesRule  = contract.TenantRule{Param: "clinic", Roles: []string{"nurse"}}
	openRule    = contract.TenantRule{Param: "clinic", IsOpen: true}
)

func addClinicRoutes(a *web.API) {
	for _, r := range []web.Route{
		{Path: "/{clinic}/members", Tenant: membersRule},
		{Path: "/{clinic}/nurses", Tenant: nursesRule},
		{Path: "/{clinic}/open", Tenant: openRule},
		{Path: "/{clinic}/knows", Tenant: openRule, Access: web.Public, Knows: true},
		{Path: "/{clinic}/public", Tenant: openRule, Access: web.Public},
		{Path: "/host", Tenant: contract.TenantRule{ByHost: true}},
		{Path: "/plain"},
	} {
		r.Method, r.ID = http.MethodGet, strings.TrimPrefix(r.Path, "/{clinic}")[1:]
		web.Bind(a, r, describeCaller)
	}
}

func (e *testAPI) getAs(t testing.TB, token, target string, headers ...string) *httptest.ResponseRecorder {
	t.Helper()
	if token != "" {
		headers = append(headers, "Authorization", "Bearer "+token)
	}
	return e.do(t, http.MethodGet, target, nil, headers...)
}

// outcomeOf returns the text of a reply, or the status and the code of an error.
func outcomeOf(t *testing.T, w *httptest.ResponseRecorder) (text string) {
	t.Helper()
	if w.Code != http.StatusOK {
		return fmt.Sprint(w.Code, " ", problemOf(t, w.Code, w).Code)
	}
	require.NoError(t, json.Unmarshal(w.Body.Bytes(), &text))
	return text
}

func TestTenantRuleAdmits(t *testing.T) {
	t.Parallel()
	const hidden, nurse, member = "404 tenant_not_found", "id-north member nurse", "id-north member"
	e := newTestAPI(t, addClinicRoutes, newClinics().addTo)
	targets := []string{"/north/members", "/north/nurses", "/north/open", "/north/knows", "/north/public", "/south/open", "/west/open",
		"http://NORTH.example.:8080/host", "http://west.example/host", "/plain"}
	const none, invalid = "401 unauthenticated", "401 invalid_api_key"
	for token, want := range map[string][]string{
		"nina":  {nurse, nurse, nurse, nurse, "id-north", "id-south", hidden, nurse, hidden, ""},
		"mo":    {member, "403 missing_role", member, member, "id-north", "id-south", hidden, member, hidden, ""},
		"sam":   {hidden, hidden, "id-north", "id-north", "id-north", "id-south member nurse", hidden, hidden, hidden, ""},
		"eve":   {hidden, hidden, "id-north", "id-north", "id-north", "id-south", hidden, hidden, hidden, ""},
		"root":  {hidden, hidden, "id-north ADMIN", "id-north ADMIN", "id-north", "id-south ADMIN", hidden, hidden, hidden, " ADMIN"},
		"key-n": {nurse, nurse, nurse, nurse, "id-north", hidden, hidden, nurse, hidden, "401 invalid_token"},
		"key-x": {invalid, invalid, invalid, "id-north", "id-north", invalid, invalid, invalid, invalid, "401 invalid_token"},
		"":      {none, none, none, "id-north", "id-north", none, none, none, none, none},
	} {
		for i, target := range targets {
			require.Equal(t, want[i], outcomeOf(t, e.getAs(t, token, target)), "%q at %s", token, target)
		}
	}
	require.Contains(t, e.getAs(t, "key-n", "/plain").Body.String(), "works only on the routes of a tenant")
}

func TestOutsiderCannotTellWhetherATenantExists(t *testing.T) {
	t.Parallel()
	guard := new(recordingGuard)
	e := newTestAPI(t, addClinicRoutes, newClinics().addTo, func(p *httpapi.Params) { p.Guard = guard })
	trace := []string{"Traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-00"}
	for _, token := range []string{"nina", "key-n"} {
		existing, unknown := e.getAs(t, token, "/south/nurses", trace...), e.getAs(t, token, "/west/nurses", trace...)
		existing.Header().Del(httpapi.RequestIDHeader)
		unknown.Header().Del(httpapi.RequestIDHeader)
		require.Equal(t, unknown.Header(), existing.Header())
		require.Equal(t, unknown.Body.String(), existing.Body.String())
	}
	e.getAs(t, "sam", "/north/open")
	require.NotContains(t, strings.Join(guard.calls, " "), "member:", "an outsider counts against the tenant's limit")
	e.getAs(t, "mo", "/north/open")
	require.Contains(t, guard.calls, "member:mo of id-north")
}

func TestIdentifyCannotGiveRolesInATenant(t *testing.T) {
	t.Parallel()
	e := newTestAPI(t, addClinicRoutes, newClinics().addTo, func(p *httpapi.Params) {
		p.Identify = func(r *http.Request) (contract.Principal, error) { return authenticateClinicUser(r.Context(), "eve") }
	})
	require.Equal(t, "id-north", outcomeOf(t, e.getAs(t, "", "/north/open")))
}

func TestTenantRuleComesBeforeMiddlewareAndInput(t *testing.T) {
	t.Parallel()
	type visit struct {
		Once   contract.Once
		Clinic string `path:"clinic"`
		Room   int    `json:"room"`
	}
	var seen []string
	middleware := func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			caller, _ := describeCaller(r.Context(), struct{}{})
			seen = append(seen, caller)
			next.ServeHTTP(w, r)
		})
	}
	e := newTestAPI(t, func(a *web.API) {
		route := web.Route{Method: http.MethodPost, Path: "/{clinic}/visits", ID: "visit", Tenant: nursesRule}
		web.Bind(a, route, func(_ context.Context, v visit) (string, error) { return v.Clinic + " " + v.Once.Key, nil })
	}, newClinics().addTo, func(p *httpapi.Params) {
		p.Surfaces[0].Middleware = []func(http.Handler) http.Handler{middleware}
	})
	post := func(token, body, expectedTenant string) string {
		return outcomeOf(t, e.do(t, http.MethodPost, "/north/visits", textBody(body), "Authorization", "Bearer "+token,
			"Content-Type", "application/json", "Idempotency-Key", "k", "Holon-Expect-Tenant", expectedTenant))
	}
	require.Equal(t, "404 tenant_not_found", post("sam", "{", "id-south"))
	require.Equal(t, "403 missing_role", post("mo", "{", "id-north"))
	require.Empty(t, seen)
	require.Equal(t, "north k", post("nina", `{"room":1}`, "id-north"))
	require.Equal(t, []string{"id-north member nurse"}, seen)
	require.Equal(t, "409 other_tenant", post("nina", `{"room":1}`, "id-south"))
}

func TestFailingDirectory(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		fail     func(context.Context) error
		isLogged bool
	}{
		"outage":  {fail: func(context.Context) error { return status.New(status.Unavailable, "", "north is away") }},
		"timeout": {fail: func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }},
		"refusal": {fail: func(context.Context) error { return status.New(status.PermissionDenied, "", "north is away") }, isLogged: true},
		"panic":   {fail: func(context.Context) error { panic("north is away") }, isLogged: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				directory := newClinics()
				directory.beforeFind = c.fail
				e := newTestAPI(t, addClinicRoutes, directory.addTo)
				w := e.getAs(t, "nina", "/north/open")
				require.NotContains(t, w.Body.String(), "north")
				require.Equal(t, "503 tenant_unchecked", outcomeOf(t, w))
				require.Equal(t, c.isLogged, strings.Contains(e.log.String(), "the directory of tenants failed"))
			})
		})
	}
}

func TestInvalidKeysCostFewLookups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		directory := newClinics()
		directory.keys["key-new"] = true
		directory.members["id-north key-new"] = nil
		e := newTestAPI(t, addClinicRoutes, directory.addTo)
		get := func(token string, headers ...string) string {
			return outcomeOf(t, e.getAs(t, token, "/north/members", headers...))
		}
		get("key-n")
		for i := range 500 {
			get(fmt.Sprint("key-", i))
		}
		require.Equal(t, 1+100, directory.keyLookups)
		require.Equal(t, "id-north member", get("mo"))
		require.Equal(t, "id-north member nurse", get("key-n"), "it was valid before")
		require.Equal(t, "401 token_expired", get("expired"), "its client must refresh it")
		require.Equal(t, "429 too_many_invalid_keys", get("key-new"))
		var fromOthers []string
		for i := range 8 { // an address may share its allowance
			fromOthers = append(fromOthers, get("key-x", "From", fmt.Sprint("198.51.100.", i)))
		}
		require.Contains(t, fromOthers, "401 invalid_api_key")
		<-time.After(time.Second)
		require.Equal(t, "id-north member", get("key-new"))
	})
}

// slowBody runs a function before it yields its first byte.
type slowBody struct {
	io.Reader

	meanwhile func()
}

func (b slowBody) Read(p []byte) (int, error) {
	b.meanwhile()
	return b.Reader.Read(p)
}

func TestSlowBodyDoesNotOutlastItsMembership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		directory := newClinics()
		e := newTestAPI(t, func(a *web.API) {
			web.Bind(a, web.Route{Method: http.MethodPost, Path: "/{clinic}/notes", ID: "add-note", Tenant: membersRule},
				func(ctx context.Context, _ struct{ Text string }) (string, error) {
					return describeCaller(ctx, struct{}{})
				})
		}, directory.addTo)
		postWhileRemoving := func(removed string) string {
			body := slowBody{strings.NewReader(`{"Text":"late"}`), func() {
				directory.change(func(c *clinics) { delete(c.members, "id-north "+removed) })
				<-time.After(2 * time.Second)
			}}
			w := e.do(t, http.MethodPost, "/north/notes", body, "Authorization", "Bearer mo", "Content-Type", "application/json")
			return outcomeOf(t, w)
		}
		require.Equal(t, "id-north member", postWhileRemoving("nina"))
		require.Equal(t, "403 tenant_lost", postWhileRemoving("mo"))
	})
}

// openClinicStream opens a stream of the tenant north, and returns a function that reports whether it has ended.
func openClinicStream(t *testing.T, token string, options ...func(*httpapi.Params)) (hasEnded func() bool) {
	t.Helper()
	var isOpen atomic.Bool
	e := newTestAPI(t, func(a *web.API) {
		route := web.Route{Method: http.MethodGet, Path: "/{clinic}/stream", ID: "stream", Tenant: openRule}
		web.AddStream(a, route, "text/plain", func(context.Context, *struct{}) (func(*web.Stream), error) {
			return func(s *web.Stream) {
				isOpen.Store(true)
				<-s.Context().Done()
				isOpen.Store(false)
			}, nil
		})
	}, options...)
	var request sync.WaitGroup
	request.Go(func() { e.getAs(t, token, "/north/stream") })
	t.Cleanup(request.Wait)
	synctest.Wait()
	require.True(t, isOpen.Load())
	return func() bool {
		synctest.Wait()
		return !isOpen.Load()
	}
}

func TestStreamFollowsTheDirectory(t *testing.T) {
	fail := func(context.Context) error { return errors.New("an outage") }
	ignoreContext := func(context.Context) error { <-time.After(3 * time.Second); return nil }
	for name, c := range map[string]struct {
		token  string
		change func(*clinics)
		stays  bool
	}{
		"a member is removed":   {token: "mo", change: func(c *clinics) { delete(c.members, "id-north mo") }},
		"a role is lost":        {token: "nina", change: func(c *clinics) { c.members["id-north nina"] = []string{"nurse"} }},
		"a key is revoked":      {token: "key-n", change: func(c *clinics) { clear(c.keys) }},
		"the tenant is erased":  {token: "sam", change: func(c *clinics) { clear(c.ids) }},
		"the name is another's": {token: "sam", change: func(c *clinics) { c.ids["north"] = "id-south" }},
		"the directory fails":   {token: "mo", change: func(c *clinics) { c.beforeFind = fail }},
		"the directory panics":  {token: "mo", change: func(c *clinics) { c.beforeFind = func(context.Context) error { panic("x") } }},
		"the directory hangs":   {token: "mo", change: func(c *clinics) { c.beforeFind = ignoreContext }},
		"a role is gained":      {token: "mo", change: func(c *clinics) { c.members["id-north mo"] = []string{"nurse"} }, stays: true},
		"another member leaves": {token: "nina", change: func(c *clinics) { delete(c.members, "id-north mo") }, stays: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				directory := newClinics()
				hasEnded := openClinicStream(t, c.token, directory.addTo)
				<-time.After(time.Minute)
				require.False(t, hasEnded(), "nothing has changed")
				directory.change(c.change)
				<-time.After(2 * time.Second)
				require.Equal(t, !c.stays, hasEnded())
			})
		})
	}
}

func TestSlowWriteOutlastsAnOutageButNotItsMembership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		directory := newClinics()
		gate := newTestAPI(t, nil, directory.addTo).Tenants()
		access := gate.NewAccess(httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil), &membersRule, "north", nil)
		noLimit := func(string) error { return nil }
		_, err := access.Admit(t.Context(), httptest.NewRecorder(), contract.Principal{Subject: "mo"}, time.Second, noLimit)
		require.NoError(t, err)
		ctx, cancel := context.WithCancelCause(t.Context())
		defer access.Watch(func() bool { return true }, cancel)()
		directory.change(func(c *clinics) { c.beforeFind = func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() } })
		<-time.After(time.Minute)
		require.NoError(t, ctx.Err())
		directory.change(func(c *clinics) { c.beforeFind, c.members = nil, nil })
		<-time.After(2 * time.Second)
		require.Equal(t, "tenant_lost", status.From(context.Cause(ctx)).Reason)
	})
}

func TestStreamOfATenantStillChecksItsToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isDemoted atomic.Bool
		hasEnded := openClinicStream(t, "nina", newClinics().addTo, func(p *httpapi.Params) {
			p.Auth = authFunc(func(_ context.Context, token string) (contract.Principal, error) {
				if isDemoted.Load() {
					return contract.Principal{Subject: token}, nil
				}
				return contract.Principal{Subject: token, Roles: []string{"staff"}}, nil
			})
		})
		<-time.After(time.Minute)
		require.False(t, hasEnded())
		isDemoted.Store(true)
		<-time.After(3 * time.Second)
		require.True(t, hasEnded())
	})
}

func TestStreamRepeatsOnlyMiddlewareThatCanChangeTheTenant(t *testing.T) {
	for _, keepsTenant := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var passes atomic.Int32
			mark := func(next http.Handler) http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					passes.Add(1)
					next.ServeHTTP(w, r.WithContext(tenancy.Name(clinic.Name).Mark(r.Context())))
				})
			}
			hasEnded := openClinicStream(t, "nina", newClinics().addTo, func(p *httpapi.Params) {
				p.Surfaces[0].Middleware = []func(http.Handler) http.Handler{mark}
				p.Surfaces[0].MiddlewareKeepsTenant = keepsTenant
			})
			<-time.After(time.Minute)
			require.False(t, hasEnded())
			require.Equal(t, keepsTenant, passes.Load() == 1)
		})
	}
}

func TestInvalidTenantRules(t *testing.T) {
	t.Parallel()
	start := func(r web.Route, options ...func(*httpapi.Params)) error {
		r.Method, r.Path, r.ID = http.MethodGet, cmp.Or(r.Path, "/{clinic}/x"), "x"
		p := httpapi.Params{Limits: httpapi.DefaultLimits(), Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry(),
			Surfaces: []httpapi.Surface{{Module: "books", Routes: func(a *web.API) { web.Add(a, r, ok) }}}}
		for _, o := range options {
			o(&p)
		}
		_, err := httpapi.New(p)
		return err
	}
	require.ErrorContains(t, start(web.Route{Tenant: membersRule}), "GET /{clinic}/x: it has a Tenant, but the program has no directory")
	for want, r := range map[string]web.Route{
		`the role "nurs", which is not among`: {Tenant: contract.TenantRule{Param: "clinic", Roles: []string{"nurs"}}},
		"add {org} to the path":               {Tenant: contract.TenantRule{Param: "org"}},
		"add {clinic} to the path":            {Tenant: membersRule, Path: "/x/{clinic...}"},
		"both Param and ByHost":               {Tenant: contract.TenantRule{Param: "clinic", ByHost: true}},
		"set Param or ByHost":                 {Tenant: contract.TenantRule{Roles: []string{"nurse"}}},
		"is open and has Roles":               {Tenant: contract.TenantRule{Param: "clinic", IsOpen: true, Roles: []string{"nurse"}}},
		"remove Public, or make the rule":     {Tenant: membersRule, Access: web.Public, Knows: true},
		"no field gets the placeholder":       {Tenant: contract.TenantRule{ByHost: true}},
	} {
		require.ErrorContains(t, start(r, newClinics().addTo), want)
	}
}

func TestTenantRuleInDocument(t *testing.T) {
	t.Parallel()
	var document struct {
		Paths map[string]struct {
			Get struct {
				Description string
				Tenant      json.RawMessage `json:"x-tenant"`
				Parameters  []struct{ Name, In string }
				Responses   map[string]struct{ Description string }
			}
		}
	}
	require.NoError(t, json.Unmarshal(newTestAPI(t, addClinicRoutes, newClinics().addTo).Document(), &document))
	nurses := document.Paths["/{clinic}/nurses"].Get
	require.Equal(t, "The path parameter `clinic` names the tenant. The caller needs one of these roles there: nurse.", nurses.Description)
	require.JSONEq(t, `{"in":"path","name":"clinic","roles":["nurse"]}`, string(nurses.Tenant))
	require.Equal(t, []struct{ Name, In string }{{"clinic", "path"}}, nurses.Parameters)
	require.Contains(t, nurses.Responses["403"].Description, "missing_role")
	require.Contains(t, nurses.Responses["404"].Description, "tenant_not_found")
	require.JSONEq(t, `{"in":"host"}`, string(document.Paths["/host"].Get.Tenant))
	require.JSONEq(t, `{"in":"path","name":"clinic","open":true}`, string(document.Paths["/{clinic}/public"].Get.Tenant))
	require.NotContains(t, document.Paths["/plain"].Get.Responses, "404")
}

func TestRequestRecordShowsTheTenantOfARule(t *testing.T) {
	t.Parallel()
	recorder := httpapi.NewRecorder(time.Hour)
	e := newTestAPI(t, func(a *web.API) {
		web.Add(a, web.Route{Method: http.MethodGet, Path: "/{clinic}/bug", ID: "bug", Tenant: membersRule}, fails(errors.New("a bug")))
	}, newClinics().addTo, func(p *httpapi.Params) { p.Recorder = recorder })
	e.getAs(t, "mo", "/north/bug")
	require.Equal(t, "id-north", recorder.List(httpapi.Filter{})[0].Tenant)
}

func TestHandlerRefusesARequestThatHasNotPassedItsRule(t *testing.T) {
	t.Parallel()
	north, err := clinic.With(t.Context(), "id-north")
	require.NoError(t, err)
	member := contract.WithPrincipal(north, contract.Principal{Subject: "mo", Roles: []string{"@tenant:clinic=id-north"}})
	statusOf := func(ctx context.Context, rule contract.TenantRule) int {
		w := httptest.NewRecorder()
		h := httpapi.RequireTenantRule(tenancy.Name(clinic.Name), &rule)(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		h.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
		return w.Code
	}
	require.Equal(t, http.StatusServiceUnavailable, statusOf(t.Context(), openRule))
	require.Equal(t, http.StatusOK, statusOf(north, openRule))
	require.Equal(t, http.StatusServiceUnavailable, statusOf(north, membersRule))
	require.Equal(t, http.StatusOK, statusOf(member, membersRule))
	require.Equal(t, http.StatusServiceUnavailable, statusOf(member, nursesRule))
}

// BenchmarkTenantRule prints what a rule adds to a request, with a directory that has its data in memory.
func BenchmarkTenantRule(b *testing.B) {
	e := newTestAPI(b, func(a *web.API) {
		web.Add(a, web.Route{Method: http.MethodGet, Path: "/north/without", ID: "without"}, ok)
		web.Add(a, web.Route{Method: http.MethodGet, Path: "/{clinic}/with", ID: "with", Tenant: nursesRule}, ok)
	}, newClinics().addTo)
	for _, name := range []string{"without", "with"} {
		b.Run(name, func(b *testing.B) {
			require.Equal(b, http.StatusNoContent, e.getAs(b, "nina", "/north/"+name).Code)
			r := httptest.NewRequestWithContext(b.Context(), http.MethodGet, "/north/"+name, nil)
			r.Header.Set("Authorization", "Bearer nina")
			w := discardWriter{make(http.Header)}
			b.ReportAllocs()
			for b.Loop() {
				clear(w.header)
				e.ServeHTTP(w, r)
			}
		})
	}
}
