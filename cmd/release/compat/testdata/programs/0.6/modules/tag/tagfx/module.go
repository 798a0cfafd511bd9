// Package tagfx implements the tag module.
package tagfx

import (
	"context"
	"database/sql"
	"embed"
	"errors"
	"net/http"

	"holon/modules"
	"holon/modules/storage"
	"holon/transport/events"
	"holon/transport/status"
	"holon/transport/web"
	"shop/modules/tag"
)

//go:embed migrations
var migrations embed.FS

// Module declares the module, for the program's list of modules.
func Module() modules.Module {
	return modules.New(tag.Contract, newService, modules.Serve(NewClient, Methods[*service]), modules.Routes(addRoutes),
		modules.Database(migrations), modules.On(tag.WasAdded, (*service).notice))
}

// service implements the contract's methods.
type service struct {
	db     *sql.DB
	outbox *events.Outbox
}

// newService can take what it needs as parameters, such as the Service of another module.
func newService(db *sql.DB, outbox *events.Outbox) *service { return &service{db, outbox} }

// Add stores the row and its event in one transaction. The inner function may run twice, so it must change only the database.
func (s *service) Add(ctx context.Context, r tag.AddRequest) (tag.Tag, error) {
	t := tag.Tag{Name: r.Name}
	err := storage.Transact(ctx, s.db, func(ctx context.Context) error {
		if err := s.db.QueryRowContext(ctx, `INSERT INTO tags (name) VALUES ($1) RETURNING id`, t.Name).Scan(&t.ID); err != nil {
			return err
		}
		return s.outbox.Publish(ctx, tag.WasAdded.Fact(t))
	})
	return t, err
}

func (s *service) Get(ctx context.Context, r tag.GetRequest) (t tag.Tag, err error) {
	err = s.db.QueryRowContext(ctx, `SELECT id, name, noticed FROM tags WHERE id = $1`, r.ID).Scan(&t.ID, &t.Name, &t.Noticed)
	if errors.Is(err, sql.ErrNoRows) {
		return t, status.New(status.NotFound, "", "there is no tag %d", r.ID)
	}
	return t, err
}

// notice handles an event in a transaction, and takes effect once. For a mail or a call of another module, use modules.Job instead.
func (s *service) notice(ctx context.Context, t tag.Tag) error {
	_, err := s.db.ExecContext(ctx, `UPDATE tags SET noticed = true WHERE id = $1`, t.ID)
	return err
}

// addRoutes adds the module's HTTP routes, which /docs shows. Without Access, a route needs a signed-in user.
func addRoutes(a *web.API, s tag.Service) {
	web.Bind(a, web.Route{Method: http.MethodPost, Path: "/tags", ID: "add-tag", Access: web.Public, Status: http.StatusCreated}, s.Add)
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/tags/{id}", ID: "get-tag", Access: web.Public,
		Codes: []status.Code{status.NotFound}}, s.Get)
}
