// Package orgfx declares the org module. Put [Module] into a program's list of modules, beside the user module. The organisations are then
// the program's tenants. Other modules use the contract, package holon/modules/org.
package orgfx

import (
	"cmp"
	"fmt"
	"log/slog"
	"regexp"

	"holon/modules"
	"holon/modules/org"
	"holon/modules/org/internal/api"
	"holon/modules/org/internal/directory"
	"holon/modules/org/internal/service"
	"holon/modules/storage/schedule"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/web"
)

// Options let a program's code customise the org module.
type Options struct {
	// Roles are the program's own roles, such as "reviewer". A member can have these, org.Admin and org.Owner.
	Roles []string
	// NoRoutes leaves out all HTTP routes of the module, and the page that an invitation opens. Another module can then offer its own, and
	// call the methods with Module.Allow.
	NoRoutes bool
}

// Module is the org module without options.
func Module() modules.Module { return With(Options{}) }

// With returns the org module with options.
func With(o Options) modules.Module {
	m := modules.New(org.Contract, o.newConfig, service.New,
		modules.About("organisations with their members, invitations and API keys"),
		modules.Settings(defaultSettings),
		modules.Database(service.Migrations),
		modules.SharedTables(service.SharedTables...),
		modules.Serve(api.NewClient, api.Methods[*service.Service]),
		modules.TenantDirectory(org.Current, o.newDirectory),
		modules.Job(org.InvitationWasCreated, (*service.Service).MailInvitation),
		// After a restore of this module, a replay removes the accounts that were deleted since the backup.
		modules.Subscribe(contract.Subscriber{Name: "org.events", Replayable: true},
			modules.On(user.WasDeleted, (*service.Service).ForgetAccount)),
		modules.OnErase((*service.Service).EndAccess),
		modules.Subscribe(contract.Subscriber{Name: "org.erasures"},
			modules.Job(org.WasDeleted, (*service.Service).AwaitErasure),
			modules.On(org.WasDeleted, (*service.Service).PublishErasure)),
		modules.Schedules(func(s *service.Service) []schedule.Schedule {
			return []schedule.Schedule{{Name: "org.prune", Cron: "@daily", Run: s.Prune}}
		}))
	if !o.NoRoutes {
		m = m.With(modules.Routes(api.AddRoutes))
	}
	return m
}

func (o Options) newConfig(s *Settings, node modules.Node) (service.Config, error) {
	builtInPage := "." + api.PagePath // below the path of the public address
	c := service.Config{
		Roles: o.Roles, Domain: s.Domain, URL: s.URL, InvitationPage: cmp.Or(s.InvitationPage, builtInPage), InvitationTTL: s.InvitationTTL,
		MaxOrgsPerUser: s.MaxPerUser, MaxInvitations: s.MaxInvitations, MaxMailsPerDay: s.MaxMailsPerDay, MaxKeys: s.MaxKeys,
	}
	if node.InDevelopment {
		c.LocalURL = node.LocalURL
	}
	return c, o.validate()
}

func (o Options) newDirectory(module org.Directory, log *slog.Logger) web.TenantDirectory[string] {
	return directory.New(module, o.Roles, log)
}

// maxRoles limits the roles of a program, because one request may have to carry all of them.
const maxRoles = 32

var rolePattern = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_.:-]{0,63}$`)

func (o Options) validate() error {
	if len(o.Roles) > maxRoles {
		return fmt.Errorf("orgfx.Options.Roles has %d roles: declare at most %d", len(o.Roles), maxRoles)
	}
	for _, role := range o.Roles {
		if role == org.Owner || role == org.Admin {
			return fmt.Errorf("orgfx.Options.Roles has %q, which every program has: remove it from the list", role)
		}
		if !rolePattern.MatchString(role) {
			return fmt.Errorf("orgfx.Options.Roles has %q: use 1 to 64 letters, digits and _.:- and begin with a letter", role)
		}
	}
	return nil
}
