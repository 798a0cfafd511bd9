// Package articlefx is the article module: its declaration, rules and routes.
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

// Module is the article module, for the list of a program.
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

type service struct {
	db           *sql.DB
	findProfiles func(context.Context, profile.Query) (profile.FindResult, error)
}
