package registryfx

import (
	"errors"

	"holon/configs"
	"holon/modules/registry/internal/api"
)

// Settings are the module's section of the configuration.
type Settings struct {
	MaxLeases int `yaml:"max_leases" help:"maximum number of registered service instances; one owner may use at most fifteen sixteenths of them"`
	GuardMin  int `yaml:"guard_min" help:"threshold of the protection against mass expiry; if at least this many of an owner's instances, and more than half of them, stop sending heartbeats at once, the registry keeps them"`

	AnonymousRead bool `yaml:"anonymous_read" help:"allow everyone to read the registry over HTTP, and not only admins and API keys for the registry; set it on the nodes of the gateway and of the registry"`
}

func defaultSettings() *Settings {
	return &Settings{MaxLeases: 65_536, GuardMin: 10}
}

func (s *Settings) readPolicy() api.ReadPolicy { return api.ReadPolicy{Closed: !s.AnonymousRead} }

// Validate checks that the settings are within their limits.
func (s *Settings) Validate() error {
	return errors.Join(configs.Between("max_leases", s.MaxLeases, 1, 1_000_000), configs.Between("guard_min", s.GuardMin, 1, 1_000_000))
}
