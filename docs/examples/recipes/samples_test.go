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
	"holon/modules/modulestest/testenv"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/events"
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

func reportModule(exportNote func(context.Context, note.Note) error) modules.Module {
	exports := contract.Subscriber{
		Name: "report.exports", Topics: []contract.AnyTopic{note.WasAdded},
		Timeout: 2 * time.Hour, Concurrency: 4,
	}
	m := modules.New(contract.Contract{Module: "report", Major: 1}, modules.Subscriptions(func() []events.Subscription {
		return []events.Subscription{events.Subscribe(exports, events.OnPrepared(note.WasAdded, exportNote, nil))}
	}))
	m.Subscribers = []contract.Subscriber{exports}
	return m
}

func withCacheWatchers(m modules.Module) modules.Module {
	m = m.With(modules.Watches(func(cache *sync.Map) []events.Watcher {
		return []events.Watcher{
			events.Watch(user.WasUpdated, func(_ context.Context, e user.Changed) { cache.Delete(e.ID) }),
			events.Missed(func(context.Context) { cache.Clear() }),
		}
	}))
	m.Watches = []contract.AnyTopic{user.WasUpdated}
	return m
}

func addNoteOnce(ctx context.Context, replies *idempotency.Store, once contract.Once, insertNote func(context.Context) (note.Note, error),
) (note.Note, bool, error) {
	return idempotency.Do(ctx, replies, "note.add", once, func(ctx context.Context) (note.Note, error) {
		return insertNote(ctx)
	})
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
	var replies *idempotency.Store
	report := reportModule(func(_ context.Context, n note.Note) error { exported.Store(n.Title, true); return nil })
	report = withCacheWatchers(report).With(fx.Supply(&cache), fx.Populate(&replies))
	n := modulestest.Start(t, modulestest.InProcess, append(allModules()[1:], ownGateway(), report))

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

	for attempt := range int64(2) {
		added, isReplay, err := addNoteOnce(t.Context(), replies, contract.Once{Key: "first"}, func(context.Context) (note.Note, error) {
			return note.Note{ID: attempt}, nil
		})
		require.NoError(t, err)
		require.Zero(t, added.ID, "both attempts get the first reply")
		require.Equal(t, attempt == 1, isReplay)
	}
	require.Contains(t, string(n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/notes/99"}).Body), `"Code":"note_not_found"`)
}
