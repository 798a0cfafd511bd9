package userfx

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"holon/configs"
	"holon/modules"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/factors"
	"holon/modules/user/internal/sites"
)

func newFactors(db *moduledb.DB, c *core.Core, knownSites *sites.Sites, s *Settings, node modules.Node, log *slog.Logger,
) (*factors.Service, error) {
	keys, err := factors.ParseKeys(s.FactorKeys...)
	if err == nil && len(keys) == 0 && node.InDevelopment {
		keys, err = factors.ParseKeys(factors.DevelopmentKey)
	}
	if err != nil {
		return nil, err
	}
	return factors.New(factors.Params{
		DB: db, SignIns: c.SignIns, Tickets: c.Tickets, Sites: knownSites, Keys: keys, Program: node.Program, Log: log, Now: time.Now,
	}), nil
}

func (s *Settings) validateFactorKeys() error {
	if _, err := factors.ParseKeys(s.FactorKeys...); err != nil {
		return configs.Invalid("factor_keys", "%v", err)
	}
	return nil
}

// factorCheck checks at the module's start that the settings fit the stored factors and the program's policy. It leaves nothing running.
type factorCheck struct {
	factors    *factors.Service
	isRequired bool
}

func newFactorCheck(f *factors.Service, s *Settings) modules.Runner {
	return factorCheck{f, s.RequireSecondFactor}
}

func (c factorCheck) Start(ctx context.Context) error {
	if c.isRequired && !c.factors.HasAnyKind(ctx) {
		return errors.New("user.require_second_factor is true, but nobody could set up a factor: " +
			"for passkeys, set user.url to an address with https and a domain; for time-based codes, " + factors.KeyHint)
	}
	if err := c.factors.CheckPasskeyDomain(ctx); err != nil {
		return err
	}
	return c.factors.LogKeyProblems(ctx)
}

func (factorCheck) Stop() {}
