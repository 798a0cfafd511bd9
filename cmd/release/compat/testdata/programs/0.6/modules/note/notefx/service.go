package notefx

import (
	"context"
	"database/sql"
	"errors"
	"math"
	"slices"
	"sync"

	"holon/modules/storage"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"
	"shop/modules/note"
)

type service struct {
	db        *sql.DB
	outbox    *events.Outbox
	users     user.Service
	operators user.Operators
	authors   *sync.Map
}

func newService(db *sql.DB, outbox *events.Outbox, users user.Service, operators user.Operators, authors *sync.Map) *service {
	return &service{db, outbox, users, operators, authors}
}

func (s *service) authorOf(ctx context.Context, id string) (string, error) {
	if name, ok := s.authors.Load(id); ok {
		return name.(string), nil
	}
	me, err := s.users.Get(ctx, user.GetRequest{ID: id})
	if err == nil {
		s.authors.Store(id, me.Email)
	}
	return me.Email, err
}

func (s *service) Add(ctx context.Context, r note.AddRequest) (n note.Note, err error) {
	n = note.Note{Owner: contract.PrincipalOf(ctx).Subject, Title: r.Title, Text: r.Text, Draft: r.Draft}
	if n.Author, err = s.authorOf(ctx, n.Owner); err != nil {
		return note.Note{}, err
	}
	err = storage.Transact(ctx, s.db, func(ctx context.Context) error {
		err := s.db.QueryRowContext(ctx, `INSERT INTO notes (owner, author, title, body, draft)
			VALUES ($1, $2, $3, $4, $5) RETURNING id`, n.Owner, n.Author, n.Title, n.Text, n.Draft).Scan(&n.ID)
		if err != nil {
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

func (s *service) Get(ctx context.Context, r note.ID) (n note.Note, err error) {
	err = s.db.QueryRowContext(ctx, `SELECT id, owner, author, title, body, draft FROM notes WHERE id = $1 AND (NOT draft OR owner = $2)`,
		r.ID, contract.PrincipalOf(ctx).Subject).Scan(&n.ID, &n.Owner, &n.Author, &n.Title, &n.Text, &n.Draft)
	if errors.Is(err, sql.ErrNoRows) {
		return n, status.New(status.NotFound, "note_not_found", "there is no note %d", r.ID)
	}
	return n, err
}

func (s *service) Rename(ctx context.Context, r note.RenameRequest) (struct{}, error) {
	caller := contract.PrincipalOf(ctx)
	isEditor := slices.Contains(caller.Roles, "editor") || caller.Admin()
	notFound := status.New(status.NotFound, "note_not_found", "you have no note %d", r.ID)
	return struct{}{}, storage.ExecOne(ctx, s.db, notFound,
		`UPDATE notes SET title = $1 WHERE id = $2 AND (owner = $3 OR $4)`, r.Title, r.ID, caller.Subject, isEditor)
}

func (s *service) Remove(ctx context.Context, r note.ID) (struct{}, error) {
	return struct{}{}, storage.TransactAt(ctx, s.db, sql.LevelReadCommitted, func(ctx context.Context) error {
		_, err := s.db.ExecContext(ctx, `DELETE FROM notes WHERE id = ?`, r.ID)
		return err
	})
}

func (s *service) Purge(ctx context.Context, r note.PurgeRequest) (struct{}, error) {
	account, err := s.operators.Find(ctx, user.FindRequest{Email: r.Email})
	if err != nil {
		return struct{}{}, err
	}
	return struct{}{}, s.removeNotesOf(ctx, user.Changed{ID: account.ID})
}

func (s *service) removeNotesOf(ctx context.Context, e user.Changed) error {
	_, err := s.db.ExecContext(ctx, `DELETE FROM notes WHERE owner = $1`, e.ID)
	return err
}

var newestNotes = contract.List[note.Note, int64]{Name: "notes", Start: math.MaxInt64, Key: func(n note.Note) int64 { return n.ID }}

func (s *service) List(ctx context.Context, r note.ListRequest) (contract.Page[note.Note], error) {
	return newestNotes.Page(r.PageRequest, func(after int64, limit int) ([]note.Note, error) {
		return storage.Select(ctx, s.db, func(n *note.Note) []any { return []any{&n.ID, &n.Owner, &n.Author, &n.Title, &n.Text} },
			`SELECT id, owner, author, title, body FROM notes
			WHERE NOT draft AND ($1 = '' OR author = $1) AND id < $2 ORDER BY id DESC LIMIT $3`, r.Author, after, limit)
	})
}

func (s *service) Search(ctx context.Context, r note.SearchRequest) ([]string, error) {
	return storage.Select(ctx, s.db, func(title *string) []any { return []any{title} },
		`SELECT title FROM notes WHERE lower(title) LIKE lower($1) ESCAPE '\' ORDER BY id LIMIT 100`, "%"+r.Word+"%")
}

func (s *service) Describe(_ context.Context, f note.Filter) (note.Description, error) {
	return note.Description{Folder: f.Folder.String(), IDs: f.IDs, Labels: f.Labels, Exact: f.Exact, Pinned: f.Pinned, Since: f.Since,
		Depth: f.Depth, Order: f.Order, Language: f.Language, Theme: f.Theme}, nil
}

func (s *service) Preview(_ context.Context, l note.Layout) (note.Layout, error) { return l, nil }
