package modulestest

import (
	"log/slog"

	"holon/modules"
	"holon/modules/broker"
	"holon/transport/events"
)

// Mode is a way for calls to travel.
type Mode struct {
	Name string
	// strict encodes calls inside the process; apart gives each module a node of its own, with sockets between.
	strict, separateNodes bool
	// postgres keeps the data on a server.
	postgres bool
}

// Modes returns every way for calls to travel: in one process, in one process but encoded, and between nodes. They keep data in files.
func Modes() []Mode {
	return []Mode{{Name: "in-process"}, {Name: "strict", strict: true}, {Name: "wire", separateNodes: true}}
}

// OnPostgres returns the same mode with the modules' data in a new PostgreSQL database, which is dropped when the test ends.
//
// The server is the one that the variable HOLON_TEST_DATABASE names, whose role needs CREATEDB. Without the variable, the tests of a
// package start a server from the installed programs, and share it while they overlap. If there is none, the test is skipped; with the
// variable CI set, it fails. HOLON_TEST_ENGINE=postgres puts every mode on PostgreSQL.
func (m Mode) OnPostgres() Mode {
	if !m.postgres {
		m.Name, m.postgres = m.Name+"-postgres", true
	}
	return m
}

// Option changes a node before it starts.
type Option func(*config)

type config struct {
	dir             string
	log             *slog.Logger
	settingsChanges map[string]func(any)
	elsewhere       []modules.Module
	deliveryChanges []func(*events.Settings)
	inlets          []broker.Inlet
	together        bool
	alsoOnPostgres  bool
	// database is Node.Database.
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

// Dir keeps the node's data in the given folder, so that the test can start another node on it. On PostgreSQL, nodes with the same folder
// get the same database, until the test that started the first one ends.
func Dir(dir string) Option { return func(c *config) { c.dir = dir } }

// Log sends the node's log to l. By default it is discarded.
func Log(l *slog.Logger) Option { return func(c *config) { c.log = l } }

// Settings changes the settings of a module; S is the type its Settings function returns.
func Settings[S any](module string, change func(S)) Option {
	return func(c *config) { c.settingsChanges[module] = func(s any) { change(s.(S)) } }
}

// Delivery changes how events are delivered.
func Delivery(change func(*events.Settings)) Option {
	return func(c *config) { c.deliveryChanges = append(c.deliveryChanges, change) }
}

// Together leaves out the modes that give each module a node of its own. Use it for tests of what one node reports, such as its metrics.
func Together() Option { return func(c *config) { c.together = true } }

// AlsoOnPostgres has Each run the test once more, on PostgreSQL: see [Mode.OnPostgres]. -short leaves that run out.
func AlsoOnPostgres() Option { return func(c *config) { c.alsoOnPostgres = true } }

// Elsewhere adds modules that the program has but no node runs. Their clients and routes exist, and calls of them fail as unavailable.
func Elsewhere(m ...modules.Module) Option {
	return func(c *config) { c.elsewhere = append(c.elsewhere, m...) }
}

// Inlets gives the node inlets, as the setting inlets does. [Node.Feed] needs none.
func Inlets(inlets ...broker.Inlet) Option {
	return func(c *config) { c.inlets = append(c.inlets, inlets...) }
}
