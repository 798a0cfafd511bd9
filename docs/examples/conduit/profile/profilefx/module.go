// Package profilefx implements the profile module. routes.go has its HTTP routes, which call the methods in the other files.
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

// Module returns the profile module, for a program's list of modules.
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

// service implements [profile.Service].
type service struct {
	db        *sql.DB
	users     user.Service
	passwords user.Passwords
}
