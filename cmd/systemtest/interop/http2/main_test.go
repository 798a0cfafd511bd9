package http2_test

import (
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"holon/cluster/runtime/clustertest"
)

// waitTimeout limits every wait in these tests. It is long enough for a busy machine.
const waitTimeout = time.Minute

func TestMain(m *testing.M) {
	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

func run(m *testing.M) (int, error) {
	dir, err := os.MkdirTemp("", "holon-interop-")
	if err != nil {
		return 0, err
	}
	defer func() { _ = os.RemoveAll(dir) }() // a leftover temporary folder is harmless
	if testCertificate, err = newSelfSignedCert(dir); err != nil {
		return 0, err
	}
	if code := m.Run(); code != 0 {
		return code, nil
	}
	return 0, clustertest.Leaks()
}

// runConcurrently runs all subtests at once. They mostly wait, and t.Parallel would run only one per core.
func runConcurrently(t *testing.T, tests map[string]func(*testing.T)) {
	var all sync.WaitGroup
	for name, test := range tests {
		all.Go(func() { t.Run(name, test) })
	}
	all.Wait()
}
