package notefx

import (
	"context"
	"math"
	"net/http"

	"holon/docs/examples/recipes/internal/note"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/web"
)

var newestNotes = contract.List[note.Note, int64]{Name: "notes", Start: math.MaxInt64, Key: func(n note.Note) int64 { return n.ID }}

func (s *service) List(ctx context.Context, r note.ListRequest) (contract.Page[note.Note], error) {
	return newestNotes.Page(r.PageRequest, func(after int64, limit int) ([]note.Note, error) {
		return storage.Select(ctx, s.db, func(n *note.Note) []any { return []any{&n.ID, &n.Owner, &n.Author, &n.Title, &n.Text} },
			`SELECT id, owner, author, title, body FROM notes
			WHERE NOT draft AND ($1 = '' OR author = $1) AND id < $2 ORDER BY id DESC LIMIT $3`, r.Author, after, limit)
	})
}

func addListRoute(a *web.API, notes note.Finder) {
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/notes", ID: "list-notes", Summary: "List notes"}, notes.List)
}
