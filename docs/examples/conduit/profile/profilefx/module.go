// Package profilefx implements the profile module. routes.go has its HTTP routes, which call the methods in the other files.
package profilefx

import (
	"database/sql"
	"embed"

	"holon/modules"
	"holon/modules/user"

	"conduit/profile"
)

//go:embed migrations
var migrations embed.FS

// Module returns the profile module, for a program's list of modules.
func Module() modules.Module {
	return modules.New(profile.Contract, newService, modules.About("sign-up, sign-in, profiles and followers"),
		modules.Serve(NewClient, Methods[*service]), modules.Routes(addRoutes), modules.Database(migrations))
}

// service implements [profile.Service].
type service struct {
	db        *sql.DB
	users     user.Service
	passwords user.Passwords
}

func newService(db *sql.DB, u user.Service, p user.Passwords) *service { return &service{db, u, p} }
