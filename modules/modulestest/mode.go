package modulestest

import (
	"slices"
	"testing"

	"holon/modules"
	"holon/modules/modulestest/testenv"
)

// Mode is a way for calls to travel.
type Mode struct {
	Name string
	// strict encodes calls inside the process; apart gives each module a node of its own, with sockets between.
	strict, apart bool
	// postgres keeps the data on a server.
	postgres bool
}

// Modes returns every way for calls to travel: in one process, in one process but encoded, and between nodes. They keep data in files.
func Modes() []Mode {
	return []Mode{{Name: "in-process"}, {Name: "strict", strict: true}, {Name: "wire", apart: true}}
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

// Each runs a test once in every mode, as parallel subtests, each on a fresh node that runs the given modules. With -short it uses only the
// last mode, since calls that work between nodes nearly always work in one process.
func Each(t *testing.T, placed []modules.Module, test func(*testing.T, *Node), options ...Option) {
	t.Helper()
	var c config
	c.settings = make(map[string]func(any))
	for _, o := range options {
		o(&c)
	}
	modes := Modes()
	if c.together {
		modes = slices.DeleteFunc(modes, func(m Mode) bool { return m.apart })
	}
	quick := modes[len(modes)-1]
	if c.alsoOnPostgres {
		modes = append(modes, quick.OnPostgres())
	}
	for _, mode := range modes {
		t.Run(mode.Name, func(t *testing.T) {
			if mode != quick {
				testenv.SkipIfShort(t)
			}
			t.Parallel()
			test(t, Start(t, mode, placed, options...))
		})
	}
}
