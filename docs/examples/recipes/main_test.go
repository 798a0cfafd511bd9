package main

import (
	"bufio"
	"database/sql"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"
	"go.uber.org/goleak"

	"holon/docs/examples/recipes/internal/note"
	"holon/docs/examples/recipes/internal/note/notefx"
	"holon/docs/examples/recipes/internal/payment"
	"holon/modules"
	"holon/modules/broker"
	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestDrafts(t *testing.T) {
	testenv.SkipIfRace(t)
	modulestest.Portable(t, notefx.Module(), userfx.Module())
	modulestest.Each(t, allModules(), func(t *testing.T, n *modulestest.Node) {
		users := modulestest.Client[user.Service](n, "user", contract.Gateway)
		ada, err := users.Register(t.Context(), user.RegisterRequest{Name: "Ada", Email: "ada@example.com", Password: modulestest.Password})
		require.NoError(t, err)

		notes := modulestest.Client[note.Service](n, "note", contract.Gateway)
		draft, err := notes.Add(modulestest.As(t, ada.ID), note.AddRequest{Title: "Plan", Draft: true})
		require.NoError(t, err)

		n.DoWithin(t, modulestest.Budget{Calls: 1}, modulestest.Request{Method: http.MethodGet, Path: fmt.Sprint("/notes/", draft.ID)}).
			Problem(t, http.StatusNotFound, "note_not_found")

		_, err = users.Delete(modulestest.As(t, ada.ID), user.DeleteRequest{ID: ada.ID})
		require.NoError(t, err)
		n.AwaitEvents(t) // the subscriber has handled user.WasDeleted
		_, err = notes.Get(modulestest.As(t, ada.ID), note.ID{ID: draft.ID})
		modulestest.Refused(t, err, status.NotFound, "note_not_found")
	}, modulestest.AlsoOnPostgres())
}

func TestEditorRemovesAnUpload(t *testing.T) {
	t.Parallel()
	n := modulestest.Start(t, modulestest.InProcess, allModules())
	_, editor := n.SignUpAs(t, "eve@example.com", "editor")
	uploaded := n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/notes/files", Token: editor,
		Files: []modulestest.File{{Field: "file", Name: "list.txt", ContentType: "text/plain", Data: []byte("milk")}}})
	require.Equal(t, http.StatusNoContent, uploaded.Status)
	require.Equal(t, http.StatusNoContent, n.Do(t, modulestest.Request{Method: http.MethodDelete, Path: "/notes/1", Token: editor}).Status)
}

// TestRecipes uses each recipe once, on one node.
func TestRecipes(t *testing.T) {
	t.Parallel()
	n := modulestest.Start(t, modulestest.InProcess, allModules(),
		modulestest.Settings("note", func(s *notefx.Settings) { s.Invite, s.KeepDrafts = "sesame", time.Microsecond }))
	do := func(method, path, token string, body any) modulestest.Reply {
		return n.Do(t, modulestest.Request{Method: method, Path: path, Token: token, Body: body})
	}

	// The program's own sign-up route, which needs the secret setting Invite.
	ada := map[string]string{"name": "Ada", "email": "ada@example.com", "password": modulestest.Password}
	require.Equal(t, http.StatusNotFound, do(http.MethodPost, "/users", "", ada).Status)
	do(http.MethodPost, "/join", "", ada).Problem(t, http.StatusForbidden, "not_invited")
	ada["invite"] = "sesame"
	var session user.Session
	require.NoError(t, json.Unmarshal(do(http.MethodPost, "/join", "", ada).Body, &session))
	token := session.AccessToken
	require.ErrorContains(t, new(notefx.Settings).Validate(), "keep_drafts")

	server := httptest.NewServer(n.API)
	defer server.Close()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL+"/notes/live", nil)
	require.NoError(t, err)
	stream, err := server.Client().Do(request)
	require.NoError(t, err)
	defer stream.Body.Close()

	// A typed route, a call with Allow, errors, and optional sign-in.
	plan := note.AddRequest{Title: "Plan", Draft: true}
	do(http.MethodPost, "/notes", "", plan).Problem(t, http.StatusUnauthorized, "unauthenticated")
	do(http.MethodPost, "/notes", token, note.AddRequest{}).Problem(t, http.StatusUnprocessableEntity, "invalid")
	added := do(http.MethodPost, "/notes", token, plan).OK(t, http.StatusCreated, "id", "owner", "author", "title", "text", "draft")
	require.Equal(t, "Ada", added["author"])
	taken := do(http.MethodPost, "/notes", token, plan).Problem(t, http.StatusConflict, "title_taken")
	require.Equal(t, "choose another title", taken["hint"])
	require.Len(t, taken["errors"], 1)
	require.Equal(t, http.StatusOK, do(http.MethodGet, "/notes/1", token, nil).Status)
	require.Equal(t, http.StatusNotFound, do(http.MethodGet, "/notes/1", "", nil).Status)

	// An upload. It is the first note in the stream, which leaves out drafts.
	upload := func(name, text string) int {
		return n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/notes/files", Token: token,
			Files: []modulestest.File{{Field: "file", Name: name, ContentType: "text/plain", Data: []byte(text)}}}).Status
	}
	require.Equal(t, http.StatusRequestEntityTooLarge, upload("long.txt", strings.Repeat("x", 64<<10)))
	require.Equal(t, http.StatusUnprocessableEntity, upload("photo.txt", "\xff\xd8"))
	require.Equal(t, http.StatusNoContent, upload("list.txt", "milk"))
	for lines := bufio.NewScanner(stream.Body); ; {
		require.True(t, lines.Scan())
		if strings.HasPrefix(lines.Text(), "data:") {
			require.Contains(t, lines.Text(), `"title":"list.txt","text":"milk"`)
			break
		}
	}

	download := do(http.MethodGet, "/notes/2/text", "", nil)
	require.Equal(t, "text/plain; charset=utf-8", download.Header.Get("Content-Type"))
	require.Equal(t, "milk", string(download.Body))

	// AfterCommit has woken the worker, which sets the metric.
	require.Eventually(t, func() bool {
		families, _ := n.Metrics.Gather()
		for _, f := range families {
			if f.GetName() == "notes_stored" {
				return f.GetMetric()[0].GetGauge().GetValue() == 2
			}
		}
		return false
	}, time.Minute, 5*time.Millisecond)

	// The schedule deletes the draft, and keeps the other note.
	n.Advance(t, 25*time.Hour)
	require.Equal(t, http.StatusNotFound, do(http.MethodGet, "/notes/1", token, nil).Status)
	require.Equal(t, http.StatusOK, do(http.MethodGet, "/notes/2", "", nil).Status)

	// Roles.
	require.Equal(t, http.StatusForbidden, do(http.MethodDelete, "/notes/2", token, nil).Status)
	_, err = modulestest.Client[user.Operators](n, "user", contract.Node).
		AssignRoles(t.Context(), user.AssignRolesRequest{Email: ada["email"], Add: []string{"editor"}})
	require.NoError(t, err)
	session, err = modulestest.Client[user.Sessions](n, "user", contract.Gateway).
		Refresh(t.Context(), user.RefreshRequest{RefreshToken: session.RefreshToken})
	require.NoError(t, err)
	require.Equal(t, http.StatusNoContent, do(http.MethodDelete, "/notes/2", session.AccessToken, nil).Status)
	require.Equal(t, http.StatusNotFound, do(http.MethodGet, "/notes/2", "", nil).Status)

	// Purge, the method behind the command "note purge". It needs the Grant of user.Find.
	require.Equal(t, http.StatusNoContent, upload("list.txt", "tea"))
	require.Equal(t, http.StatusOK, do(http.MethodGet, "/notes/3", "", nil).Status)
	_, err = modulestest.Client[note.Service](n, "note", contract.Node).Purge(t.Context(), note.PurgeRequest{Email: ada["email"]})
	require.NoError(t, err)
	require.Equal(t, http.StatusNotFound, do(http.MethodGet, "/notes/3", "", nil).Status)
}

func TestPayments(t *testing.T) {
	t.Parallel()
	var db *sql.DB
	m := payment.Module()
	m = m.With(fx.Populate(&db))
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{m})

	n.Feed(t, payment.WasSettled, "p-1", payment.Payment{Account: "ada", Cents: 500})
	n.Feed(t, payment.WasSettled, "p-1", payment.Payment{Account: "ada", Cents: 500}) // a duplicate message
	n.Feed(t, payment.WasSettled, "p-2", payment.Payment{Account: "ada", Cents: 70})
	n.AwaitEvents(t)

	var cents int64
	require.NoError(t, db.QueryRowContext(t.Context(), `SELECT cents FROM balances WHERE account = 'ada'`).Scan(&cents))
	require.EqualValues(t, 570, cents)

	line, err := m.InboundAdapters["ledger"](broker.Message{Body: []byte("p-17;ada;500")})
	require.NoError(t, err)
	require.Equal(t, broker.Message{ID: "p-17", Body: []byte(`{"account":"ada","cents":500}`)}, line)
}
