package api_test

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/registry"
	"holon/modules/registry/internal/api"
)

// targets requests the targets as Prometheus does.
func targets(t *testing.T, at, query string) (out []api.Target) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+at+"/registry/prometheus"+query, nil)
	require.NoError(t, err)
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	require.Equal(t, http.StatusOK, resp.StatusCode)
	require.Equal(t, "application/json", resp.Header.Get("Content-Type"))
	require.NoError(t, json.NewDecoder(resp.Body).Decode(&out))
	require.NotNil(t, out, "an empty list, not null")
	return out
}

// TestAllTargets checks that Prometheus gets all services, even if they need several pages.
func TestAllTargets(t *testing.T) {
	t.Run("serving", func(t *testing.T) {
		require.Len(t, targets(t, serve(t, newFakeRegistry(750)), ""), 750)
	})
}

// TestTargets checks the address and the labels that Prometheus gets for an instance.
func TestTargets(t *testing.T) {
	t.Run("serving", func(t *testing.T) {
		s := newFakeRegistry(1)
		s.catalog.Set("shop", "1", &registry.Instance{
			ID: "1", Kind: registry.KindLease, Version: "10.0.0", Address: "10.0.0.1:9000", State: "ready", Tags: []string{"blue", "eu"},
			Metadata: map[string]string{"metrics_path": "/m?format=a%20b&match[]=up", "scheme": "https", "zone.a": "1"}, Health: registry.Health{Status: registry.Unknown},
		})
		s.catalog.Set("order", "n~1", &registry.Instance{ID: "n~1", Kind: registry.KindModule, State: "ready"})
		at := serve(t, s)
		want := api.Target{Targets: []string{"10.0.0.1:9000"}, Labels: map[string]string{
			"__meta_holon_service": "shop", "__meta_holon_instance": "1", "__meta_holon_version": "10.0.0", "__meta_holon_health": "unknown",
			"__meta_holon_tags": ",blue,eu,", "__metrics_path__": "/m", "__scheme__": "https", "__param_format": "a b",
			"__meta_holon_metadata_metrics_path": "/m?format=a%20b&match[]=up",
			"__meta_holon_metadata_scheme":       "https", "__meta_holon_metadata_zone_a": "1",
		}}
		require.Equal(t, []api.Target{want}, targets(t, at, "?service=shop"))
		require.Equal(t, []api.Target{want}, targets(t, at, "?tag=blue"))
		require.Len(t, targets(t, at, ""), 2, "and no modules")
		require.Empty(t, targets(t, at, "?service=nobody"))
	})
}
