// Package articlefx implements the article module. routes.go has its HTTP routes, which call the methods in the other files.
package articlefx

import (
	"context"
	"database/sql"
	"embed"
	"io/fs"

	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/storage"

	"conduit/article"
	"conduit/profile"
)

//go:embed migrations
var migrations embed.FS

// Module returns the article module, for a program's list of modules.
func Module() modules.Module {
	return modules.Module{
		Name: "article", About: "articles, tags, favorites and comments", Contract: article.Contract, Needs: []string{"profile"},
		Client: NewClient, Surface: newSurface,
		Offer: fx.Options(
			modules.Storage(func() (fs.FS, error) { return fs.Sub(migrations, "migrations") }),
			modules.Methods(Methods[*service]),
			fx.Provide(func(db *storage.DB, p profile.Service) *service { return &service{storage.SQL(db), p.Find} }),
		),
	}
}

// service implements [article.Service].
type service struct {
	db           *sql.DB
	findProfiles func(context.Context, profile.Query) (profile.FindResult, error)
}
