package main

import (
	"context"
	"database/sql"
	"errors"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/docs/examples/recipes/internal/note"
	"holon/docs/examples/recipes/internal/note/notefx"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/storage"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/web"
)

// This file has the manual's samples that the program of this folder does not need.

func ownGateway() modules.Module {
	type errorBody struct{ Code, Message string }
	return gatewayfx.With(gatewayfx.Options{
		Title:   "Notes",
		Schemes: []string{"Token", "Bearer"},
		Cookie:  web.Cookie{Name: "session"},
		Errors: web.ErrorsAs(func(_ *http.Request, p *web.Problem) errorBody {
			return errorBody{Code: p.Code, Message: p.Detail}
		}),
	})
}

// headerSessions stands in for an application's own sessions.
type headerSessions struct{}

func (headerSessions) UserID(r *http.Request) (string, error) { return r.Header.Get("Session"), nil }

func TestOwnSignIn(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	var sessions headerSessions
	gateway := gatewayfx.With(gatewayfx.Options{Identify: func(r *http.Request) (contract.Principal, error) {
		userID, err := sessions.UserID(r) // "" without a session
		return contract.Principal{Subject: userID}, err
	}})
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{gateway, userfx.Module()})
	id, _ := n.SignUpAs(t, "ada@example.com")
	require.Equal(t, http.StatusOK, n.Do(t, modulestest.Request{Method: "GET", Path: "/users/" + id, Header: map[string]string{"Session": id}}).Status)
}

func noteWithMoreParts(exportNote func(context.Context, note.Note) error) modules.Module {
	return notefx.Module().With(
		modules.Subscribe(contract.Subscriber{Name: "note.exports", Timeout: 2 * time.Hour, Concurrency: 4},
			modules.Job(note.WasAdded, exportNote)),
		modules.Watch(user.WasUpdated, func(_ context.Context, e user.Changed, cache *sync.Map) { cache.Delete(e.ID) }),
		modules.Missed(func(_ context.Context, cache *sync.Map) { cache.Clear() }),
	)
}

var errNoDraft = errors.New("the note is not a draft")

func publishDraft(ctx context.Context, db *sql.DB, id int64) error {
	err := storage.Transact(ctx, db, func(ctx context.Context) error {
		return storage.ExecOne(ctx, db, errNoDraft, `UPDATE notes SET draft = false WHERE id = $1 AND draft`, id)
	})
	return err
}

func TestPublishDraft(t *testing.T) {
	var db *sql.DB
	modulestest.Start(t, modulestest.InProcess, []modules.Module{userfx.Module(), notefx.Module().With(fx.Populate(&db))})
	_, err := db.ExecContext(t.Context(), `INSERT INTO notes (owner, author, title, body, draft) VALUES ('', '', 'Plan', '', true)`)
	require.NoError(t, err)
	require.NoError(t, publishDraft(t.Context(), db, 1))
	require.ErrorIs(t, publishDraft(t.Context(), db, 1), errNoDraft)
}

func TestSamples(t *testing.T) {
	testenv.SkipIfRace(t)
	var cache, exported sync.Map
	notes := noteWithMoreParts(func(_ context.Context, n note.Note) error { exported.Store(n.Title, true); return nil })
	notes = notes.With(fx.Supply(&cache))
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{ownGateway(), userfx.Module().Allow(user.Get, "note"), notes})

	users := modulestest.Client[user.Service](n, "user", contract.Gateway)
	ada, err := users.Register(t.Context(), user.RegisterRequest{Name: "Ada", Email: "ada@example.com", Password: modulestest.Password})
	require.NoError(t, err)
	cache.Store(ada.ID, ada)
	_, err = users.Update(modulestest.As(t, ada.ID), user.UpdateRequest{ID: ada.ID, Name: new("Ada Lovelace")})
	require.NoError(t, err)
	_, err = modulestest.Client[note.Service](n, "note", contract.Gateway).Add(modulestest.As(t, ada.ID), note.AddRequest{Title: "Plan"})
	require.NoError(t, err)
	n.AwaitEvents(t)
	_, isCached := cache.Load(ada.ID)
	require.False(t, isCached)
	_, isExported := exported.Load("Plan")
	require.True(t, isExported)
	_, err = users.Delete(modulestest.As(t, ada.ID), user.DeleteRequest{ID: ada.ID})
	require.NoError(t, err)
	n.AwaitEvents(t)

	require.Contains(t, string(n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/notes/1"}).Body), `"Code":"note_not_found"`,
		"the module's other handler has removed the note")
}
