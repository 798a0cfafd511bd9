package main

import (
	"context"
	"database/sql"
	"errors"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/docs/examples/recipes/internal/note"
	"holon/docs/examples/recipes/internal/note/notefx"
	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/testkit/testenv"
)

// errorOfMailJob is the end of a job that has sent a mail.
func errorOfMailJob(statusCode int, err error) error {
	switch statusCode {
	case http.StatusBadRequest:
		return events.Permanent(err)
	case http.StatusTooManyRequests:
		return events.RetryAfter(err, time.Minute)
	}
	return err
}

func markAsDraft(ctx context.Context, n note.Note, db *sql.DB) error {
	_, err := db.ExecContext(ctx, `UPDATE notes SET draft = true, body = $1 WHERE id = $2`, events.AttemptOf(ctx).Failure, n.ID)
	return err
}

func TestSteeredJob(t *testing.T) {
	testenv.Slow(t)
	var db *sql.DB
	var mails atomic.Int32
	mailNote := func(context.Context, note.Note) error {
		return errorOfMailJob([]int{http.StatusTooManyRequests, http.StatusBadRequest}[mails.Add(1)-1], errors.New("refused"))
	}
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{userfx.Module().Allow(user.Get, "note"), notefx.Module().With(fx.Populate(&db),
		modules.Job(note.WasAdded, mailNote),
		modules.OnParked(note.WasAdded, markAsDraft),
	)})
	users := modulestest.Client[user.Service](n, "user", contract.Gateway)
	ada, err := users.Register(t.Context(), user.RegisterRequest{Name: "Ada", Email: "ada@example.com", Password: modulestest.Password})
	require.NoError(t, err)
	_, err = modulestest.Client[note.Service](n, "note", contract.Gateway).Add(modulestest.As(t, ada.ID), note.AddRequest{Title: "Plan"})
	require.NoError(t, err)
	n.Advance(t, time.Minute)
	require.EqualValues(t, 2, mails.Load())
	var body string
	require.NoError(t, db.QueryRowContext(t.Context(), `SELECT body FROM notes WHERE draft`).Scan(&body))
	require.Contains(t, body, "refused")
}
