// Package profilefx is the profile module: its declaration, rules and routes.
package profilefx

import (
	"database/sql"
	"embed"
	"io/fs"

	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/storage"
	"holon/modules/user"

	"conduit/profile"
)

//go:embed migrations
var migrations embed.FS

// Module is the profile module, for the list of a program.
func Module() modules.Module {
	return modules.Module{
		Name: "profile", About: "sign-up, sign-in, profiles and followers", Contract: profile.Contract, Needs: []string{"user"},
		Client: NewClient, Surface: newSurface,
		Offer: fx.Options(
			modules.Storage(func() (fs.FS, error) { return fs.Sub(migrations, "migrations") }),
			modules.Methods(Methods[*service]),
			fx.Provide(func(db *storage.DB, u user.Service, p user.Passwords) *service {
				return &service{storage.SQL(db), u, p}
			}),
		),
	}
}

type service struct {
	db        *sql.DB
	users     user.Service
	passwords user.Passwords
}
