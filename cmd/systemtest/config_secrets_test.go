package systemtest

import (
	"encoding/json"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/cli"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/testkit/testenv"
)

// secretMarker is part of every secret in these tests, so that they can search the output for it.
const secretMarker = "canary"

// TestMistypedSecrets checks that a secret in the wrong place is masked in errors and in the list of settings.
func TestMistypedSecrets(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	token := "hln1." + strings.Repeat(secretMarker, 4) + "aa." + strings.Repeat("a", 52)
	key := "holon_abcdefghijklmnop_" + strings.Repeat(secretMarker, 6) + "aaaa"
	output := func(args ...string) string {
		var out lockedBuffer
		args = append(args, "--data-dir", t.TempDir())
		cli.Run(t.Context(), args, program.CommandEnvironment{Program: testedProgram, Out: &out, Err: &out})
		require.NotContains(t, out.String(), secretMarker, args)
		return out.String()
	}
	for _, args := range [][]string{
		{"run", token}, {"run", "-token=" + token}, {"run", "--join", "--token", token}, {"run", "--listen", "--token=" + token},
		{"run", "--bundle", token}, {"run", "--bundle", "-----BEGIN PRIVATE KEY-----\n" + secretMarker + "\n-----END PRIVATE KEY-----"},
		{"apikey", "ls", key}, {"members", "--admin", "http://ada:" + secretMarker + "@127.0.0.1:1"},
	} {
		require.Contains(t, output(append(args, "--config", "none")...), "***", args)
	}
	const route = "gateway:\n  routes:\n    - name: a\n      path: /a\n      upstreams:\n        - url: "
	for _, text := range []string{
		"token: " + token,
		route + "http://ada:" + secretMarker + "@127.0.0.1:1",
		route + "http://ada:" + strings.Repeat(secretMarker, 30) + "@127.0.0.1:1",
		route + "http://127.0.0.1:1?api_key=" + secretMarker,
		"gateway:\n  issuers:\n    - {name: a, issuer: b, audience: c, jwks: 'https://ada:" + secretMarker + "@127.0.0.1:1/keys'}",
		"gateway:\n  acme:\n    hosts: [a.test]\n    accept_terms: true\n    directory: http://" + secretMarker + "@127.0.0.1:1",
		"gateway:\n  trusted_proxies: ['http://ada:a/" + secretMarker + "@127.0.0.1:1']",
	} {
		file := filepath.Join(t.TempDir(), "holon.yaml")
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		for _, args := range [][]string{{"config", "validate"}, {"config", "show"}, {"config", "show", "-o", "json"}} {
			require.Contains(t, output(append(args, "--config", file)...), "***", text)
		}
	}
}

// TestMistypedTracingVariables checks that invalid OpenTelemetry variables neither stop a node nor put a secret in its log. The
// collector refuses the node and echoes its header.
func TestMistypedTracingVariables(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusUnauthorized)
		_, _ = io.WriteString(w, "unknown key "+r.Header.Get("X-Key"))
	}))
	t.Cleanup(collector.Close)
	secure := httptest.NewTLSServer(nil)
	secure.Close()
	authority := filepath.Join(t.TempDir(), "ca.pem")
	require.NoError(t, os.WriteFile(authority, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw}), 0o600))
	endpoint := "OTEL_EXPORTER_OTLP_ENDPOINT=" + collector.URL
	for name, c := range map[string]struct{ env, says []string }{
		"secrets": {
			[]string{
				"OTEL_EXPORTER_OTLP_ENDPOINT=http://ada:" + secretMarker + "%zz@127.0.0.1:1",
				"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=" + strings.Replace(collector.URL, "//", "//ada:"+secretMarker+"@", 1) + "/v1/traces?k=" + secretMarker,
				"OTEL_EXPORTER_OTLP_HEADERS=Authorization: Bearer " + secretMarker,
				"OTEL_EXPORTER_OTLP_TRACES_HEADERS=Authorization: Basic " + secretMarker + "==,X-Key=" + secretMarker + "-key,X-Other=" + secretMarker + "%",
				"OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE=" + authority, "OTEL_EXPORTER_OTLP_CLIENT_KEY=" + secretMarker,
			},
			[]string{"entry 1 of OTEL_EXPORTER_OTLP_TRACES_HEADERS", "entry 3 of OTEL_EXPORTER_OTLP_TRACES_HEADERS", "Authorization=Bearer%20TOKEN",
				"which is not sent", "CLIENT_KEY is not used", "unknown key ***"},
		},
		"attributes":  {[]string{endpoint, "OTEL_RESOURCE_ATTRIBUTES=env=prod,eu,"}, []string{"entry 2 of OTEL_RESOURCE_ATTRIBUTES", "401 Unauthorized"}},
		"certificate": {[]string{endpoint, "OTEL_EXPORTER_OTLP_CERTIFICATE=" + authority}, []string{"the endpoint is not https", "401 Unauthorized"}},
		"queue":       {[]string{endpoint, "OTEL_BSP_MAX_QUEUE_SIZE=-1"}, []string{"OTEL_BSP_MAX_QUEUE_SIZE", "401 Unauthorized"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := startWithEnv(t, c.env, t.TempDir(),
				"-m", "gateway,registry", "--log-format", "json", "--log-level", "debug")
			(&apiClient{t: t, url: n.URL}).expect(401, "GET", "/orders", "")
			require.NotContains(t, runCLIInDir(t, n.Dir, exit.OK, "describe", "-o", "json"), secretMarker)
			n.Stop()
			log := n.FinalOutput()
			require.NotContains(t, log, secretMarker)
			for line := range strings.Lines(log) {
				require.True(t, json.Valid([]byte(line)), line)
			}
			for _, wantText := range c.says {
				require.Contains(t, log, wantText)
			}
		})
	}
}

// TestValidateSeesTheToken checks that holon config validate refuses a join token together with a cluster secret, as holon run does.
func TestValidateSeesTheToken(t *testing.T) {
	t.Parallel()
	var out lockedBuffer
	env := []string{"HOLON_CLUSTER_SECRET=" + trust.NewSecret(), "HOLON_TOKEN=" + secretMarker}
	code := cli.Run(t.Context(), []string{"config", "validate", "--config", "none", "--data-dir", t.TempDir()},
		program.CommandEnvironment{Program: testedProgram, Out: &out, Err: &out, Env: env})
	require.Equal(t, exit.Config, code, out.String())
	require.Contains(t, out.String(), "are both set")
}
