package httpapi_test

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/web"
)

// same is a method that replies with its request.
func same[T any](_ context.Context, request T) (T, error) { return request, nil }

// replyTo sends a request that must succeed, and returns the body of the response.
func (e *testAPI) replyTo(t *testing.T, method, target, body string, headers ...string) string {
	t.Helper()
	w := e.do(t, method, target, textBody(body), headers...)
	require.Equal(t, http.StatusOK, w.Code, "%s %s %s: %s", method, target, body, w.Body)
	return w.Body.String()
}

// faultOf sends a request that must get 422, and returns its first invalid field with the message.
func (e *testAPI) faultOf(t *testing.T, method, target, body string, headers ...string) string {
	t.Helper()
	p := e.refused(t, http.StatusUnprocessableEntity, method, target, textBody(body), headers...)
	require.NotEmpty(t, p.Errors)
	return p.Errors[0].Location + ": " + p.Errors[0].Message
}

// inDocument returns a part of the OpenAPI document as JSON.
func (e *testAPI) inDocument(t *testing.T, path ...string) string {
	t.Helper()
	var part any
	require.NoError(t, json.Unmarshal(e.Document(), &part))
	for _, name := range path {
		part = part.(map[string]any)[name]
	}
	encoded, err := json.Marshal(part)
	require.NoError(t, err)
	return string(encoded)
}

type answerRequest struct {
	ID   int64  `json:"id" path:"id" minimum:"1"`
	Text string `json:"text" minLength:"1"`
}

func TestBodyNeverOverridesThePath(t *testing.T) {
	t.Parallel()
	route := public("POST", "/tickets/{id}/answers")
	for name, add := range map[string]func(*web.API){
		"Bind":    func(a *web.API) { web.Bind(a, route, same[answerRequest]) },
		"pointer": func(a *web.API) { web.Bind(a, route, same[*answerRequest]) },
		"JSON":    func(a *web.API) { web.Add(a, route, same[*web.JSON[answerRequest]]) },
	} {
		t.Run(name, func(t *testing.T) {
			e := newTestAPI(t, add)
			for _, body := range []string{`{"text":"x"}`, `{"id":1,"text":"x"}`, `{"id":0,"text":"x"}`, "\ufeff" + `{"id":1.0,"text":"x"}`} {
				require.JSONEq(t, `{"id":1,"text":"x"}`, e.replyTo(t, "POST", "/tickets/1/answers", body))
			}
			require.Equal(t, "body.id: differs from the path parameter id: leave it out of the body",
				e.faultOf(t, "POST", "/tickets/1/answers", `{"id":2,"text":"x"}`))
			require.Contains(t, e.faultOf(t, "POST", "/tickets/1/answers", `{"ID":2,"text":"x"}`), "body.ID: unexpected property")
			require.Contains(t, e.faultOf(t, "POST", "/tickets/1/answers", `{}`), "text")
			require.Contains(t, e.faultOf(t, "POST", "/tickets/0/answers", `{"text":"x"}`), "path.id: expected number >= 1")
			require.Equal(t, "path.id: invalid integer", e.faultOf(t, "POST", "/tickets/one/answers", `{"text":"x"}`))
			require.Equal(t, "query.id: unknown query parameter", e.faultOf(t, "POST", "/tickets/1/answers?id=2", `{"text":"x"}`))

			require.JSONEq(t, `[{"in":"path","name":"id","required":true,"schema":{"type":"integer","format":"int64","minimum":1}}]`,
				e.inDocument(t, "paths", route.Path, "post", "parameters"))
			require.JSONEq(t, `{"type":"object","additionalProperties":false,"required":["text"],"properties":{"text":{"type":"string","minLength":1}}}`,
				e.inDocument(t, "paths", route.Path, "post", "requestBody", "content", "application/json", "schema"))
			require.Empty(t, e.log.String())
		})
	}
}

// TicketRef is a struct with a path parameter.
type TicketRef struct {
	ID int `json:"id" path:"id"`
}

// checkedRequest has huma's hook, and so do its lines.
type (
	checkedRequest struct {
		Tenant string        `json:"tenant,omitempty" header:"X-Tenant"`
		Lines  []checkedLine `json:"lines"`
	}
	checkedLine struct {
		SKU string `json:"sku"`
	}
)

func (r *checkedRequest) Resolve(huma.Context) []error {
	r.Tenant = strings.ToUpper(r.Tenant)
	if r.Tenant == "EVE" {
		return []error{huma.ErrorWithHeaders(huma.Error403Forbidden("not you"), http.Header{"Link": {"</why>"}})}
	}
	return nil
}

func (l *checkedLine) Resolve(_ huma.Context, path *huma.PathBuffer) []error {
	if l.SKU == "" {
		return []error{&huma.ErrorDetail{Location: path.With("sku"), Message: "is sold out"}}
	}
	return nil
}

func TestResolveRunsOnTheFilledInput(t *testing.T) {
	t.Parallel()
	e := newTestAPI(t, func(a *web.API) { web.Bind(a, public("POST", "/orders"), same[checkedRequest]) })
	require.JSONEq(t, `{"tenant":"A","lines":[]}`, e.replyTo(t, "POST", "/orders", `{"lines":[]}`, "X-Tenant", "a"))
	require.Equal(t, "body.lines[1].sku: is sold out", e.faultOf(t, "POST", "/orders", `{"lines":[{"sku":"x"},{"sku":""}]}`))
	many := `{"lines":[` + strings.Repeat(`{"sku":""},`, 1000) + `{"sku":""}]}`
	require.Len(t, e.refused(t, http.StatusUnprocessableEntity, "POST", "/orders", textBody(many)).Errors, 100)
	w := e.do(t, "POST", "/orders", textBody(`{"lines":[]}`), "X-Tenant", "eve")
	require.Equal(t, http.StatusForbidden, w.Code)
	require.Equal(t, "</why>", w.Header().Get("Link"))
}

// plainParams has the parameters that huma can read too.
type plainParams struct {
	Paging
	Name  string    `query:"name" maxLength:"3" default:"x"`
	Small int8      `query:"small" minimum:"-5"`
	Count uint      `query:"count" default:"7"`
	Ratio float32   `query:"ratio" maximum:"0.1"`
	Exact bool      `query:"exact"`
	IDs   []int64   `query:"id" maxItems:"2"`
	Tags  []string  `query:"tag,explode" enum:"a,b"`
	Since time.Time `query:"since"`
	Day   time.Time `query:"day" timeFormat:"2006-01-02"`
	Key   uuid.UUID `query:"key"`
	Agent string    `header:"x-agent"`
}

// FuzzParamsAreReadLikeHumas compares the parser of parameters with huma's, for the queries that both define alike.
func FuzzParamsAreReadLikeHumas(f *testing.F) {
	for _, query := range []string{
		"", "name=abc&page=2", "name=abcd", "name=", "name=a&name=b", "name=a&name=a", "small=-5", "small=-6", "small=128", "small=1.0", "count=0",
		"count=-1", "count=", "ratio=0.1", "ratio=NaN", "ratio=-1e39", "exact", "exact&page=1", "exact=no", "id=1,2", "id=1&id=2", "id=&id=2", "id=1,2,3",
		"id=x", "tag=a&tag=b", "tag=a,b", "since=2026-01-02T03:04:05Z", "since=2026", "day=2026-01-02", "key=" + uuid.NewString(), "key=1", "other=1",
		"name&name", "%6eame",
	} {
		f.Add(query, "agent")
	}
	e := newTestAPI(f, func(a *web.API) { web.Bind(a, public("GET", "/rows"), same[plainParams]) })
	oracle := http.NewServeMux()
	config := huma.DefaultConfig("oracle", "1")
	config.CreateHooks = nil
	config.RejectUnknownQueryParameters = true
	huma.Get(humago.New(oracle, config), "/rows", func(_ context.Context, in *plainParams) (*web.JSON[plainParams], error) {
		return &web.JSON[plainParams]{Body: *in}, nil
	})
	f.Fuzz(func(t *testing.T, query, agent string) {
		values, err := url.ParseQuery(query)
		if err != nil || strings.ContainsFunc(query+agent, func(r rune) bool { return r <= ' ' || r > '~' || r == '#' }) {
			t.Skip()
		}
		got := e.do(t, "GET", "/rows?"+query, nil, "X-Agent", agent)
		require.Less(t, got.Code, http.StatusInternalServerError, "%s", got.Body)
		if !isPlainQuery(values) {
			return
		}
		r := httptest.NewRequestWithContext(t.Context(), "GET", "/rows?"+values.Encode(), nil)
		r.Header.Set("X-Agent", agent)
		want := httptest.NewRecorder()
		oracle.ServeHTTP(want, r)
		if want.Code == http.StatusOK {
			require.Equal(t, strings.ReplaceAll(want.Body.String(), ":null", ":[]"), strings.ReplaceAll(got.Body.String(), ":null", ":[]"))
		} else if !looseSpelling.MatchString(values.Encode()) {
			require.Equal(t, want.Code, got.Code, "%s%s", want.Body, got.Body)
		}
	})
}

// looseSpelling matches what only holon takes: a checkbox, an integer with a fraction or a sign, a + in a time, and a tracker.
var looseSpelling = regexp.MustCompile(`exact=o|(page|small|count|id)=[^&]*[.eE%]|since=.*\+|utm_|clid|_g|ratio=`)

// isPlainQuery reports whether each name has one value that is text. Huma drops repeated and empty values, and takes NaN for a number.
func isPlainQuery(values url.Values) bool {
	for name, list := range values {
		isText := utf8.ValidString(list[0]) && !strings.Contains(list[0], "\x00")
		isDecimal := name != "ratio" || strings.Trim(list[0], "0123456789.") == ""
		if len(list) > 1 || slices.Contains(strings.Split(list[0], ","), "") || !isText || !isDecimal {
			return false
		}
	}
	return true
}

func TestBindTakesAnyRequest(t *testing.T) {
	t.Parallel()
	type rowID int64
	type filter struct {
		Done   *bool       `json:"done" query:"done"`
		Limit  *int        `json:"limit" query:"limit" default:"20"`
		Rows   []rowID     `json:"rows" query:"row"`
		Owners []uuid.UUID `json:"owners" query:"owner"`
		Level  slog.Level  `json:"level" query:"level"`
		Rank   int         `json:"rank" query:"rank" enum:"1,2"`
		Tenant string      `json:"tenant" header:"X-Tenant" required:"true"`
	}
	type comment struct {
		Path    string `json:"path" path:"path"`
		Draft   bool   `json:"draft" query:"draft"`
		Body    string `json:"body,omitempty" default:"none"`
		RawBody string `json:"raw,omitempty"`
	}
	e := newTestAPI(t, func(a *web.API) {
		web.Bind(a, public("GET", "/rows"), same[filter])
		web.Bind(a, public("POST", "/rows"), same[filter])
		web.Bind(a, public("PUT", "/comments/{path...}"), same[comment])
		web.Bind(a, public("POST", "/words"), same[[]string])
		web.Bind(a, public("GET", "/nothing"), same[struct{}])
		web.Bind(a, web.Route{Method: "DELETE", Path: "/rows", ID: "clear", Access: web.Public, Status: http.StatusNoContent}, same[Paging])
	})
	owner := uuid.NewString()
	require.JSONEq(t, `{"done":false,"limit":0,"rows":[1,2],"owners":["`+owner+`"],"level":"WARN","rank":2,"tenant":"a"}`,
		e.replyTo(t, "GET", "/rows?done=false&limit=0&row=1&row=&row=2&level=warn&rank=2&owner="+owner, "", "X-Tenant", "a"))
	require.JSONEq(t, `{"done":null,"limit":20,"rows":[],"owners":[],"level":"INFO","rank":0,"tenant":"a"}`, e.replyTo(t, "GET", "/rows", "", "X-Tenant", "a"))
	require.Equal(t, "header.X-Tenant: required header parameter is missing", e.faultOf(t, "GET", "/rows", ""))
	require.Contains(t, e.replyTo(t, "POST", "/rows?limit=5", `{"limit":null,"rows":[]}`, "X-Tenant", "a"), `"limit":5`)
	for _, ignored := range []string{"null", `{"limit":1}`, "no JSON"} {
		require.Contains(t, e.replyTo(t, "GET", "/rows?limit=5", ignored, "X-Tenant", "a"), `"limit":5`)
	}
	require.Contains(t, e.faultOf(t, "GET", "/rows?rank=3", "", "X-Tenant", "a"), "query.rank")
	require.Equal(t, "header.X-Tenant: expected text in UTF-8 without NUL", e.faultOf(t, "GET", "/rows", "", "X-Tenant", "\xff"))
	require.Equal(t, "null", e.inDocument(t, "paths", "/rows", "get", "requestBody"))

	require.JSONEq(t, `{"path":"a/b","draft":true,"body":"x","raw":"y"}`, e.replyTo(t, "PUT", "/comments/a/b?draft", `{"body":"x","raw":"y"}`))
	require.JSONEq(t, `{"path":"a","draft":false,"body":"none"}`, e.replyTo(t, "PUT", "/comments/a", "", "Content-Type", formType))
	require.Contains(t, e.faultOf(t, "PUT", "/comments/a", `{"draft":true}`), "body.draft: differs from the query parameter draft")
	require.Contains(t, e.inDocument(t, "paths", "/comments/{path}", "put", "requestBody"), `"raw"`)

	require.JSONEq(t, `["a"]`, e.replyTo(t, "POST", "/words", `["a"]`))
	require.JSONEq(t, `{}`, e.replyTo(t, "GET", "/nothing", ""))
	cleared := e.do(t, "DELETE", "/rows?page=1", nil)
	require.Equal(t, http.StatusNoContent, cleared.Code)
	require.Empty(t, cleared.Body.String())
	require.JSONEq(t, `{"description":"No Content"}`, e.inDocument(t, "paths", "/rows", "delete", "responses", "204"))
	require.Empty(t, e.log.String())
}

func TestRequestGetsTheIdempotencyKey(t *testing.T) {
	t.Parallel()
	type reserve struct {
		SKU  string        `json:"sku" path:"sku"`
		Once contract.Once `json:"once"`
	}
	type embedded struct{ contract.Once }
	keyOf := func(_ context.Context, r reserve) (string, error) { return r.Once.Key, nil }
	e := newTestAPI(t, func(a *web.API) {
		web.Bind(a, public("POST", "/bound/{sku}"), keyOf)
		web.Bind(a, public("POST", "/embedded/a"), func(_ context.Context, r embedded) (string, error) { return r.Key, nil })
		web.Add(a, public("POST", "/added/{sku}"), func(ctx context.Context, in *web.JSON[reserve]) (*web.JSON[string], error) {
			return web.Reply(keyOf(ctx, in.Body))
		})
	})
	for _, path := range []string{"/bound/a", "/embedded/a", "/added/a"} {
		require.JSONEq(t, `"k1"`, e.replyTo(t, "POST", path, "", "Idempotency-Key", "k1"))
		require.JSONEq(t, `""`, e.replyTo(t, "POST", path, ""))
	}
	require.JSONEq(t, `""`, e.replyTo(t, "POST", "/bound/a", `{"once":{"key":"forged"}}`))
	require.JSONEq(t, `""`, e.replyTo(t, "POST", "/embedded/a", `{"key":"forged"}`))
	require.Contains(t, e.inDocument(t, "paths", "/bound/{sku}", "post", "parameters"), "Idempotency-Key")
	require.Empty(t, e.log.String())
}
