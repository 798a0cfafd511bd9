package registryfx

import (
	"errors"

	"holon/configs"
	"holon/modules/registry/internal/api"
)

// Settings are the module's section of the configuration.
type Settings struct {
	MaxLeases int `yaml:"max_leases" help:"how many service instances may be registered; one owner may use at most fifteen sixteenths"`
	GuardMin  int `yaml:"guard_min" help:"if at least this many instances of an owner stop sending heartbeats at once, and these are more than half, the registry keeps them"`

	AnonymousRead bool `yaml:"anonymous_read" help:"whether everyone may read the registry over HTTP; false leaves that to admins and API keys for the registry; set it on the nodes of the gateway and of the registry"`
}

func defaultSettings() *Settings {
	return &Settings{MaxLeases: 65_536, GuardMin: 10, AnonymousRead: true}
}

func (s *Settings) readPolicy() api.ReadPolicy { return api.ReadPolicy{Closed: !s.AnonymousRead} }

// Validate checks that the settings are within their limits.
func (s *Settings) Validate() error {
	return errors.Join(configs.Between("max_leases", s.MaxLeases, 1, 1_000_000), configs.Between("guard_min", s.GuardMin, 1, 1_000_000))
}
