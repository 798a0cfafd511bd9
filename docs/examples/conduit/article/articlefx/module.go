// Package articlefx implements the article module. routes.go has its HTTP routes, which call the methods in the other files.
package articlefx

import (
	"context"
	"database/sql"
	"embed"

	"holon/modules"

	"conduit/article"
	"conduit/profile"
)

//go:embed migrations
var migrations embed.FS

// Module returns the article module, for a program's list of modules.
func Module() modules.Module {
	return modules.New(article.Contract, newService, modules.About("articles, tags, favorites and comments"),
		modules.Serve(NewClient, Methods[*service]), modules.Routes(addRoutes), modules.Database(migrations))
}

// service implements [article.Service].
type service struct {
	db           *sql.DB
	findProfiles func(context.Context, profile.Query) (profile.FindResult, error)
}

func newService(db *sql.DB, p profile.Service) *service { return &service{db, p.Find} }
