// Package reviewfx declares the review module to the kernel.
package reviewfx

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"go.uber.org/fx"

	"holon/configs"
	"holon/modules"
	"holon/modules/review"
	"holon/modules/review/internal/api"
	"holon/modules/review/internal/core"
	"holon/modules/review/internal/store"
	"holon/transport/contract"
	"holon/transport/events"
)

// Settings is the section `review` of the configuration.
type Settings struct {
	Greeting string        `yaml:"greeting" help:"what the log says at a start"`
	Pause    time.Duration `yaml:"pause" help:"how long to wait before it"`
	Size     configs.Bytes `yaml:"size" help:"how much there may be of it"`
	Kind     string        `yaml:"kind" help:"short or long"`
}

// Validate refuses what would not work.
func (s *Settings) Validate() error {
	if s.Greeting == "" {
		return configs.Invalid("greeting", "must not be empty")
	}
	return errors.Join(configs.Between("pause", s.Pause, 0, time.Minute), configs.Between("size", s.Size, configs.KiB, configs.GiB),
		configs.OneOf("kind", s.Kind, "short", "long"))
}

// Module is the review module.
func Module() modules.Module {
	return modules.Module{
		Name: "review", About: "what buyers say of products",
		Contract:    review.Contract,
		Subscribers: []contract.Subscriber{api.Buyers},
		Settings:    func() any { return &Settings{Greeting: "reviews are open", Size: configs.MiB, Kind: "short"} },
		Client:      api.NewClient,
		Surface:     api.NewSurface,
		Offer: fx.Options(
			modules.Storage(store.Migrations),
			modules.Methods(api.Methods),
			modules.Subscriptions(api.Subscriptions),
			modules.Run(func(s *Settings, n modules.Node, log *slog.Logger) modules.Runner { return greeter{s, n, log} }),
			fx.Provide(fx.Private, store.New, func(s core.Store, o *events.Outbox, log *slog.Logger) *core.Core {
				return core.New(s, o, log, time.Now)
			}),
		),
	}
}

type greeter struct {
	settings *Settings
	node     modules.Node
	log      *slog.Logger
}

func (g greeter) Start(context.Context) error {
	g.log.Info("hello", "says", g.settings.Greeting, "node", g.node.Name, "version", g.node.Version)
	return nil
}

func (greeter) Stop() {}
