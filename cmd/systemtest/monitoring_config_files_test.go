//go:build linux

package systemtest

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

func promtool(t *testing.T, args ...string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "promtool", args...).CombinedOutput()
	require.NoError(t, err, "%s", out)
}

type alertRule struct {
	Alert, Expr         string
	Labels, Annotations map[string]string
}

func shippedAlerts(t *testing.T) []alertRule {
	t.Helper()
	var file struct{ Groups []struct{ Rules []alertRule } }
	require.NoError(t, yaml.Unmarshal([]byte(exampleText(t, "monitoring/alerts.yaml")), &file))
	require.Len(t, file.Groups, 1)
	return file.Groups[0].Rules
}

// TestAlertRules checks that each shipped alert fires on a bad 90 minutes of metrics, and not on similar good ones. Series have a
// value for each minute, and time() counts from 0.
func TestAlertRules(t *testing.T) {
	testenv.Slow(t)
	requireTools(t, "promtool")
	t.Parallel()
	type series = map[string]string
	const (
		orders    = `holon_http_requests_total{method="POST",route="/orders",code=`
		certStart = `holon_node_certificate_start_timestamp_seconds`
		certEnd   = `holon_node_certificate_end_timestamp_seconds`
		checks    = `holon_readiness_checks_total{ready=`
		members   = `holon_cluster_members{state=`
		gateway   = `holon_gateway_certificate_end_timestamp_seconds{host="a"}`
	)
	cases := map[string]struct{ fires, rests series }{
		"HolonDown": {
			series{`up{job="holon",instance="a"}`: "0x90", `up{job="other"}`: "1x90"},
			series{`up{job="holon",instance="a"}`: "0x90", `up{job="holon",instance="b"}`: "1x90"}},
		"HolonDown, without targets": {series{`up{job="other"}`: "1x90"}, series{`up{job="holon"}`: "1x90"}},
		"HolonDown, in one Deployment": {
			series{`up{job="holon",component="gateway"}`: "0x90", `up{job="holon",component="user"}`: "1x90"},
			series{`up{job="holon",component="gateway"}`: "1x89 0", `up{job="holon",component="user"}`: "1x90"}},
		"HolonDown, in one cluster": {
			series{`up{job="holon",namespace="shop"}`: "0x90", `up{job="holon",namespace="staging"}`: "1x90"},
			series{`up{job="holon",namespace="shop"}`: "1x90", `up{job="other",namespace="staging"}`: "0x90"}},
		"HolonNotReady": {
			series{checks + `"false",instance="a"}`: "0x80 30+30x9", checks + `"true",instance="a"}`: "0+30x80 2400x9",
				checks + `"false",namespace="staging"}`: "0x90", checks + `"true",namespace="staging"}`: "0+30x90"},
			series{checks + `"false",instance="a"}`: "0+30x90", checks + `"true",instance="a"}`: "0x90", checks + `"true",instance="b"}`: "0+30x90",
				checks + `"false",namespace="unprobed"}`: "1x90", checks + `"true",namespace="unprobed"}`: "0x90"}},
		"HolonNodeNotReady": {series{checks + `"false"}`: "0x60 30+30x29"}, series{checks + `"false"}`: "0x82 30+30x7", checks + `"true"}`: "0+30x90"}},
		"HolonNodesApart": {
			series{`up{job="holon",instance="a"}`: "1x90", members + `"ready",instance="a"}`: "2x90",
				`up{job="holon",instance="b"}`: "1x90", members + `"ready",instance="b"}`: "2x70 1x19"},
			series{`up{job="holon",instance="a"}`: "1x90", members + `"ready",instance="a"}`: "1x90", members + `"draining",instance="a"}`: "1x90",
				`up{job="holon",instance="b"}`: "1x90", members + `"ready",instance="b"}`: "2x87 1x2", `up{job="holon",instance="down"}`: "0x90",
				`up{job="holon",namespace="staging"}`: "1x90", members + `"ready",namespace="staging"}`: "1x90"}},
		"HolonRequestsFail": {
			series{orders + `"201"}`: "0+90x90", orders + `"503"}`: "_x80 1+10x10", `holon_http_requests_total{route="/users",code="200"}`: "0+9000x90"},
			series{orders + `"201"}`: "0+90x90", orders + `"500"}`: "0+1x90", orders + `"422"}`: "0+90x90",
				`holon_http_requests_total{route="/health",code="503"}`: "0+60x90"}},
		"HolonOverloaded": {
			series{`holon_http_refused_total{limit="overload"}`: "0x80 5+5x10"},
			series{`holon_http_refused_total{limit="overload"}`: "0x87 5x3", `holon_http_refused_total{limit="max_body"}`: "0+5x90"}},
		"HolonEventsStuck": {
			series{`holon_event_backlog_age_seconds{instance="a"}`: "0+60x90", `holon_event_backlog_age_seconds{instance="b"}`: "0+60x90"},
			series{`holon_event_backlog_age_seconds{instance="a"}`: "800x90", `holon_event_backlog_age_seconds{instance="b"}`: "800x90"}},
		"HolonOutletOverflows": {
			series{`holon_event_backlog`: "0x70 1500x20", `holon_outlet_max_backlog`: "1000x91"},
			series{`holon_event_backlog`: "1000x90", `holon_outlet_max_backlog`: "1000x90"}},
		"HolonInletFails": {
			series{`holon_inlet_failing{instance="a"}`: "0x70 1x20", `holon_inlet_failing{instance="b"}`: "0x90"},
			series{`holon_inlet_failing`: "0x87 1x3"}},
		"HolonDiskFills": {
			series{`holon_disk_free_bytes`: "3000-10x90"},
			series{`holon_disk_free_bytes{module="a"}`: "3000-1x90", `holon_disk_free_bytes{module="on_a_server"}`: "0x90", `holon_disk_low`: "0x90"}},
		"HolonBackupLags":                 {series{`holon_backup_lag_seconds`: "0x80 70+60x9"}, series{`holon_backup_lag_seconds`: "0.5x87 +Inf +Inf +Inf"}},
		"HolonBackupLags, without a copy": {series{`holon_backup_lag_seconds`: "0x80" + strings.Repeat(" +Inf", 10)}, series{`holon_backup_lag_seconds`: "0x90"}},
		"HolonBackupFails":                {series{`holon_backup_errors_total`: "0x60 2+2x29"}, series{`holon_backup_errors_total`: "0x80 9x9"}},
		"HolonMoveWaits":                  {series{`holon_move_waiting`: "_x80 1x10"}, series{`holon_move_waiting`: "1x80 0x6 1x3"}},
		"HolonNodeDown":                   {series{`up{job="holon"}`: "1x80 0x10"}, series{`up{job="holon"}`: "1x87 0x3", `up{job="other"}`: "0x90"}},
		"HolonEventsParked": {
			series{`holon_event_parked{instance="a"}`: "_x80 1x10", `holon_event_parked{instance="b"}`: "_x80 1x10"},
			series{`holon_event_parked`: "1x80 0x10"}},
		"HolonFlowRunsParked": {
			series{`holon_flow_runs_parked{instance="a"}`: "0x80 1x10", `holon_flow_runs_parked{instance="b"}`: "0x80 1x10"},
			series{`holon_flow_runs_parked`: "1x80 0x10"}},
		"HolonFlowRunsUndone": {
			series{`holon_flow_runs_undone_total{reason="step_failed"}`: "0x85 1x5"},
			series{`holon_flow_runs_undone_total{reason="step_failed"}`: "0x10 7x80", `holon_flow_runs_undone_total{reason="refused"}`: "0+1x90"}},
		"HolonFlowRunsUndone, by the function": {
			series{`holon_flow_runs_undone_total{reason="error"}`: "0x85 1x5"},
			series{`holon_flow_runs_undone_total{reason="canceled"}`: "0+1x90"}},
		"HolonVersionPulled": {
			series{`holon_canary_pulled{instance="a"}`: "0x85 1x5", `holon_canary_pulled{instance="b"}`: "0x88 1x2"},
			series{`holon_canary_pulled`: "1x80 0x10"}},
		"HolonNearLimit": {
			series{`holon_capacity_used{resource="writes"}`: "15x90", `holon_capacity_limit{resource="writes"}`: "16x90"},
			series{`holon_capacity_used{resource="writes"}`: "1x86 16x4", `holon_capacity_limit{resource="writes"}`: "16x90",
				`holon_capacity_used{resource="jobs"}`: "4x90", `holon_capacity_limit{resource="jobs"}`: "4x90"}},
		"HolonNodeCertificateExpires": {
			series{certStart: "-80000x90", certEnd: "10000x90"},
			series{certStart: "0x90", certEnd: "10000x90"}},
		"HolonJoinTokenEnds":             {series{`holon_join_tokens_ending`: "0x70 1x20"}, series{`holon_join_tokens_ending`: "1x70 0x20"}},
		"HolonGatewayCertificateExpires": {series{gateway: "1200000x90"}, series{gateway: "0x10 2500000x80"}},
	}
	for _, rule := range shippedAlerts(t) {
		require.Contains(t, cases, rule.Alert)
		require.Contains(t, []string{"critical", "warning"}, rule.Labels["severity"], rule.Alert)
		require.NotEmpty(t, rule.Annotations["description"], "%s does not say what to do", rule.Alert)
	}
	var tests []any
	for name, c := range cases {
		alert, _, _ := strings.Cut(name, ",")
		for firing, given := range []series{c.rests, c.fires} { // an alert must fire once, however many replicas have the fault
			var input []any
			for name, values := range given {
				input = append(input, series{"series": name, "values": values})
			}
			tests = append(tests, map[string]any{"interval": "1m", "input_series": input, "promql_expr_test": []any{map[string]any{
				"expr":      fmt.Sprintf(`count(ALERTS{alertname=%q,alertstate="firing"}) or vector(0)`, alert),
				"eval_time": "90m", "exp_samples": []any{map[string]any{"labels": "{}", "value": firing}},
			}}})
		}
	}
	rules, file := examplePath(t, "monitoring/alerts.yaml"), filepath.Join(t.TempDir(), "test.yaml")
	text, err := json.Marshal(map[string]any{"rule_files": []string{rules}, "evaluation_interval": "5m", "tests": tests})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(file, text, 0o600))
	promtool(t, "check", "rules", "--lint-fatal", rules)
	promtool(t, "test", "rules", file)
}

// TestScrapeConfigurationFitsCompose checks that the shipped Prometheus configuration is valid, and names the replicas and the port of
// the compose files.
func TestScrapeConfigurationFitsCompose(t *testing.T) {
	testenv.SkipIfRace(t)
	requireTools(t, "promtool")
	t.Parallel()
	promtool(t, "check", "config", "--lint-fatal", examplePath(t, "monitoring/prometheus.yaml"))
	found := regexp.MustCompile(`(?s)names: \[(\S+)].*port: (\d+)`).FindStringSubmatch(exampleText(t, "monitoring/prometheus.yaml"))
	require.NotNil(t, found)
	for _, file := range []string{"deploy/compose.yaml", "deploy/compose.split.yaml"} {
		require.Contains(t, exampleText(t, file), "aliases: ["+found[1])
		require.Contains(t, exampleText(t, file), `HOLON_HEALTH_ADDR: ":`+found[2]+`"`)
	}
}

// TestAutoscalersFitTheDatabase checks that each autoscaling example stays within PostgreSQL's default connection limit, at its
// largest and during a rolling update. A starting node uses one extra connection.
func TestAutoscalersFitTheDatabase(t *testing.T) {
	t.Parallel()
	const allowed = 100 - 3 // PostgreSQL keeps three for superusers
	number := func(text, pattern string) int {
		found := regexp.MustCompile(pattern).FindStringSubmatch(text)
		require.NotNil(t, found, pattern)
		n, err := strconv.Atoi(found[1])
		require.NoError(t, err)
		return n
	}
	for file, scales := range map[string]map[string]bool{
		"cpu/autoscalers.yaml":       {"user": true, "order": true},
		"orders/autoscaler.yaml":     {"user": false, "order": true},
		"backlog/scaled-object.yaml": {"user": false, "order": false, "invoice": true},
	} {
		connections := 0
		for module, scaled := range scales {
			base := module
			if module == "invoice" {
				base = "order"
			}
			deployment := exampleText(t, "deploy/kubernetes/split/deployment-"+base+".yaml")
			replicas := number(deployment, `replicas: (\d+)`)
			if scaled {
				replicas = number(exampleText(t, "scale/"+file), `(?s)name: holon-`+module+`}.*?maxReplica\w+: (\d+)`)
			}
			require.Contains(t, deployment, `HOLON_DATABASE_STOP_OLDER, value: "true"`, "old and new pods would wait for each other")
			connections += (replicas + number(deployment, `maxSurge: (\d+)`)) * (number(deployment, `HOLON_DATABASE_CONNECTIONS, value: "(\d+)"`) + 1)
		}
		require.LessOrEqual(t, connections, allowed, file)
	}
}
