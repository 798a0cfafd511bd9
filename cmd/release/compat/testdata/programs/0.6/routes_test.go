package main

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/transport/contract"
	"shop/modules/note"
	"shop/modules/note/notefx"
)

var noteFields = []string{"id", "owner", "author", "title", "text", "draft"}

func TestAccessAndErrors(t *testing.T) {
	t.Parallel()
	modulestest.Each(t, allModules(), func(t *testing.T, n *modulestest.Node) {
		draft := note.AddRequest{Title: "Plan", Draft: true}
		n.Do(t, post("/notes", "", draft)).Problem(t, http.StatusUnauthorized, "unauthenticated")
		adaID, ada := n.SignUp(t, "ada@example.com")
		_, editor := n.SignUpAs(t, "eve@example.com", "editor")
		added := n.Do(t, post("/notes", ada, draft)).OK(t, http.StatusCreated, noteFields...)
		require.Equal(t, adaID, added["owner"])
		require.Equal(t, "ada@example.com", added["author"])

		taken := n.Do(t, post("/notes", ada, draft)).Problem(t, http.StatusConflict, "title_taken")
		require.Equal(t, `a note is already called "Plan"`, taken["detail"])
		require.Equal(t, "choose another title", taken["hint"])
		require.Equal(t, []any{map[string]any{"location": "title", "message": "is taken"}}, taken["errors"])

		n.Do(t, get("/notes/1", "")).Problem(t, http.StatusNotFound, "note_not_found")
		requireStatus(t, n, http.StatusNoContent, put("/notes/1/title", editor, `{"title":"Other plan"}`))
		requireStatus(t, n, http.StatusUnprocessableEntity, put("/notes/1/title", ada, `{"id":2,"title":"Wrong"}`))
		found := n.DoWithin(t, modulestest.Budget{Calls: 1}, get("/notes/1", ada)).OK(t, http.StatusOK, noteFields...)
		require.Equal(t, "Other plan", found["title"])

		requireStatus(t, n, http.StatusForbidden, modulestest.Request{Method: http.MethodDelete, Path: "/notes/1", Token: ada})
		requireStatus(t, n, http.StatusNoContent, modulestest.Request{Method: http.MethodDelete, Path: "/notes/1", Token: editor})
		n.Do(t, get("/notes/1", ada)).Problem(t, http.StatusNotFound, "note_not_found")
	})
}

func TestPages(t *testing.T) {
	n := start(t)
	_, ada := n.SignUp(t, "ada@example.com")
	for _, title := range []string{"a", "b", "c"} {
		requireStatus(t, n, http.StatusCreated, post("/notes", ada, note.AddRequest{Title: title}))
	}
	list := func(query string) (titles []string, next string) {
		var page contract.Page[note.Note]
		reply := n.Do(t, get("/notes?"+query, ada))
		next = reply.OK(t, http.StatusOK, "items", "next_cursor")["next_cursor"].(string)
		require.NoError(t, json.Unmarshal(reply.Body, &page))
		for _, item := range page.Items {
			titles = append(titles, item.Title)
		}
		return titles, next
	}
	titles, next := list("limit=2")
	require.Equal(t, []string{"c", "b"}, titles)
	titles, next = list("limit=2&cursor=" + url.QueryEscape(next))
	require.Equal(t, []string{"a"}, titles)
	require.Empty(t, next)
	requireJSON(t, n, `{"items":[],"next_cursor":""}`, get("/notes?author=nobody", ada))
	requireStatus(t, n, http.StatusUnprocessableEntity, get("/notes?limit=201", ada))
	requireStatus(t, n, http.StatusUnprocessableEntity, get("/notes?cursor=wrong", ada))
}

func TestParameters(t *testing.T) {
	n := start(t)
	const folder = "0b9f3c1e-6a52-4d0e-9c47-2f1d8e7a5b10"
	requireJSON(t, n, `{"folder":"`+folder+`","ids":[],"labels":null,"exact":false,"pinned":null,"depth":3,"order":"asc","language":"","theme":""}`,
		get("/folders/"+folder+"?depth=", ""))

	full := get("/folders/"+folder+"?id=1,2&id=3&label=a,b&label=c&exact&pinned=false&since=2026-03-04T05:06:07Z&depth=0&order=desc", "")
	full.Header = map[string]string{"X-Language": "de", "Cookie": "theme=dark"}
	requireJSON(t, n, `{"folder":"`+folder+`","ids":[1,2,3],"labels":["a,b","c"],"exact":true,"pinned":false,"since":"2026-03-04T05:06:07Z",
		"depth":0,"order":"desc","language":"de","theme":"dark"}`, full)

	for _, query := range []string{"depth=300", "depth=-1", "depth=1&depth=2", "order=up", "id=x", "since=today"} {
		requireStatus(t, n, http.StatusUnprocessableEntity, get("/folders/"+folder+"?"+query, ""))
	}
	requireStatus(t, n, http.StatusUnprocessableEntity, get("/folders/17", ""))
}

func TestBodies(t *testing.T) {
	n := start(t)
	requireJSON(t, n, `{"paper":"a4","copies":1,"columns":[{"name":"x","width":10}]}`,
		post("/previews", "", `{"paper":"a4","columns":[{"name":"x"}]}`))
	requireJSON(t, n, `{"paper":"a4","columns":[{"name":"x"}]}`,
		post("/previews", "", `{"paper":"a4","copies":0,"columns":[{"name":"x","width":0}]}`))
	const full = `{"paper":"letter","copies":9,"code":"DE","contact":"ada@example.com","due":"2026-03-04T05:06:07+02:00",
		"columns":[{"name":"<größe>","width":255}],"extras":{"a":"b"}}`
	requireJSON(t, n, full, post("/previews", "", full))

	for _, member := range []string{`"copies":10`, `"copies":-1`, `"copies":"1"`, `"code":"de"`, `"contact":"ada"`, `"due":"today"`, `"Copies":1`, `"other":1`} {
		requireStatus(t, n, http.StatusUnprocessableEntity, post("/previews", "", `{"paper":"a4","columns":[{"name":"x"}],`+member+`}`))
	}
	for _, columns := range []string{`[]`, `[{}]`, `[{"name":""}]`, `[{"name":"x","width":256}]`, `[{"name":"x"},{"name":"y"},{"name":"z"}]`} {
		requireStatus(t, n, http.StatusUnprocessableEntity, post("/previews", "", `{"paper":"a4","columns":`+columns+`}`))
	}
	refused := requireStatus(t, n, http.StatusUnprocessableEntity, post("/previews", "", `{"paper":"a5","columns":[{"name":"x"}]}`))
	var problem struct{ Errors []struct{ Location string } }
	require.NoError(t, json.Unmarshal(refused.Body, &problem))
	require.Len(t, problem.Errors, 1)
	require.Contains(t, problem.Errors[0].Location, "paper")
	requireStatus(t, n, http.StatusBadRequest, post("/previews", "", `{"paper":`))
}

func TestAdapters(t *testing.T) {
	n := start(t)
	_, ada := n.SignUp(t, "ada@example.com")
	n.Do(t, post("/jottings", ada, `{"title":"Plan"}`)).OK(t, http.StatusCreated, noteFields...)
	requireStatus(t, n, http.StatusUnprocessableEntity, post("/jottings", ada, `{"title":""}`))
	requireStatus(t, n, http.StatusOK, put("/jottings/1", ada, `{"title":"Other plan"}`))
	require.Equal(t, "Other plan", n.Do(t, get("/jottings/1", ada)).OK(t, http.StatusOK, noteFields...)["title"])
	requireJSON(t, n, `["Other plan"]`, get("/jottings?word=OTHER", ada))
	requireJSON(t, n, `[]`, get("/jottings?word=none", ada))
}

func TestUploadsAndDownloads(t *testing.T) {
	n := start(t)
	_, ada := n.SignUp(t, "ada@example.com")
	upload := func(name, data string) modulestest.Request {
		return modulestest.Request{Method: http.MethodPost, Path: "/notes/files", Token: ada,
			Files: []modulestest.File{{Field: "file", Name: name, ContentType: "text/plain", Data: []byte(data)}}}
	}
	requireStatus(t, n, http.StatusNoContent, upload("list.txt", "milk"))
	n.Do(t, upload("bytes.txt", "\xff")).Problem(t, http.StatusUnprocessableEntity, "not_text")
	requireStatus(t, n, http.StatusRequestEntityTooLarge, upload("long.txt", strings.Repeat("x", 65<<10)))
	requireStatus(t, n, http.StatusUnsupportedMediaType, post("/notes/files", ada, `{}`))

	text := requireStatus(t, n, http.StatusOK, get("/notes/1/text", ""))
	require.Equal(t, "milk", string(text.Body))
	require.Equal(t, "text/plain; charset=utf-8", text.Header.Get("Content-Type"))
	require.Equal(t, `attachment; filename="note.txt"`, text.Header.Get("Content-Disposition"))
	table := requireStatus(t, n, http.StatusOK, get("/notes/1/csv", ""))
	require.Equal(t, "list.txt,milk", string(table.Body))
	require.Equal(t, "text/csv", table.Header.Get("Content-Type"))
	n.Do(t, get("/notes/2/text", "")).Problem(t, http.StatusNotFound, "note_not_found")

	whole := put("/texts/raw", ada, []byte("eggs"))
	whole.Header = map[string]string{"Content-Type": "text/plain"}
	require.Equal(t, "eggs", n.Do(t, whole).OK(t, http.StatusOK, noteFields...)["text"])
}

func TestForms(t *testing.T) {
	n := start(t)
	_, ada := n.SignUp(t, "ada@example.com")
	form := func(path string, values url.Values) modulestest.Request {
		return modulestest.Request{Method: http.MethodPost, Path: path, Token: ada, Form: values}
	}
	textOf := func(values url.Values) any {
		return n.Do(t, form("/notes/form", values)).OK(t, http.StatusOK, noteFields...)["text"]
	}
	require.Equal(t, "größer & more", textOf(url.Values{"title": {"a"}, "text": {"größer & more"}, "unknown": {"x"}}))
	require.Equal(t, "nothing", textOf(url.Values{"title": {"b"}}))
	require.Equal(t, "", textOf(url.Values{"title": {"c"}, "text": {""}}))
	requireStatus(t, n, http.StatusUnprocessableEntity, form("/notes/form", url.Values{"text": {"no title"}}))
	requireStatus(t, n, http.StatusUnprocessableEntity, form("/notes/form", url.Values{"title": {strings.Repeat("x", 21)}}))
	requireJSON(t, n, `{"a":["1","2"]}`, form("/forms", url.Values{"a": {"1", "2"}}))
}

func TestWebhookRoute(t *testing.T) {
	n := start(t, modulestest.Settings("note", func(s *notefx.Settings) { s.HookSecret = "secret" }))
	const body = `{"kind": "ping",  "unknown": 1}`
	hook := post("/note-hook", "", body)
	require.Equal(t, "sha256", requireStatus(t, n, http.StatusForbidden, hook).Header.Get("X-Expected"))
	mac := hmac.New(sha256.New, []byte("secret"))
	mac.Write([]byte(body))
	hook.Header = map[string]string{"X-Signature": hex.EncodeToString(mac.Sum(nil))}
	require.Equal(t, "ping", requireStatus(t, n, http.StatusAccepted, hook).Header.Get("X-Kind"))
}

func TestSafeRetries(t *testing.T) {
	n := start(t)
	_, ada := n.SignUp(t, "ada@example.com")
	_, bob := n.SignUp(t, "bob@example.com")
	keyed := func(path, token, body string) modulestest.Request {
		r := post(path, token, body)
		r.Header = map[string]string{"Idempotency-Key": "key of " + path}
		return r
	}
	first := string(requireStatus(t, n, http.StatusOK, keyed("/reservations", ada, `{"sku":"pen"}`)).Body)
	n.Restart(t, "stock")
	requireJSON(t, n, first, keyed("/reservations", ada, `{"sku":"pen"}`))
	n.Do(t, keyed("/reservations", ada, `{"sku":"ink"}`)).Problem(t, http.StatusUnprocessableEntity, "idempotency_key_reused")
	requireJSON(t, n, `1`, get("/reservations/pen", ""))
	requireStatus(t, n, http.StatusOK, keyed("/reservations", bob, `{"sku":"pen"}`))
	requireJSON(t, n, `2`, get("/reservations/pen", ""))

	cart := keyed("/carts", ada, `{"skus":["ink","ink"]}`)
	requireJSON(t, n, string(requireStatus(t, n, http.StatusOK, cart).Body), cart)
	requireJSON(t, n, `2`, get("/reservations/ink", ""))
}

func TestOpenAPIDocument(t *testing.T) {
	n := start(t)
	var document struct {
		Info  struct{ Title string }
		Paths map[string]map[string]struct {
			OperationID, Summary string
			Responses            map[string]any
		}
	}
	require.NoError(t, json.Unmarshal(requireStatus(t, n, http.StatusOK, get("/openapi.json", "")).Body, &document))
	require.Equal(t, "Shop", document.Info.Title)
	add := document.Paths["/notes"]["post"]
	require.Equal(t, "add-note", add.OperationID)
	require.Equal(t, "Add a note", add.Summary)
	require.Contains(t, add.Responses, "201")
	require.Contains(t, add.Responses, "409")
}
