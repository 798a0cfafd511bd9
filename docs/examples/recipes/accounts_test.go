package main

import (
	"context"
	"database/sql"
	"net/http"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/docs/examples/recipes/internal/note"
	"holon/docs/examples/recipes/internal/note/notefx"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/mail"
	"holon/modules/modulestest"
	"holon/modules/storage"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
	"holon/transport/web"
)

// This file has the manual's route with a path and a body, its check of the caller, and its job that reads an account.

type RenameRequest struct {
	ID    int64  `json:"id" path:"id"`
	Title string `json:"title" minLength:"1" maxLength:"100"`
}

func addRenameRoute(a *web.API, notes RenameClient) {
	web.Bind(a, web.Route{Method: http.MethodPut, Path: "/notes/{id}/title", ID: "rename-note",
		Status: http.StatusNoContent}, notes.Rename)
}

// RenameClient stands for the client that holon generates.
type RenameClient struct {
	Rename func(context.Context, RenameRequest) (struct{}, error)
}

type noteService struct{ db *sql.DB }

func (s *noteService) Rename(ctx context.Context, r RenameRequest) (struct{}, error) {
	caller := contract.PrincipalOf(ctx)
	isEditor := slices.Contains(caller.Roles, "editor")
	notFound := status.New(status.NotFound, "note_not_found", "you have no note %d", r.ID)
	return struct{}{}, storage.ExecOne(ctx, s.db, notFound,
		`UPDATE notes SET title = $1 WHERE id = $2 AND (owner = $3 OR $4)`, r.Title, r.ID, caller.Subject, isEditor)
}

func TestOwnerOrEditorRenamesANote(t *testing.T) {
	testenv.SkipIfRace(t)
	t.Parallel()
	var db *sql.DB
	rename := contract.Method[RenameRequest, struct{}]{Name: "note.rename", Callers: []contract.Caller{contract.Gateway}}
	tables := fstest.MapFS{"migrations/1_notes.sql": {Data: []byte("-- +goose Up\nCREATE TABLE notes (id bigint, owner text, title text);")}}
	notes := modules.New(contract.Contract{Module: "note", Major: 1, Methods: []contract.Described{rename}},
		func(own *sql.DB) *noteService {
			db = own
			return &noteService{own}
		},
		modules.Serve(func(l rpc.Link) RenameClient { return RenameClient{rpc.Bind(l, rename)} },
			func(s *noteService) []rpc.Handler { return []rpc.Handler{rpc.Handle(rename, s.Rename)} }),
		modules.Database(tables), modules.Routes(addRenameRoute))
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{
		gatewayfx.With(gatewayfx.Options{Cookie: web.Cookie{Name: "session"}}),
		userfx.With(userfx.Options{Roles: []string{"editor"}}),
		notes,
	})
	ownerID, owner := n.SignUpAs(t, "ada@example.com")
	_, stranger := n.SignUpAs(t, "bob@example.com")
	_, editor := n.SignUpAs(t, "eve@example.com", "editor")
	_, err := db.ExecContext(t.Context(), `INSERT INTO notes VALUES (7, $1, 'Draft')`, ownerID)
	require.NoError(t, err)
	put := func(token, body string) modulestest.Reply {
		return n.Do(t, modulestest.Request{Method: http.MethodPut, Path: "/notes/7/title", Token: token, Body: body})
	}

	require.Equal(t, http.StatusNoContent, put(editor, `{"title":"Edited"}`).Status)
	byCookie := n.Do(t, modulestest.Request{Method: http.MethodPut, Path: "/notes/7/title", Body: `{"title":"Plan"}`,
		Header: map[string]string{"Cookie": "session=" + owner}})
	require.Equal(t, http.StatusNoContent, byCookie.Status)
	put(stranger, `{"title":"Mine"}`).Problem(t, http.StatusNotFound, "note_not_found")
	put(owner, `{"title":""}`).Problem(t, http.StatusUnprocessableEntity, "invalid")
	put(owner, `{}`).Problem(t, http.StatusUnprocessableEntity, "invalid")
	var title string
	require.NoError(t, db.QueryRowContext(t.Context(), `SELECT title FROM notes WHERE id = 7`).Scan(&title))
	require.Equal(t, "Plan", title)
}

type notifier struct {
	users  user.Service
	sender mail.Sender
}

func newNotifier(users user.Service, sender mail.Sender) *notifier { return &notifier{users, sender} }

func (n *notifier) confirmNote(ctx context.Context, added note.Note) error {
	owner, err := n.users.Get(ctx, user.GetRequest{ID: added.Owner})
	if status.CodeOf(err) == status.NotFound {
		return nil // the account was deleted
	}
	if err != nil {
		return err
	}
	return n.sender.Send(ctx, mail.Message{To: []string{owner.Email}, Subject: "Saved: " + added.Title, Text: added.Text})
}

func TestJobReadsAnAccount(t *testing.T) {
	testenv.SkipIfRace(t)
	t.Parallel()
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{
		gatewayfx.Module(),
		userfx.Module().Grant(user.Get, "note"),
		notefx.Module().With(newNotifier, modules.Job(note.WasAdded, (*notifier).confirmNote)),
	})
	_, token := n.SignUpAs(t, "ada@example.com")
	added := n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/notes", Token: token, Body: `{"title":"Plan","text":"milk"}`})
	require.Equal(t, http.StatusCreated, added.Status)

	n.AwaitEvents(t)
	mails := n.Mails(t)
	require.Len(t, mails, 1)
	require.Equal(t, "Saved: Plan", mails[0].Subject)
	require.Equal(t, []string{"ada@example.com"}, mails[0].To)
}
