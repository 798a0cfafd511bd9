package userfx

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"time"

	"holon/configs"
	"holon/modules"
	"holon/modules/user/internal/core"
)

// Settings is the section `user` of the configuration.
type Settings struct {
	TokenTTL    time.Duration `yaml:"token_ttl" help:"how long an access token is good; 1m to 24h"`
	SessionTTL  time.Duration `yaml:"session_ttl" help:"how long a session lasts after the sign-in, however often it is refreshed; token_ttl to 8760h"`
	SessionIdle time.Duration `yaml:"session_idle" help:"how long a session lasts without a refresh; token_ttl to 8760h"`
	KeyLead     time.Duration `yaml:"key_lead" help:"how long a signing key is published before it may sign; always longer than gateways take to ask"`
	Hashes      int           `yaml:"hashes" help:"passwords hashed at once, each in 19 MiB; 0 means one for every core"`
	Guesses     int           `yaml:"guesses" help:"wrong passwords that an account takes before each further one has to wait a minute; 0 sets no bound"`

	Mail MailSettings `yaml:"mail"`
}

func defaultSettings() *Settings {
	return &Settings{TokenTTL: time.Hour, SessionTTL: core.DefaultSessionTTL, SessionIdle: core.DefaultSessionIdle, KeyLead: time.Minute, Guesses: 10,
		Mail: MailSettings{}.withDefaults()}
}

// Validate returns an error for each setting that is out of range or inconsistent.
func (s *Settings) Validate() error {
	const year = 365 * 24 * time.Hour
	return errors.Join(
		configs.Between("token_ttl", s.TokenTTL, time.Minute, core.MaxTokenTTL),
		configs.Between("session_ttl", cmp.Or(s.SessionTTL, core.DefaultSessionTTL), s.TokenTTL, year),
		configs.Between("session_idle", cmp.Or(s.SessionIdle, core.DefaultSessionIdle), s.TokenTTL, year),
		configs.Between("key_lead", s.KeyLead, 45*time.Second, 24*time.Hour),
		configs.Between("hashes", s.Hashes, 0, 1024),
		configs.Between("guesses", s.Guesses, 0, 1000),
		s.Mail.withDefaults().validate(),
	)
}

func (s *Settings) coreSettings() core.Settings {
	return core.Settings{
		TokenTTL: s.TokenTTL, SessionTTL: s.SessionTTL, SessionIdle: s.SessionIdle, KeyLead: s.KeyLead, MaxWrongAttempts: s.Guesses,
		MaxConcurrentHashes: cmp.Or(s.Hashes, runtime.GOMAXPROCS(0)), RequireVerified: s.Mail.Verify == verifyRequire,
	}
}

// startTimeout limits the module's start, which reads the signing keys and may create two.
const startTimeout = 5 * time.Second

// signingKeyInitializer creates missing signing keys when the module starts. It leaves nothing running.
type signingKeyInitializer struct{ keys *core.SigningKeys }

func newSigningKeyInitializer(c *core.Core) modules.Runner {
	return signingKeyInitializer{c.SigningKeys}
}

func (k signingKeyInitializer) Start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	return k.keys.EnsureKeys(ctx)
}

func (signingKeyInitializer) Stop() {}
