package httpapi_test

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/http/httpapi"
	"holon/transport/web"
)

// replyWith is a method that always has the same reply.
func replyWith[T any](reply T) func(context.Context, struct{}) (T, error) {
	return func(context.Context, struct{}) (T, error) { return reply, nil }
}

// collectMismatches makes an API check its replies, and returns the list that their faults are added to.
func (e *testAPI) collectMismatches() *[]string {
	var faults []string
	e.CheckReplies(func(_ context.Context, err error) { faults = append(faults, err.Error()) })
	return &faults
}

type (
	writer struct {
		Name string `json:"name"`
	}
	shelf struct {
		Books   []string            `json:"books"`
		ByGenre map[string][]string `json:"by_genre"`
		Owner   *writer             `json:"owner"`
		Unknown []int               `json:"unknown" nullable:"true"`
	}
	listOf[T any] struct {
		Items []T `json:"items"`
	}
)

func TestEmptyListsAreSentAsEmpty(t *testing.T) {
	t.Parallel()
	shared := listOf[*shelf]{Items: []*shelf{{ByGenre: map[string][]string{"poems": nil}}, nil}}
	e := newTestAPI(t, func(a *web.API) {
		web.Bind(a, public("GET", "/shelves"), replyWith(shared))
		web.Bind(a, public("GET", "/none"), replyWith([]shelf(nil)))
	})
	faults := e.collectMismatches()
	require.JSONEq(t, `{"items":[{"books":[],"by_genre":{"poems":[]},"owner":null,"unknown":null},null]}`, e.replyTo(t, "GET", "/shelves", ""))
	require.JSONEq(t, `[]`, e.replyTo(t, "GET", "/none", ""))
	require.Empty(t, *faults)
	require.Equal(t, &shelf{ByGenre: map[string][]string{"poems": nil}}, shared.Items[0], "the handler's value must stay as it is")
	require.JSONEq(t, `{"anyOf":[{"$ref":"#/components/schemas/BooksWriter"},{"type":"null"}]}`,
		e.inDocument(t, "components", "schemas", "BooksShelf", "properties", "owner"))
}

func TestSchemaNamesAreValid(t *testing.T) {
	t.Parallel()
	type größe struct{ N int }
	e := newTestAPI(t, func(a *web.API) {
		web.Bind(a, public("GET", "/a"), replyWith(struct{}{}))
		web.Bind(a, public("GET", "/b"), replyWith(listOf[writer]{}))
		web.Bind(a, public("GET", "/c"), replyWith(listOf[map[string]listOf[*größe]]{}))
		web.Bind(a, public("POST", "/d"), same[listOf[struct {
			A string `json:"a/b"`
		}]])
	})
	faults := e.collectMismatches()
	for _, path := range []string{"/a", "/b", "/c"} {
		e.replyTo(t, "GET", path, "")
	}
	e.replyTo(t, "POST", "/d", `{"items":[{"a/b":"x"}]}`)
	require.Empty(t, *faults)
	schemas := documentOf(t, e).Components.Schemas
	require.Contains(t, schemas, "BooksListOfWriter")
	for name := range schemas {
		require.Regexp(t, `^[A-Za-z0-9._-]+$`, name)
	}
}

// TestSharedTypeIsTrueOfBothSides has a pointer that a reply may leave nil, and that a request must fill.
func TestSharedTypeIsTrueOfBothSides(t *testing.T) {
	t.Parallel()
	type book struct {
		Writer *writer `json:"writer"`
	}
	e := newTestAPI(t, func(a *web.API) { web.Bind(a, public("POST", "/books"), same[listOf[book]]) })
	e.faultOf(t, "POST", "/books", `{"items":[{"writer":null}]}`)
	require.Contains(t, e.inDocument(t, "paths", "/books", "post", "requestBody"), `/BooksListOfBookInput"`)
	require.Contains(t, e.inDocument(t, "components", "schemas", "BooksListOfBookInput"), `/BooksBookInput"`)
	require.NotContains(t, e.inDocument(t, "components", "schemas", "BooksBookInput"), "null")
	require.Contains(t, e.inDocument(t, "components", "schemas", "BooksBook"), "null")
	require.NotContains(t, documentOf(t, e).Components.Schemas, "BooksWriterInput")
}

// TestTagsForRequestsDoNotStopTheStart has an example that suits only the text that a request sends.
func TestTagsForRequestsDoNotStopTheStart(t *testing.T) {
	t.Parallel()
	type link struct {
		URL *url.URL `json:"url" example:"https://example.com" doc:"A link."`
	}
	e := newTestAPI(t, func(a *web.API) { web.Bind(a, public("GET", "/link"), replyWith(link{})) })
	require.JSONEq(t, `{"description":"A link."}`, e.inDocument(t, "components", "schemas", "BooksLink", "properties", "url"))
}

func TestWildcardsAreDocumentedAsPlaceholders(t *testing.T) {
	t.Parallel()
	type file struct {
		Name string `path:"name"`
	}
	e := newTestAPI(t, func(a *web.API) {
		web.Bind(a, public("GET", "/files/{name...}"), same[file])
		web.Bind(a, public("DELETE", "/files/{name}"), same[file])
	})
	paths := documentOf(t, e).Paths
	require.Len(t, paths, 1)
	require.Len(t, paths["/files/{name}"], 2)
	require.Equal(t, "name", paths["/files/{name}"]["get"].Parameters[0].Name)
}

func TestRepliesAreChecked(t *testing.T) {
	t.Parallel()
	type ticket struct {
		State string `json:"state" enum:"open,closed"`
	}
	e := newTestAPI(t, func(a *web.API) {
		web.Bind(a, public("GET", "/good/{$}"), replyWith(ticket{"open"}))
		web.Bind(a, public("GET", "/bad/{$}"), replyWith(listOf[ticket]{[]ticket{{"lost"}}}))
		web.Add(a, public("GET", "/none"), func(context.Context, *struct{}) (*web.JSON[ticket], error) { return nil, nil })
	})
	faults := e.collectMismatches()
	e.replyTo(t, "GET", "/good/", "")
	e.faultOf(t, "GET", "/good/?other=1", "")
	require.JSONEq(t, `{"items":[{"state":"lost"}]}`, e.replyTo(t, "GET", "/bad/", ""), "the check changes no reply")
	e.replyTo(t, "GET", "/none", "")
	require.Len(t, *faults, 2)
	require.Contains(t, (*faults)[0], "the reply of GET /bad/{$} does not fit its schema in the OpenAPI document: BooksTicket/properties/state: enum: lost")
	require.Contains(t, (*faults)[1], "the reply has no JSON body")
}

func TestOwnErrorsHaveEmptyLists(t *testing.T) {
	t.Parallel()
	e := newTestAPI(t, func(*web.API) {}, func(p *httpapi.Params) {
		p.Errors = web.ErrorsAs(func(*http.Request, *web.Problem) listOf[string] { return listOf[string]{} })
	})
	require.JSONEq(t, `{"items":[]}`, e.do(t, "GET", "/missing", nil).Body.String())
}

// addDownload adds a route whose output has the given fields.
func addDownload[Out any](a *web.API, path string, out Out) {
	web.Add(a, public("GET", path), func(context.Context, *struct{}) (*Out, error) { return &out, nil })
}

func TestBytesNeverBecomeAPageByAGuess(t *testing.T) {
	t.Parallel()
	page, image := []byte("<html><script>alert(1)</script>"), []byte("\x89PNG\r\n\x1a\n")
	type pdf struct {
		ContentType string `header:"Content-Type"`
		Body        []byte `contentType:"application/pdf"`
	}
	type anyImage struct {
		Body []byte `contentType:"image/*"`
	}
	type writtenCSV struct {
		Body func(huma.Context) `contentType:"text/csv"`
	}
	type writtenImage struct {
		Body func(huma.Context) `contentType:"image/*"`
	}
	type typeList struct {
		ContentType []string `header:"Content-Type"`
		Body        []byte
	}
	write := func(c huma.Context) { _, _ = c.BodyWriter().Write(page) }
	e := newTestAPI(t, func(a *web.API) {
		addDownload(a, "/declared", pdf{Body: page})
		addDownload(a, "/header", pdf{ContentType: "application/pdf; version=2", Body: page})
		addDownload(a, "/wildcard", anyImage{page})
		addDownload(a, "/image", anyImage{image})
		addDownload(a, "/xml", web.JSON[[]byte]{Body: []byte(`<?xml version="1.0"?><svg/>`)})
		addDownload(a, "/interface", web.JSON[any]{Body: page})
		addDownload(a, "/written", huma.StreamResponse{Body: write})
		addDownload(a, "/written-declared", writtenCSV{write})
		addDownload(a, "/written-after-status", huma.StreamResponse{Body: func(c huma.Context) {
			c.SetStatus(http.StatusOK)
			write(c)
		}})
		addDownload(a, "/written-after-hints", huma.StreamResponse{Body: func(c huma.Context) {
			c.SetStatus(http.StatusEarlyHints)
			write(c)
		}})
		addDownload(a, "/ranges", writtenImage{func(c huma.Context) {
			r, w := humago.Unwrap(c)
			http.ServeContent(w, r, "upload.html", time.Time{}, bytes.NewReader(page))
		}})
		addDownload(a, "/header-list", typeList{[]string{"text/csv"}, page})
		web.Bind(a, public("GET", "/bound"), replyWith(page))
	})
	_, err := mountSurfaces(httpapi.Surface{Module: "books", Routes: func(a *web.API) { web.Bind(a, public("GET", "/pdf"), replyWith(pdf{})) }})
	require.ErrorContains(t, err, "GET /pdf: web.Bind would send the download httpapi_test.pdf as JSON: use web.Add")

	server := httptest.NewServer(e) // a recorder would not guess as net/http does
	defer server.Close()
	const binary = "application/octet-stream"
	for path, want := range map[string]struct{ sent, documented string }{
		"/declared": {"application/pdf", "application/pdf"}, "/header": {"application/pdf; version=2", "application/pdf"},
		"/wildcard": {binary, "*/*"}, "/image": {"image/png", "image/*"}, "/xml": {binary, "*/*"}, "/interface": {binary, ""}, "/bound": {binary, "*/*"},
		"/written": {binary, "*/*"}, "/written-declared": {"text/csv", "text/csv"}, "/written-after-status": {binary, "*/*"},
		"/written-after-hints": {binary, "*/*"}, "/ranges": {binary, "*/*"}, "/header-list": {"text/csv", "*/*"},
	} {
		response, err := server.Client().Get(server.URL + path)
		require.NoError(t, err)
		body, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		require.NoError(t, response.Body.Close())
		require.NotEmpty(t, body)
		require.Equal(t, want.sent, response.Header.Get("Content-Type"), path)
		require.Equal(t, "nosniff", response.Header.Get("X-Content-Type-Options"))
		if want.documented != "" {
			var content map[string]any
			require.NoError(t, json.Unmarshal([]byte(e.inDocument(t, "paths", path, "get", "responses", "200", "content")), &content))
			require.Contains(t, content, want.documented, path)
			require.NotContains(t, content, "application/json", path)
		}
	}
}

func TestOnlyADeclaredPageRuns(t *testing.T) {
	t.Parallel()
	script := []byte(`<svg xmlns="http://www.w3.org/2000/svg"><script>alert(1)</script></svg>`)
	type stored struct {
		ContentType string `header:"Content-Type"`
		Policy      string `header:"Content-Security-Policy"`
		Body        []byte `contentType:"image/*"`
	}
	type text struct {
		ContentType string `header:"Content-Type"`
		Body        []byte `contentType:"text/plain"`
	}
	type drawing struct {
		Body []byte `contentType:"image/svg+xml"`
	}
	type page struct {
		Body []byte `contentType:"text/html; charset=utf-8"`
	}
	type writtenPage struct {
		Body func(huma.Context) `contentType:"text/html"`
	}
	type typedJSON struct {
		ContentType string `header:"Content-Type"`
		Body        string
	}
	serve := func(c huma.Context) {
		r, w := humago.Unwrap(c)
		http.ServeContent(w, r, "upload.html", time.Unix(1, 0), bytes.NewReader(script))
	}
	routes := func(a *web.API) {
		addDownload(a, "/stored", stored{ContentType: "image/svg+xml", Body: script})
		addDownload(a, "/stored-with-policy", stored{"text/html", "frame-src sandbox.example", script})
		addDownload(a, "/own-sandbox", stored{"text/html", "sandbox allow-scripts", script})
		addDownload(a, "/replaced", text{"text/html", script})
		addDownload(a, "/two-types", text{"text/plain;a=b,text/html", script})
		addDownload(a, "/drawing", drawing{script})
		addDownload(a, "/served", huma.StreamResponse{Body: serve})
		addDownload(a, "/json", typedJSON{"application/a+json", "<script>"})
		addDownload(a, "/text", text{Body: script})
		addDownload(a, "/page", page{script})
		addDownload(a, "/written-page", writtenPage{serve})
	}
	passOn := func(next http.Handler) http.Handler { return next }
	behindMiddleware := func(p *httpapi.Params) { p.Surfaces[0].Middleware = append(p.Surfaces[0].Middleware, passOn) }
	for _, e := range []*testAPI{newTestAPI(t, routes), newTestAPI(t, routes, behindMiddleware)} {
		for path, want := range map[string][]string{
			"/stored": {"sandbox"}, "/stored-with-policy": {"frame-src sandbox.example", "sandbox"}, "/own-sandbox": {"sandbox allow-scripts"},
			"/replaced": {"sandbox"}, "/two-types": {"sandbox"}, "/drawing": {"sandbox"}, "/served": {"sandbox"}, "/json": {"sandbox"},
			"/text": nil, "/page": nil, "/written-page": nil,
		} {
			w := e.do(t, "GET", path, nil)
			require.Equal(t, http.StatusOK, w.Code, path)
			require.Equal(t, want, w.Result().Header["Content-Security-Policy"], path)
		}
		cached := e.do(t, "GET", "/written-page", nil, "If-Modified-Since", time.Unix(2, 0).UTC().Format(http.TimeFormat))
		require.Equal(t, http.StatusNotModified, cached.Code)
		require.Empty(t, cached.Result().Header["Content-Security-Policy"], "a browser would add it to the page that it has")
	}
}

// mood stores its own schema among the named ones.
type mood string

func (mood) Schema(r huma.Registry) *huma.Schema {
	r.Map()["Mood"] = &huma.Schema{Type: huma.TypeString, Enum: []any{"calm", "wild"}}
	return &huma.Schema{Ref: "#/components/schemas/Mood"}
}

func TestSchemaThatATypeStoresIsDocumented(t *testing.T) {
	t.Parallel()
	e := newTestAPI(t, func(a *web.API) { web.Bind(a, public("GET", "/moods"), replyWith([]mood{"calm"})) })
	require.JSONEq(t, `{"type":"string","enum":["calm","wild"]}`, e.inDocument(t, "components", "schemas", "Mood"))
}

func TestTimeInAHeaderIsInGMT(t *testing.T) {
	t.Parallel()
	type output struct {
		LastModified time.Time `header:"Last-Modified"`
	}
	seoul := time.Date(2027, 3, 1, 23, 13, 20, 0, time.FixedZone("KST", 9*60*60))
	e := newTestAPI(t, func(a *web.API) { addDownload(a, "/file", output{seoul}) })
	require.Equal(t, "Mon, 01 Mar 2027 14:13:20 GMT", e.do(t, "GET", "/file", nil).Header().Get("Last-Modified"))
}

// withTotal adds a member to its own fields.
type withTotal struct {
	Lines []int `json:"lines"`
}

func (w withTotal) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]any{"lines": w.Lines, "total": len(w.Lines)})
}

// TestRepliesFollowEncodingJSON has the cases in which the defaults of encoding/json/v2 differ.
func TestRepliesFollowEncodingJSON(t *testing.T) {
	t.Parallel()
	type plain struct {
		Count  int            `json:"count,omitempty"`
		Writer writer         `json:"writer,omitempty"`
		Wait   time.Duration  `json:"wait"`
		Sorted map[string]int `json:"sorted"`
		Pair   [2]byte        `json:"pair"`
		Bytes  []byte         `json:"bytes"`
		Flag   bool           `json:"flag,string"`
		Text   string         `json:"text"`
	}
	type exceptions struct {
		Any     any       `json:"any"`
		Pointer *[]int    `json:"pointer"`
		Own     withTotal `json:"own"`
		List    []int     `json:"list"`
	}
	e := newTestAPI(t, func(a *web.API) {
		web.Bind(a, public("GET", "/plain"), replyWith(plain{Wait: 5, Sorted: map[string]int{"c": 3, "a": 1, "b": 2}, Text: "<\u2028\xff>"}))
		web.Bind(a, public("GET", "/exceptions"), replyWith(exceptions{Any: []int(nil), Pointer: new([]int)}))
	})
	for path, want := range map[string]string{
		"/plain":      `{"writer":{"name":""},"wait":5,"sorted":{"a":1,"b":2,"c":3},"pair":[0,0],"bytes":"","flag":"false","text":"<\u2028` + "\ufffd>\"}",
		"/exceptions": `{"any":null,"pointer":null,"own":{"lines":[],"total":0},"list":[]}`,
	} {
		require.Equal(t, want+"\n", e.replyTo(t, "GET", path, ""))
	}
}
