package modulestest

import (
	"log/slog"

	"holon/modules"
	"holon/modules/broker"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/messaging/mailer"
	"holon/modules/runtime/work/flow"
	"holon/transport/runtime/delivery/model"
)

// Mode determines how modules call each other in a test, and where they store their data.
type Mode struct {
	// Name identifies the mode. [Each] uses it as the name of the subtest.
	Name string
	// strict makes calls within the process behave as if they crossed the network. separateNodes gives each module its own node,
	// connected by sockets.
	strict, separateNodes bool
	// postgres stores the modules' data in PostgreSQL instead of SQLite.
	postgres bool
}

// These are the modes. All of them store data in SQLite; see [Mode.OnPostgres] for PostgreSQL.
var (
	// InProcess runs all modules on one node, where they call each other directly.
	InProcess = Mode{Name: "in-process"}
	// Strict runs all modules on one node, with the rules of the flag --strict: calls have the results that they have over the network.
	Strict = Mode{Name: "strict", strict: true}
	// Wire runs each module on its own node. Calls travel over local sockets. The nodes have a cluster secret.
	Wire = Mode{Name: "wire", separateNodes: true}
)

// Modes returns [InProcess], [Strict] and [Wire], in this order.
func Modes() []Mode { return []Mode{InProcess, Strict, Wire} }

// OnPostgres returns the same mode, but with the modules' data in a new PostgreSQL database that is dropped when the test ends.
//
// The environment variable HOLON_TEST_DATABASE names the server, and a role with the CREATEDB privilege. If the variable is not set, a
// server is started from the installed PostgreSQL programs, and the tests of a package share it while they overlap. If PostgreSQL is
// not installed, the test is skipped, or fails if the variable CI is set.
//
// The database is set up as by "holon db init", and its name begins with test_. Node.Database is its address. Starting a server takes
// about a second.
//
// Set HOLON_TEST_ENGINE=postgres to run every mode on PostgreSQL.
func (m Mode) OnPostgres() Mode {
	if !m.postgres {
		m.Name, m.postgres = m.Name+"-postgres", true
	}
	return m
}

// Option configures the node that [Start] or [Each] creates.
type Option func(*config)

// config is the result of applying the options.
type config struct {
	dir             string
	log             *slog.Logger
	settingsChanges map[string]func(any)
	elsewhere       []kernel.Module
	deliveryChanges []func(*model.Settings)
	inlets          []broker.Inlet
	together        bool
	alsoOnPostgres  bool
	noSuperuser     bool
	crashHook       flow.CrashHook
	parkedRuns      parkedRuns
	smtp            mailer.Settings
	// mailbox is shared by all holon nodes of a [Node].
	mailbox mailer.Mailbox
	// database is the address of the PostgreSQL database, or "" for SQLite. Start sets it.
	database string
}

// newConfig applies the options to the defaults.
func newConfig(dir string, options ...Option) *config {
	c := &config{dir: dir, log: slog.New(slog.DiscardHandler), settingsChanges: make(map[string]func(any))}
	for _, o := range options {
		o(c)
	}
	return c
}

// Dir sets the node's data dir, so that a test can stop a node and start another one on the same data. On PostgreSQL, nodes with the
// same data dir use the same database, until the test that started the first of them ends.
func Dir(dir string) Option { return func(c *config) { c.dir = dir } }

// Log sends the node's log to l. By default the log is discarded.
func Log(l *slog.Logger) Option { return func(c *config) { c.log = l } }

// Settings calls change on a module's default settings before the module starts. S must be the type that the module's Settings
// function returns. If a module is given Settings twice, only the last change applies.
func Settings[S any](module string, change func(S)) Option {
	return func(c *config) { c.settingsChanges[module] = func(s any) { change(s.(S)) } }
}

// DeliverySettings are the settings of the section delivery. Their fields include Retry, Timeout, Keep and MaxBacklog.
type DeliverySettings = model.Settings

// Delivery changes the settings for the delivery of events, such as the delays between retries.
func Delivery(change func(*DeliverySettings)) Option {
	return func(c *config) { c.deliveryChanges = append(c.deliveryChanges, change) }
}

// Together makes [Each] run all modules on one node, by skipping the mode that gives each module its own node. Use it for tests that
// need [Node.Metrics] or [Node.Events].
func Together() Option { return func(c *config) { c.together = true } }

// AlsoOnPostgres makes [Each] run the test one more time, with the modules' data in PostgreSQL. That subtest uses the same mode as the
// last SQLite subtest, and is skipped with -short. [Mode.OnPostgres] explains how the server is found.
func AlsoOnPostgres() Option { return func(c *config) { c.alsoOnPostgres = true } }

// NoSuperuser makes the modules connect to the tests' own PostgreSQL server with an ordinary role that owns the database. By default
// they are a superuser, to whom row-level security applies only with modules.Tenant. With HOLON_TEST_DATABASE, they always have the role in that address.
func NoSuperuser() Option { return func(c *config) { c.noSuperuser = true } }

// Elsewhere adds modules that belong to the program but run on no node. Their clients and routes exist, and calls to them fail with
// status.Unavailable.
func Elsewhere(m ...modules.Module) Option {
	return func(c *config) { c.elsewhere = append(c.elsewhere, kernel.OpenAll(m...)...) }
}

// Inlets configures external brokers or webhooks from which the modules receive messages, like the setting "inlets". A test that only
// simulates messages with [Node.Feed] does not need this option.
func Inlets(inlets ...broker.Inlet) Option {
	return func(c *config) { c.inlets = append(c.inlets, inlets...) }
}

// MailServer sends the modules' mails to an SMTP server instead of [Node.Mails], like the settings smtp.addr and smtp.from.
func MailServer(addr, from string) Option {
	return func(c *config) {
		c.smtp = mailer.DefaultSettings()
		c.smtp.Addr = addr
		c.smtp.From = from
	}
}
