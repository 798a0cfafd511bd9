package modules_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
)

// httpModule returns a valid handler module after edit has changed its description.
func httpModule(edit func(*modules.HTTP)) modules.Module {
	h := modules.HTTP{Version: "1.4.2", Prefix: "/market/", Handler: http.NewServeMux}
	edit(&h)
	return modules.New(contract.Contract{Module: "market", Major: 1}, modules.Handler(h))
}

func TestInvalidHTTPModulesAreRejected(t *testing.T) {
	t.Parallel()
	for says, edit := range map[string]func(*modules.HTTP){
		"has no Handler":                         func(h *modules.HTTP) { h.Handler = nil },
		`Version must be like 1.4.2, not "v1.4"`: func(h *modules.HTTP) { h.Version = "v1.4" },
		`not "256.0.0"`:                          func(h *modules.HTTP) { h.Version = "256.0.0" },
		`such as /market/, not "/market"`:        func(h *modules.HTTP) { h.Prefix = "/market" },
		`without names in braces`:                func(h *modules.HTTP) { h.Prefix = "/{x}/" },
		"give New, not New()":                    func(h *modules.HTTP) { h.Handler = http.NewServeMux() },
		"not a func() int":                       func(h *modules.HTTP) { h.Handler = func() int { return 1 } },
		"Strip cannot be set":                    func(h *modules.HTTP) { h.Prefix, h.Strip = "/", true },
		`Health must be a path`:                  func(h *modules.HTTP) { h.Health = "healthz" },
		"MaxRequests cannot be less":             func(h *modules.HTTP) { h.MaxRequests = -1 },
		"cannot be less than 0":                  func(h *modules.HTTP) { h.Timeout = -1 },
	} {
		err := build(t, kernel.Placement{All: kernel.OpenAll(httpModule(edit)), Placed: []string{"market"}}, t.TempDir())
		require.ErrorContains(t, err, says)
		require.ErrorContains(t, err, `module "market"`)
	}
	m := httpModule(func(h *modules.HTTP) { h.Version = "3.1.0-rc.1" })
	err := build(t, kernel.Placement{All: kernel.OpenAll(m), Placed: []string{"market"}}, t.TempDir())
	require.NoError(t, err)
}
