package notefx

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"holon/docs/examples/recipes/internal/note"
	"holon/modules/storage"
	"holon/modules/storage/schedule"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"
)

// service implements [note.Service].
type service struct {
	db        *sql.DB
	outbox    *events.Outbox
	users     user.Service
	operators user.Operators
	worker    *gaugeWorker
}

func newService(db *sql.DB, outbox *events.Outbox, users user.Service, operators user.Operators, w *gaugeWorker) *service {
	return &service{db, outbox, users, operators, w}
}

func (s *service) Add(ctx context.Context, r note.AddRequest) (note.Note, error) {
	me, err := s.users.Get(ctx, user.GetRequest{ID: contract.PrincipalOf(ctx).Subject})
	if err != nil {
		return note.Note{}, err
	}
	n := note.Note{Owner: me.ID, Author: me.Name, Title: r.Title, Text: r.Text, Draft: r.Draft}
	err = storage.Transact(ctx, s.db, func(ctx context.Context) error {
		err := s.db.QueryRowContext(ctx, `INSERT INTO notes (owner, author, title, body, draft)
			VALUES ($1, $2, $3, $4, $5) RETURNING id`, n.Owner, n.Author, n.Title, n.Text, n.Draft).Scan(&n.ID)
		if err != nil {
			return err
		}
		if err := storage.AfterCommit(ctx, s.worker.wake); err != nil {
			return err
		}
		return s.outbox.Publish(ctx, note.WasAdded.Fact(n))
	})
	if storage.UniqueKey(err) == "notes(title)" {
		return note.Note{}, status.New(status.Conflict, "title_taken", "a note is already called %q", r.Title).
			WithField("title", "is taken").With(status.DetailHint, "choose another title")
	}
	return n, err
}

func (s *service) Get(ctx context.Context, r note.ID) (note.Note, error) {
	n := note.Note{ID: r.ID}
	err := s.db.QueryRowContext(ctx, `SELECT owner, author, title, body, draft FROM notes WHERE id = $1`, r.ID).
		Scan(&n.Owner, &n.Author, &n.Title, &n.Text, &n.Draft)
	if errors.Is(err, sql.ErrNoRows) || n.Draft && n.Owner != contract.PrincipalOf(ctx).Subject {
		return note.Note{}, status.New(status.NotFound, "note_not_found", "there is no note %d", r.ID)
	}
	return n, err
}

func (s *service) Remove(ctx context.Context, r note.ID) (struct{}, error) {
	_, err := s.db.ExecContext(ctx, `DELETE FROM notes WHERE id = $1`, r.ID)
	return struct{}{}, err
}

func (s *service) Purge(ctx context.Context, r note.PurgeRequest) (struct{}, error) {
	account, err := s.operators.Find(ctx, user.FindRequest{Email: r.Email})
	if err == nil {
		_, err = s.db.ExecContext(ctx, `DELETE FROM notes WHERE owner = $1`, account.ID)
	}
	return struct{}{}, err
}

// removeNotesOf deletes a user's notes when the account is deleted.
func (s *service) removeNotesOf(ctx context.Context, e user.Changed) error {
	_, err := s.db.ExecContext(ctx, `DELETE FROM notes WHERE owner = $1`, e.ID)
	return err
}

// schedules returns the module's scheduled work: every night, it deletes the drafts that are older than KeepDrafts.
func schedules(s *service, settings *Settings) []schedule.Schedule {
	return []schedule.Schedule{{Name: "note.old_drafts", Cron: "30 2 * * *", Run: func(ctx context.Context) error {
		_, err := s.db.ExecContext(ctx, `DELETE FROM notes WHERE draft AND added_at < $1`, time.Now().Add(-settings.KeepDrafts))
		return err
	}}}
}
