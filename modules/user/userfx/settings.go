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
	URL           string   `yaml:"url" help:"public address of the site, without a path, such as https://shop.example.com"`
	Origins       []string `yaml:"origins" help:"further addresses at which users sign in, such as https://shop.example.org; no wildcards"`
	PasskeyDomain string   `yaml:"passkey_domain" help:"domain on and below which a passkey works; a change makes existing passkeys useless; empty means the host of url"`

	TokenTTL     time.Duration `yaml:"token_ttl" help:"how long an access token is valid; 1m to 24h"`
	SessionTTL   time.Duration `yaml:"session_ttl" help:"maximum lifetime of a session, however often it is refreshed; from token_ttl to 8760h"`
	SessionIdle  time.Duration `yaml:"session_idle" help:"how long a session lasts without a refresh; from token_ttl to 8760h"`
	KeyLead      time.Duration `yaml:"key_lead" help:"how long a new signing key is published before it is used; gateways fetch it in this time; 45s to 24h"`
	Hashes       int           `yaml:"hashes" help:"maximum number of passwords hashed at once; each takes 19 MiB, or up to 128 MiB for an imported hash; 0 means one for each core"`
	Guesses      int           `yaml:"guesses" help:"number of wrong passwords after which an account allows only one attempt a minute; 0 means no limit"`
	GuessesPerIP int           `yaml:"guesses_per_ip" help:"number of wrong passwords that one IP address may send to all accounts together before it has to wait; 0 means twenty times guesses"`

	SignUpClosed configs.AutoBool `yaml:"sign_up_closed" help:"let only admins, and modules with a Grant, create accounts; auto closes POST /users if the gateway has issuers, Identify or an Authenticator"`

	RequireSecondFactor bool          `yaml:"require_second_factor" help:"make each user set up a second factor at the next sign-in; sessions without one end at their next refresh"`
	RecentSignIn        time.Duration `yaml:"recent_sign_in" help:"how long after a sign-in a user may change the address or a factor, or delete the account; 1m to 1h"`

	Providers       []ProviderSettings `yaml:"providers" help:"identity providers for signing in, such as {preset: google, client_id: ID} or {name: staff, issuer: URL, client_id: ID}"`
	ProviderSecrets []string           `yaml:"provider_secrets" secret:"optional" help:"client secrets of the providers, each as NAME=SECRET"`
	ProviderPage    string             `yaml:"provider_page" help:"path or URL of your own page that finishes a sign-in through a provider; empty means /users/sign-in"`

	FactorKeys []string `yaml:"factor_keys" secret:"optional" help:"keys for the secrets of time-based codes, as from openssl rand -hex 32; the first encrypts, and all decrypt; empty means that only passkeys can be second factors"`

	Mail MailSettings `yaml:"mail"`
}

func defaultSettings() *Settings {
	return &Settings{TokenTTL: time.Hour, SessionTTL: core.DefaultSessionTTL, SessionIdle: core.DefaultSessionIdle, KeyLead: time.Minute, Guesses: 10,
		RecentSignIn: core.DefaultRecentSignIn, Mail: MailSettings{}.withDefaults()}
}

// Validate returns an error for each setting that is out of range or inconsistent.
func (s *Settings) Validate() error {
	const year = 365 * 24 * time.Hour
	return errors.Join(
		configs.Between("token_ttl", s.TokenTTL, time.Minute, core.MaxTokenTTL),
		configs.Between("session_ttl", cmp.Or(s.SessionTTL, core.DefaultSessionTTL), s.TokenTTL, year),
		configs.Between("session_idle", cmp.Or(s.SessionIdle, core.DefaultSessionIdle), s.TokenTTL, year),
		configs.Between("recent_sign_in", cmp.Or(s.RecentSignIn, core.DefaultRecentSignIn), time.Minute, time.Hour),
		configs.Between("key_lead", s.KeyLead, 45*time.Second, 24*time.Hour),
		configs.Between("hashes", s.Hashes, 0, 1024),
		configs.Between("guesses", s.Guesses, 0, 1000),
		configs.Between("guesses_per_ip", s.GuessesPerIP, 0, 1_000_000),
		s.Mail.withDefaults().validate(),
		s.validateSites(),
		s.validateProviders(),
		s.validateFactorKeys(),
	)
}

func (s *Settings) coreSettings() core.Settings {
	return core.Settings{
		TokenTTL: s.TokenTTL, SessionTTL: s.SessionTTL, SessionIdle: s.SessionIdle, KeyLead: s.KeyLead, MaxWrongAttempts: s.Guesses,
		MaxConcurrentHashes: cmp.Or(s.Hashes, runtime.GOMAXPROCS(0)), MaxWrongAttemptsPerIP: s.GuessesPerIP, RecentSignIn: s.RecentSignIn,
		AccountPolicy: core.AccountPolicy{
			SignUpClosed: s.SignUpClosed == configs.True, SignUpOpened: s.SignUpClosed == configs.False,
			VerifyNewEmail: s.Mail.withDefaults().Verify != verifyOptional, RequireVerified: s.Mail.Verify == verifyRequire,
			RequireSecondFactor: s.RequireSecondFactor,
		},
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
