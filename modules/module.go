package modules

import (
	"context"
	"crypto/x509"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/fx"

	"holon/modules/internal/inlets"
	"holon/modules/internal/watching"
	"holon/modules/storage"
	"holon/modules/storage/eventlog"
	"holon/modules/storage/schedule"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/web"
)

// Module declares a module. It has three parts: the Client is installed wherever the module is needed, the Surface on gateway nodes, and
// the Offer on the nodes that run the module. Each part has a dependency scope of its own, so no other part can reach its private values.
type Module struct {
	// Name is unique in the program: up to 40 lower-case letters, digits, dashes and underscores, beginning with a letter.
	Name string
	// About says in a sentence what the module is for, without repeating its name.
	About string
	// Contract lists the module's methods and topics.
	Contract contract.Contract
	// Needs are the modules that the Offer calls.
	Needs []string
	// Uses are modules that the Offer calls if the program has them. Constructors take their clients as optional. A module that is also in
	// Needs is required only if the program has it.
	Uses []string
	// Grants and Allows are set by [Module.Grant] and [Module.Allow].
	Grants, Allows []Grant
	// Subscribers consume topics of other modules or of this one. [Subscriptions] in the Offer gives them their handlers.
	Subscribers []contract.Subscriber
	// Watches are the topics that every instance of the module hears, with the watchers of [Watches] in the Offer. SurfaceWatches are
	// those that the Surface hears on every gateway: its constructor then returns (web.Surface, []events.Watcher).
	Watches, SurfaceWatches []contract.AnyTopic
	// Public are the topics of the Contract that outlets may send to brokers and webhooks. No other topic leaves the program.
	// Inbound are those that inlets may feed with messages from outside. A topic cannot be both.
	Public, Inbound []contract.AnyTopic
	// Settings returns a pointer to a struct with the defaults of the module's section of the configuration. Constructors can take that
	// pointer, filled in. Package holon/configs describes the struct's tags. Nil for a module without settings.
	Settings func() any
	// Client is a constructor func(rpc.Link) of the contract's service interface, such as the generated NewClient. Callers may take any
	// interface of the contract's package that its result implements. Nil for a module nobody calls.
	Client any
	// BaseClient has the form of Client, and supplies the interfaces that the result of Client lacks. A module sets both if programs may
	// replace its Client: a replacement then keeps working when the contract gains an interface.
	BaseClient any
	// Surface is a constructor of a web.Surface. It may take the module's settings as the gateway's node has them, its client, and the
	// clients of its Needs and Uses. All of these clients call as the gateway. Nil for a module without routes.
	Surface any
	// around is the program's middleware, see Middleware.Wrap.
	around Middleware
	// HTTP describes the module's plain handler. [FromHTTP] sets it; it is nil for other modules.
	HTTP *HTTP
	// Offer holds everything else: storage, rules and handlers. It consists of fx options, such as fx.Provide, [Storage] and [Methods].
	Offer fx.Option
	// StopTimeout is how long the module's Runner and its OnStop hooks may take together when the module stops; 0 means 10 s.
	StopTimeout time.Duration
}

// Node describes the process in which a module runs. A constructor can take it.
type Node struct {
	Name, Version string
	// Program is the name of the binary, such as holon.
	Program string
	// Boot is the UUIDv7 of this start.
	Boot string
	// DataDir holds the modules' databases. Dir is this node's own folder below it.
	DataDir, Dir string
	// NewStores are modules whose data may be missing from the data dir, or may be another store. They start with what is there.
	NewStores []string
	// Server returns the database server that keeps a module's data, or nil if the module has a file. The function itself may be nil.
	Server func(module string) *storage.Server
	// Ports are the addresses on which this process listens.
	Ports *Ports
	// HTTPAddr is the setting http.addr, also on a node that runs no gateway and does not listen there.
	HTTPAddr string
	// Roots are the certificate authorities that are trusted for outside services; nil means those of the system.
	Roots *x509.CertPool
}

// Runner is a module's background worker. Start must return within a second, and clean up if it fails. Its context ends when the start is
// over, so the work needs a context of its own. Stop must return when the work has ended, within the module's StopTimeout.
type Runner interface {
	Start(ctx context.Context) error
	Stop()
}

// Group tags stand only in this file: two spellings of a tag are a silently empty group.

// Storage gives the module a database of its own, with these goose migrations. Constructors can then take a *storage.DB, and an
// *events.Outbox to announce events.
func Storage(migrations func() (fs.FS, error)) fx.Option {
	return fx.Options(
		announcing(),
		fx.Provide(func(name partName, n Node, place Placement, log *slog.Logger, r prometheus.Registerer) (*storage.DB, error) {
			files, err := migrations()
			if err != nil {
				return nil, fmt.Errorf("find the migrations of module %s: %w", name, err)
			}
			p := storage.Params{
				Module: string(name), Dir: n.DataDir, Migrations: files, Node: n.Name, Log: log, Metrics: r,
				NewStore: slices.Contains(n.NewStores, string(name)), Release: n.Version, Twice: place.Strict,
			}
			if n.Server != nil {
				p.Server = n.Server(string(name))
			}
			return storage.New(p)
		}, fx.Private),
		fx.Provide(fx.Annotate(func(db *storage.DB) *storage.DB { return db }, fx.ResultTags(`group:"stores"`))),
	)
}

// Subscriptions gives the module's Subscribers their handlers. The constructor returns []events.Subscription. The module needs [Storage],
// where it records the events that it has handled.
func Subscriptions(constructor any) fx.Option {
	return fx.Options(
		fx.Provide(constructor, newIntake, fx.Private),
		fx.Provide(fx.Annotate(func(in *events.Consumer) *events.Consumer { return in }, fx.ResultTags(`group:"intakes"`))),
	)
}

// Watches lets every running instance of the module hear the topics in Module.Watches, such as to feed its streams. The constructor
// returns []events.Watcher, made with [events.Watch]. The module needs no Storage.
func Watches(constructor any) fx.Option {
	return fx.Options(fx.Provide(constructor, fx.Private), receiving(newReceiver))
}

// receiving installs a constructor of a *watching.Receiver.
func receiving(constructor any) fx.Option {
	return fx.Provide(fx.Annotate(constructor, fx.ResultTags(`group:"receivers"`)))
}

// ProvideState corrects subscribers that have handled events which the module's data no longer has. That can happen when either side was
// restored from a backup. The constructor returns an events.StateProvider. The module needs [Storage].
func ProvideState(constructor any) fx.Option {
	return fx.Options(
		fx.Provide(constructor, fx.Private),
		fx.Invoke(func(o *events.Outbox, p events.StateProvider) { o.SetStateProvider(p) }),
	)
}

// announcing gives a part with a database its event log, its outbox and its inlets.
func announcing() fx.Option {
	return fx.Options(
		fx.Provide(eventlog.New, newOutlets, newOutbox, fx.Private),
		fx.Provide(fx.Annotate(runOutlets, fx.ResultTags(`group:"runners,flatten"`))),
		fx.Provide(fx.Annotate(func(o *events.Outbox) *events.Outbox { return o }, fx.ResultTags(`group:"outboxes"`))),
		fx.Provide(fx.Annotate(newInletRun, fx.ResultTags(`group:"inlets"`))),
	)
}

// Methods serves the methods of the module's contract. The constructor returns []rpc.Handler, as the generated function Methods does.
func Methods(constructor any) fx.Option {
	return fx.Options(
		fx.Provide(constructor, fx.Private),
		fx.Provide(fx.Annotate(func(w wrapping, handlers []rpc.Handler) (offered, error) {
			handlers, err := w.methods(handlers)
			return offered{module: string(w.Name), handlers: handlers}, err
		}, fx.ResultTags(`group:"offers"`))),
	)
}

// Run starts a background worker with the module, on every node that runs it. The constructor returns a [Runner]. A module has at most one.
func Run(constructor any) fx.Option {
	return fx.Options(
		fx.Provide(constructor, fx.Private),
		fx.Provide(fx.Annotate(func(name partName, r Runner) running {
			return running{module: string(name), Runner: r}
		}, fx.ResultTags(`group:"runners"`))),
	)
}

// Schedules runs work at calendar times, each time on one node only. The constructor returns []schedule.Schedule. The module needs
// [Storage], where it records the runs.
func Schedules(constructor any) fx.Option {
	return fx.Options(
		fx.Provide(constructor, fx.Private),
		fx.Provide(func(db *storage.DB, list []schedule.Schedule, c *events.Clock, log *slog.Logger) (*schedule.Scheduler, error) {
			// A clock that has jumped ahead makes nothing due before it is trusted.
			return schedule.New(db, list, log, func() time.Time { return time.Now().Add(-max(c.Jump().By, 0)) })
		}, fx.Private),
		fx.Provide(fx.Annotate(func(name partName, b *schedule.Scheduler) running {
			return running{module: string(name), Runner: b}
		}, fx.ResultTags(`group:"runners"`))),
	)
}

// surface installs a constructor of a web.Surface.
func surface(constructor any) fx.Option {
	return fx.Options(
		fx.Provide(constructor, fx.Private),
		fx.Provide(fx.Annotate(wrapping.surface, fx.ResultTags(`group:"surfaces"`))),
	)
}

// Surfaces is how the gateway takes every surface of its node.
type Surfaces struct {
	fx.In

	All []web.Surface `group:"surfaces"`
}

// placed is how the host takes what the modules of its node offer.
type placed struct {
	fx.In

	Stores    []*storage.DB        `group:"stores"`
	Offers    []offered            `group:"offers"`
	Runners   []running            `group:"runners"`
	Outboxes  []*events.Outbox     `group:"outboxes"`
	Intakes   []*events.Consumer   `group:"intakes"`
	Handlers  []adapted            `group:"handlers"`
	Receivers []*watching.Receiver `group:"receivers"`
	Inlets    []*inlets.Run        `group:"inlets"`
}

// byModule sorts the parts of a graph that several modules share.
func (p placed) byModule() map[string]*placed {
	all := make(map[string]*placed)
	of := func(module string) *placed {
		if all[module] == nil {
			all[module] = new(placed)
		}
		return all[module]
	}
	for _, x := range p.Stores {
		of(x.Module()).Stores = append(of(x.Module()).Stores, x)
	}
	for _, x := range p.Offers {
		of(x.module).Offers = append(of(x.module).Offers, x)
	}
	for _, x := range p.Runners {
		of(x.module).Runners = append(of(x.module).Runners, x)
	}
	for _, x := range p.Outboxes {
		of(x.Module()).Outboxes = append(of(x.Module()).Outboxes, x)
	}
	for _, x := range p.Intakes {
		of(x.Module()).Intakes = append(of(x.Module()).Intakes, x)
	}
	for _, x := range p.Handlers {
		of(x.module).Handlers = append(of(x.module).Handlers, x)
	}
	for _, x := range p.Receivers {
		of(x.Host()).Receivers = append(of(x.Host()).Receivers, x)
	}
	for _, x := range p.Inlets {
		of(x.Module()).Inlets = append(of(x.Module()).Inlets, x)
	}
	return all
}

// partName is the module whose part a scope is.
type partName string

// offered is a module's handlers on their way to the dispatcher.
type offered struct {
	module   string
	handlers []rpc.Handler
}

// running is a module's work on its way to the host.
type running struct {
	module string
	Runner
}
