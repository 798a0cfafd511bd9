package web_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2"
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
		"Bind":     func(a *web.API) { web.Bind(a, route, same[answerRequest]) },
		"FromBody": func(a *web.API) { web.Add(a, route, web.FromBody(same[answerRequest])) },
		"pointer":  func(a *web.API) { web.Bind(a, route, same[*answerRequest]) },
		"JSON":     func(a *web.API) { web.Add(a, route, same[*web.JSON[answerRequest]]) },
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

func TestFromParamsReadsTheBody(t *testing.T) {
	t.Parallel()
	type request struct {
		ID     int64  `json:"id" path:"id"`
		Notify bool   `json:"notify" query:"notify" default:"true"`
		Text   string `json:"text" minLength:"1"`
		Rank   int    `json:"rank" default:"3"`
	}
	e := newTestAPI(t, func(a *web.API) {
		web.Add(a, public("POST", "/tickets/{id}"), web.FromParams(same[request]))
		web.Add(a, public("POST", "/handwritten/{id}"), func(ctx context.Context, in *request) (*web.JSON[request], error) {
			return web.Reply(same(ctx, *in))
		})
	})
	require.JSONEq(t, `{"id":1,"notify":false,"text":"x","rank":0}`, e.replyTo(t, "POST", "/tickets/1?notify=false", `{"id":2,"ID":2,"text":"x","rank":0}`))
	require.JSONEq(t, `{"id":1,"notify":true,"text":"","rank":3}`, e.replyTo(t, "POST", "/tickets/1", ""), "a client of the time without a body")
	require.Contains(t, e.faultOf(t, "POST", "/tickets/1", `{"text":""}`), "body.text")
	require.Contains(t, e.faultOf(t, "POST", "/tickets/1", `{"rank":1e30}`), "rank")
	require.JSONEq(t, `{"id":1,"notify":true,"text":"","rank":3}`, e.replyTo(t, "POST", "/tickets/1", "button=\xff", "Content-Type", formType))
	require.Contains(t, e.log.String(), `clients can set a field of web.FromParams in the body" route="POST /tickets/{id}" field=Text`)

	require.JSONEq(t, `{"id":1,"notify":true,"text":"","rank":0}`, e.replyTo(t, "POST", "/handwritten/1", `{"text":"x"}`),
		"a handwritten handler may rely on fields that no client can set")
	require.Contains(t, e.log.String(), `route="POST /handwritten/{id}" field=Text`)
}

// TestFromBodyKeepsItsMembers has a request that another route reads from parameters. Its clients send everything in the body.
func TestFromBodyKeepsItsMembers(t *testing.T) {
	t.Parallel()
	type search struct {
		Shelf int    `json:"shelf" path:"shelf"`
		Words string `json:"words" query:"q"`
	}
	e := newTestAPI(t, func(a *web.API) { web.Add(a, public("POST", "/searches"), web.FromBody(same[search])) })
	require.JSONEq(t, `{"shelf":1,"words":"emma"}`, e.replyTo(t, "POST", "/searches", `{"shelf":1,"words":"emma"}`))
	require.JSONEq(t, `{"shelf":1,"words":"emma"}`, e.replyTo(t, "POST", "/searches?q=emma", `{"shelf":1}`))
	require.JSONEq(t, `{"shelf":1,"words":"emma"}`, e.replyTo(t, "POST", "/searches?q=other", `{"shelf":1,"words":"emma"}`))
	require.JSONEq(t, `{"shelf":1,"words":""}`, e.replyTo(t, "POST", "/searches", `{"shelf":1,"words":""}`))
	require.Equal(t, "body: expected required property words to be present", e.faultOf(t, "POST", "/searches", `{"shelf":1}`))
	require.Empty(t, e.log.String())
}

// resolvedRequest gets its user from huma's hook.
type resolvedRequest struct {
	User   string `json:"user,omitempty"`
	Tenant string `json:"tenant,omitempty" header:"X-Tenant"`
}

func (r *resolvedRequest) Resolve(huma.Context) []error {
	*r = resolvedRequest{User: "ada", Tenant: "checked"}
	return nil
}

// TicketRef is a struct with a path parameter.
type TicketRef struct {
	ID int `json:"id" path:"id"`
}

func TestOlderAdaptersKeepWhatClientsCouldNotSet(t *testing.T) {
	t.Parallel()
	type named struct {
		TicketRef `json:"ref"`
	}
	e := newTestAPI(t, func(a *web.API) {
		web.Add(a, public("POST", "/params"), web.FromParams(same[resolvedRequest]))
		web.Add(a, public("POST", "/body"), web.FromBody(same[resolvedRequest]))
		web.Add(a, public("POST", "/named/{id}"), web.FromParams(same[named]))
		web.Add(a, public("POST", "/optional/{id}"), web.FromBody(same[*answerRequest]))
		web.Bind(a, public("POST", "/required/{id}"), same[*answerRequest])
	})
	for _, path := range []string{"/params", "/body"} {
		require.JSONEq(t, `{"user":"ada","tenant":"checked"}`, e.replyTo(t, "POST", path, `{"user":"eve"}`, "X-Tenant", "raw"))
	}
	require.JSONEq(t, `{"ref":{"id":1}}`, e.replyTo(t, "POST", "/named/1", `{"ref":{"id":2}}`))
	require.JSONEq(t, `null`, e.replyTo(t, "POST", "/optional/1", ""))
	e.refused(t, http.StatusBadRequest, "POST", "/required/1", nil)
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

// FuzzBindReadsParamsLikeHuma compares Bind's reader of parameters with huma's, which FromParams uses.
func FuzzBindReadsParamsLikeHuma(f *testing.F) {
	for _, query := range []string{
		"", "name=abc&page=2", "name=abcd", "name=", "name=a&name=b", "name=a&name=a", "small=-5", "small=-6", "small=128", "small=1.0", "count=0",
		"count=-1", "count=", "ratio=0.1", "ratio=NaN", "ratio=-1e39", "exact", "exact&page=1", "exact=no", "id=1,2", "id=1&id=2", "id=&id=2", "id=1,2,3",
		"id=x", "tag=a&tag=b", "tag=a,b", "since=2026-01-02T03:04:05Z", "since=2026", "day=2026-01-02", "key=" + uuid.NewString(), "key=1", "other=1",
		"name&name", "%6eame",
	} {
		f.Add(query, "agent")
	}
	e := newTestAPI(f, func(a *web.API) {
		web.Bind(a, public("GET", "/bound"), same[plainParams])
		web.Add(a, public("GET", "/huma"), web.FromParams(same[plainParams]))
	})
	require.Empty(f, e.log.String())
	f.Fuzz(func(t *testing.T, query, agent string) {
		values, err := url.ParseQuery(query)
		if err != nil || strings.ContainsFunc(query+agent, func(r rune) bool { return r <= ' ' || r > '~' || r == '#' }) {
			t.Skip()
		}
		bound := e.do(t, "GET", "/bound?"+query, nil, "X-Agent", agent)
		plain := e.do(t, "GET", "/huma?"+query, nil, "X-Agent", agent)
		require.Less(t, bound.Code, http.StatusInternalServerError, "%s", bound.Body)
		if hasEmptyItem(values["id"]) || hasEmptyItem(values["tag"]) || !utf8.ValidString(strings.Join(values["name"], "")) {
			return // only Bind skips every empty item, and refuses text that is not UTF-8
		}
		require.Equal(t, plain.Code, bound.Code, "%s%s", plain.Body, bound.Body)
		if bound.Code == http.StatusOK {
			require.Equal(t, plain.Body.String(), bound.Body.String())
		}
	})
}

func hasEmptyItem(list []string) bool {
	return len(list) > 0 && slices.Contains(strings.Split(strings.Join(list, ","), ","), "")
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
	require.Equal(t, "header.X-Tenant: expected text in UTF-8", e.faultOf(t, "GET", "/rows", "", "X-Tenant", "\xff"))
	require.Equal(t, "null", e.inDocument(t, "paths", "/rows", "get", "requestBody"))
	e.refused(t, http.StatusRequestEntityTooLarge, "GET", "/nothing", textBody(strings.Repeat(" ", int(e.limits.MaxBody)+1)))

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
	keyed := func(path string) web.Route {
		r := public("POST", path)
		r.Keyed = true
		return r
	}
	e := newTestAPI(t, func(a *web.API) {
		web.Bind(a, public("POST", "/bound/{sku}"), keyOf)
		web.Bind(a, public("POST", "/embedded/a"), func(_ context.Context, r embedded) (string, error) { return r.Key, nil })
		web.Add(a, keyed("/body/{sku}"), web.FromBody(keyOf))
		web.Add(a, keyed("/params/{sku}"), web.FromParams(keyOf))
	})
	for _, path := range []string{"/bound/a", "/embedded/a", "/body/a", "/params/a"} {
		require.JSONEq(t, `"k1"`, e.replyTo(t, "POST", path, "", "Idempotency-Key", "k1"))
		require.JSONEq(t, `""`, e.replyTo(t, "POST", path, ""))
	}
	require.JSONEq(t, `""`, e.replyTo(t, "POST", "/bound/a", `{"once":{"key":"forged"}}`))
	require.JSONEq(t, `""`, e.replyTo(t, "POST", "/embedded/a", `{"key":"forged"}`))
	require.JSONEq(t, `"own"`, e.replyTo(t, "POST", "/body/a", `{"once":{"key":"own"}}`), "a client of the time when the key came from the body")
	require.Contains(t, e.inDocument(t, "paths", "/bound/{sku}", "post", "parameters"), "Idempotency-Key")
	require.Empty(t, e.log.String())
}

// requireNamed checks that a mistake fails the start with Bind, and is a warning with an older adapter.
func requireNamed[Req any](t *testing.T, method, path, wantError, wantWarning string) {
	t.Helper()
	_, err := mountSurfaces(web.Surface{Module: "books", Routes: func(a *web.API) { web.Bind(a, public(method, path), same[Req]) }})
	require.ErrorContains(t, err, fmt.Sprintf("%s %s: %s", method, path, wantError))
	e := newTestAPI(t, func(a *web.API) {
		if method == "GET" {
			web.Add(a, public(method, path), web.FromParams(same[Req]))
		} else {
			web.Add(a, public(method, path), web.FromBody(same[Req]))
		}
	})
	require.Contains(t, e.log.String(), wantWarning)
}

func TestStartNamesWhatNothingFills(t *testing.T) {
	t.Parallel()
	type untagged struct{ ID int }
	type tagged struct {
		ID int `json:"-" path:"id"`
	}
	type member struct {
		Text string `json:"text"`
	}
	type deep struct {
		Filter map[string]string `json:"-" query:"filter"`
	}
	type pointer struct{ *Paging }
	type pointerToPath struct{ *TicketRef }
	type unexported struct{ member }
	requireNamed[untagged](t, "POST", "/x/{id}", `no field gets the placeholder {id}: give a field of web_test.untagged the tag path:"id"`, "placeholder={id}")
	requireNamed[untagged](t, "GET", "/x/:id", "a placeholder is written {id}, not :id", "write {id}, not :id")
	requireNamed[untagged](t, "GET", "/x", "field ID of web_test.untagged: nothing fills the field, because a GET has no body", "field=ID")
	requireNamed[member](t, "GET", "/x", "field Text of web_test.member: nothing fills the field", "because a GET has no body")
	requireNamed[tagged](t, "GET", "/x", "field ID of web_test.tagged: nothing fills the field: add the placeholder {id}", "add the placeholder {id}")
	requireNamed[tagged](t, "POST", "/x/{ID}", "no field gets the placeholder {ID}", "add the placeholder {id}")
	requireNamed[deep](t, "POST", "/x", "field Filter of web_test.deep: use a string", "field=Filter")
	requireNamed[pointer](t, "GET", "/x", "field Page of web_test.pointer: embed the struct without *", "field=Paging")
	requireNamed[pointerToPath](t, "POST", "/x/{id}", "field ID of web_test.pointerToPath: embed the struct without *", "embed the struct without *")
	requireNamed[unexported](t, "POST", "/x", "field Text of web_test.unexported: nothing fills the field", "its type is not exported")

	_, err := mountSurfaces(web.Surface{Module: "books", Routes: func(a *web.API) { web.Bind(a, public("POST", "/x"), same[resolvedRequest]) }})
	require.ErrorContains(t, err, "field Tenant of web_test.resolvedRequest: the method Resolve would run before the field is filled")
	_, err = mountSurfaces(web.Surface{Module: "books", Routes: func(a *web.API) {
		web.Bind(a, web.Route{Method: "POST", Path: "/x", ID: "x", Keyed: true}, same[member])
	}})
	require.ErrorContains(t, err, "POST /x is Keyed, but no field gets the key: add a contract.Once to web_test.member")
}
