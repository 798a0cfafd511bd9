// Package applicationfx implements the application module.
package applicationfx

import (
	"embed"
	"time"

	"holon/configs"
	"holon/modules"

	"grants/modules/application"
)

//go:embed migrations
var migrations embed.FS

// Module declares the module, for the program's list of modules.
func Module() modules.Module {
	return modules.New(application.Contract, newService, newStore, newMailer, newAwarder,
		modules.About("applications, reviews and decisions"),
		modules.Settings(defaultSettings),
		modules.Database(migrations),
		modules.Serve(NewClient, Methods[*service]),
		modules.Routes(addRoutes),
		modules.Routes(addLiveRoute), modules.Feed(application.WasChanged, application.WasReviewed),
		modules.Job(application.WasChanged, (*mailer).reportStatus),
		modules.Job(application.DraftIsIdle, (*mailer).remindOfDraft),
		modules.Flow(awardFlow, (*awarder).run,
			modules.Signal(application.WasReviewed, application.Event.Key),
			modules.Signal(application.WasDecided, application.Event.Key)))
}

// Settings configures the module.
type Settings struct {
	Reviews     int           `yaml:"reviews" help:"how many reviews an application needs before an admin decides"`
	RemindAfter time.Duration `yaml:"remind_after" help:"how long after the last edit of a draft its applicant gets a reminder"`
}

func defaultSettings() *Settings { return &Settings{Reviews: 1, RemindAfter: 7 * 24 * time.Hour} }

// Validate stops the start if a setting cannot work.
func (s *Settings) Validate() error {
	if s.Reviews < 1 {
		return configs.Invalid("reviews", "must be at least 1")
	}
	if s.RemindAfter <= 0 {
		return configs.Invalid("remind_after", "must be positive")
	}
	return nil
}
