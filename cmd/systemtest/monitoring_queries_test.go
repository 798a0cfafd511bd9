//go:build linux

package systemtest

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/systemtest/testdata/trip"
	"holon/modules"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
)

// monitoredCluster runs the program of the backlog example on PostgreSQL, and a Prometheus with the shipped configuration.
type monitoredCluster struct {
	t          *testing.T
	program    string
	dir        string
	database   string
	nodes      []*process
	prometheus *prometheusProcess
}

// TestShippedQueries checks that every query of the alerts, the dashboard and the autoscalers matches real series. The replicas have
// had orders, repeats, failures and slow jobs.
func TestShippedQueries(t *testing.T) {
	testenv.Deep(t)
	requireTools(t, "prometheus", "promtool")
	program, err := goBuild("../../docs/examples/invoices", "holon-with-invoice")
	require.NoError(t, err)
	t.Parallel()
	m := &monitoredCluster{t: t, program: program, dir: t.TempDir(), database: postgrestest.Database(t)}
	runBinary(t, program, "db", "init", m.database)
	ada := &apiClient{t: t, url: m.start("gateway-1", "gateway,registry", "HOLON_GUARDED_MODULES=order").URL}
	ada.expect(503, "POST", "/sessions", `{"email":"ada@example.com","password":"correct horse"}`) // user runs nowhere yet
	for _, name := range []string{"user-1", "order-1", "order-2", "invoice-1", "invoice-2"} {
		m.start(name, name[:len(name)-2])
	}
	m.start("gateway-2", "gateway", append(publicCertificate(t), "HOLON_BACKUP_TO="+t.TempDir())...)
	m.startScraping(startBankNode(t))
	ada.register("ada@example.com")

	orders, backlog := adapterQuery(t, "order-1", "order-2"), scaledObjectQuery(t)
	m.await(orders, "pod=order-1 0", "pod=order-2 0") // a new pod has a value, and its first orders will count
	m.await(backlog, "0")
	place := func(currency string, quantity, times int) {
		for i := range times {
			body := fmt.Sprintf(`{"currency":%q,"items":[{"sku":"pen","quantity":%d,"unit_price":1}]}`, currency, quantity)
			key := fmt.Sprint(currency, quantity, "-", i)
			ada.expect(201, "POST", "/orders", body, "Idempotency-Key", key)
			ada.expect(201, "POST", "/orders", body, "Idempotency-Key", key)
			ada.expect(422, "POST", "/orders", oneBookOrder, "Idempotency-Key", key)
		}
	}
	const parked, done, slow = 3, 2, 25
	place("USD", 1, parked)
	place("EUR", 1, done)
	ada.expect(414, "GET", "/"+strings.Repeat("x", 9000), "")
	m.await(`sum(invoice_written_total)`, fmt.Sprint(done))
	place("EUR", 250, slow)

	m.await("sum("+adapterRule(t).SeriesQuery+")", fmt.Sprint(parked+done+slow))
	// Prometheus extends a rate beyond its samples, by up to a scrape.
	require.InEpsilon(t, parked+done+slow, m.value("60 * sum("+orders+")"), 0.3)
	m.await(`max(holon_event_parked)`, fmt.Sprint(parked))
	m.await(`sum(holon_event_backlog{subscriber="invoice.orders"})`, fmt.Sprint(2*slow)) // each replica of order reports the whole backlog
	m.await(backlog, fmt.Sprint(slow))
	m.await(`max(holon_capacity_used{resource="jobs",name="invoice.orders"} / holon_capacity_limit)`, "1")
	m.await(`max(holon_capacity_used{resource="backlog",name="order"})`, fmt.Sprint(slow))
	m.await(`count(holon_capacity_limit{resource="database_connections"} == 4)`, "5")
	m.await(`count(ALERTS{alertname="HolonEventsParked"})`, "1")

	runBinary(t, program, "move", "registry", "--to", "user-1", "--data-dir", m.dir) // for the metrics of moves
	drained := m.nodes[len(m.nodes)-1]
	probe := &apiClient{t: t, url: "http://" + drained.Admin}
	probe.expect(200, "GET", "/readyz", "")
	runBinary(t, program, "drain", drained.Name, "--data-dir", m.dir)
	probe.expect(503, "GET", "/readyz", "")
	m.await(`count by (instance) (ALERTS{alertname="HolonNodeNotReady",instance="gateway-2"})`, "instance=gateway-2 1")

	require.Equal(t, backlog, documentedQuery(t, "reference/autoscaling.md"))
	m.queryUntil(documentedQuery(t, "monitoring.md"), func(all []string) bool { return len(all) == 1 })

	m.requireSeries(orders)
	m.requireSeries(backlog)
	for _, rule := range shippedAlerts(t) {
		m.requireSeries(rule.Expr)
	}
	for query, labels := range dashboardQueries(t) {
		m.requireSeries(query)
		m.queryUntil(query, func(all []string) bool {
			return len(all) > 0 && !slices.ContainsFunc(labels, func(label string) bool { return !hasLabel(all, label) })
		})
	}
}

func (m *monitoredCluster) start(name, modules string, env ...string) *process {
	m.t.Helper()
	args := []string{"--name", name, "-m", modules, "--database", m.database, "--database-connections", "4", "--delivery-retry", "1s"}
	if len(m.nodes) > 0 {
		args = append(args, "--join", m.nodes[0].GossipAddr())
	}
	n := startProgram(m.t, nodetest.Program{Path: m.program, Env: env}, m.dir, args...)
	m.nodes = append(m.nodes, n)
	return n
}

// publicCertificate returns the variables with which a gateway serves TLS.
func publicCertificate(t *testing.T) []string {
	t.Helper()
	server := httptest.NewTLSServer(nil)
	server.Close()
	pair, file := server.TLS.Certificates[0], filepath.Join(t.TempDir(), "tls.pem")
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(file, slices.Concat(
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: pair.Certificate[0]}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})), 0o600))
	return []string{"HOLON_GATEWAY_TLS_CERT_FILE=" + file, "HOLON_GATEWAY_TLS_KEY_FILE=" + file}
}

// startBankNode starts a node with an outlet, an inlet and a flow, which the example lacks, and returns the address of its metrics. The node
// sends nothing.
func startBankNode(t *testing.T) string {
	t.Helper()
	topic := func(name string) contract.Topic[string] {
		return contract.Topic[string]{Name: name, Schema: 1, Key: func(s string) string { return s }}
	}
	paid, told := topic("bank.paid"), topic("bank.told")
	listener := contract.Subscriber{Name: "bank.listener", Topics: []contract.AnyTopic{told}}
	p := testedProgram
	p.Brokers = brokers()
	p.Modules = kernel.OpenAll(modules.New(contract.Contract{Module: "bank", Major: 1, Topics: []contract.AnyTopic{paid, told}},
		modules.About("payments"),
		modules.Public(paid),
		modules.Inbound(told),
		modules.Database(fstest.MapFS{"00001_bank.sql": {Data: []byte("-- +goose Up\nCREATE TABLE payments (id text NOT NULL);\n")}}),
		modules.Subscribe(listener, modules.On(told, func(context.Context, string) error { return nil }))))
	p.Modules = append(p.Modules, kernel.Open(trip.Module()))
	secret := "whsec_" + strings.Repeat("A", 32)
	o := &inProcessNode{program: p}
	o.start(t, `outlets: {partner: {topics: [bank.paid], webhook: {url: "http://127.0.0.1:1", secret: `+secret+"}}}\n"+
		"inlets: {payments: {topic: bank.told, webhook: {secret: "+secret+"}}}")
	return o.admin
}

// startScraping starts Prometheus with the shipped configuration. In place of DNS, it gets the nodes with the labels that Kubernetes and the
// Prometheus Operator would give them, and the relabelings of the PodMonitor.
func (m *monitoredCluster) startScraping(bank string) {
	m.t.Helper()
	var targets []any
	add := func(name, admin string) {
		component, _, _ := strings.Cut(name, "-")
		targets = append(targets, map[string]any{"targets": []string{admin}, "labels": map[string]string{
			"job": "holon/holon", "namespace": "holon", "pod": name, "container": "holon", "endpoint": "health",
			"__meta_kubernetes_pod_name": name, "__meta_kubernetes_pod_label_app_kubernetes_io_component": component,
		}})
	}
	for _, n := range m.nodes {
		add(n.Name, n.Admin)
	}
	add("bank-1", bank)
	list, err := json.Marshal(targets)
	require.NoError(m.t, err)
	_, relabelings, _ := strings.Cut(exampleText(m.t, "monitoring/pod-monitor.yaml"), "relabelings:")
	relabelings = strings.NewReplacer("sourceLabels", "source_labels", "targetLabel", "target_label").Replace(relabelings)
	const shipped = "monitoring/prometheus.yaml"
	discovery := regexp.MustCompile(`dns_sd_configs:\n(      .*\n)+`).FindString(exampleText(m.t, shipped))
	require.NotEmpty(m.t, discovery)
	m.prometheus = startPrometheus(m.t, examplePath(m.t, shipped), strings.NewReplacer(
		discovery, "static_configs: "+string(list)+"\n    relabel_configs:"+relabelings, "interval: 15s", "interval: 1s",
		"- alerts.yaml", "- "+examplePath(m.t, "monitoring/alerts.yaml")))
	m.await(`sum by (component) (up{job="holon",namespace="holon"})`,
		"component=bank 1", "component=gateway 2", "component=invoice 2", "component=order 2", "component=user 1")
}

// queryUntil repeats a query until right accepts its result, and returns that result.
func (m *monitoredCluster) queryUntil(query string, right func([]string) bool) []string {
	m.t.Helper()
	for began := time.Now(); ; <-time.After(200 * time.Millisecond) {
		all, err := m.prometheus.query(m.t, query)
		slices.Sort(all)
		if err == nil && right(all) {
			return all
		}
		require.Less(m.t, time.Since(began), time.Minute, "%s: %v %v", query, all, err)
	}
}

func (m *monitoredCluster) await(query string, want ...string) {
	m.t.Helper()
	m.queryUntil(query, func(all []string) bool { return slices.Equal(all, want) })
}

func (m *monitoredCluster) value(query string) float64 {
	m.t.Helper()
	value, err := strconv.ParseFloat(m.queryUntil(query, func(all []string) bool { return len(all) == 1 })[0], 64)
	require.NoError(m.t, err)
	return value
}

// queryParts finds the labels of a grouping (1) and the selectors (2) of a query. Its other branches skip what is neither.
var queryParts = regexp.MustCompile(`(?:\w+ )?by \(([^)]*)\)|\w+\(|\[\w+]|\b(?:and|or)\b|\b([a-z_]\w*(?:\{[^}]*})?)`)

// requireSeries requires that Prometheus accepts a query, that each of its selectors matches, and that the series have the labels that
// it groups by. A query with a misspelt name is valid, and stays empty for ever.
func (m *monitoredCluster) requireSeries(query string) {
	m.t.Helper()
	_, err := m.prometheus.query(m.t, query)
	require.NoError(m.t, err, query)
	var series, labels []string
	for _, part := range queryParts.FindAllStringSubmatch(query, -1) {
		if part[1] != "" {
			labels = append(labels, strings.Split(part[1], ", ")...)
		}
		if part[2] != "" {
			series = append(series, m.queryUntil(part[2], func(all []string) bool { return len(all) > 0 })...)
		}
	}
	require.NotEmpty(m.t, series, query)
	for _, label := range labels {
		require.True(m.t, hasLabel(series, label), "no series of %s has the label %s", query, label)
	}
}

func hasLabel(series []string, label string) bool {
	return slices.ContainsFunc(series, func(s string) bool { return strings.Contains(" "+s, " "+label+"=") })
}

type adapterConfig struct {
	SeriesQuery  string `yaml:"seriesQuery"`
	MetricsQuery string `yaml:"metricsQuery"`
	Name         struct{ Matches, As string }
}

func adapterRule(t *testing.T) adapterConfig {
	t.Helper()
	var file struct{ Rules []adapterConfig }
	require.NoError(t, yaml.Unmarshal([]byte(exampleText(t, "scale/orders/adapter.yaml")), &file))
	require.Len(t, file.Rules, 1)
	return file.Rules[0]
}

// adapterQuery fills in the rule as prometheus-adapter does when the autoscaler asks for the metric of some pods.
func adapterQuery(t *testing.T, pods ...string) string {
	t.Helper()
	rule := adapterRule(t)
	series, _, _ := strings.Cut(rule.SeriesQuery, "{")
	require.Regexp(t, rule.Name.Matches, series)
	require.Contains(t, exampleText(t, "scale/orders/autoscaler.yaml"), "metric: {name: "+rule.Name.As+"}")
	return strings.NewReplacer("<<.Series>>", series, "<<.GroupBy>>", "pod",
		"<<.LabelMatchers>>", fmt.Sprintf(`namespace="holon",pod=~%q`, strings.Join(pods, "|"))).Replace(rule.MetricsQuery)
}

func scaledObjectQuery(t *testing.T) string {
	t.Helper()
	var file struct {
		Spec struct {
			Triggers []struct{ Metadata map[string]string }
		}
	}
	require.NoError(t, yaml.Unmarshal([]byte(exampleText(t, "scale/backlog/scaled-object.yaml")), &file))
	require.Len(t, file.Spec.Triggers, 1)
	return file.Spec.Triggers[0].Metadata["query"]
}

// documentedQuery returns the one query that a page of the docs shows.
func documentedQuery(t *testing.T, name string) string {
	t.Helper()
	found := regexp.MustCompile("```promql\n(.*)\n```").FindAllStringSubmatch(readPage(t, "docs/"+name), -1)
	require.Len(t, found, 1, name)
	return found[0][1]
}

// dashboardQueries returns the queries of the panels and variables as Grafana fills them in, each with the labels that its result must
// have.
func dashboardQueries(t *testing.T) map[string][]string {
	t.Helper()
	var file struct {
		Templating struct {
			List []struct{ Type, Query string }
		}
		Panels []struct {
			Type, Title string
			Datasource  struct{ UID string }
			Targets     []struct{ Expr, LegendFormat string }
		}
	}
	require.NoError(t, json.Unmarshal([]byte(exampleText(t, "monitoring/dashboard.json")), &file))
	fill := strings.NewReplacer("$job", "holon", "$namespace", ".*", "$__rate_interval", "10m")
	queries := make(map[string][]string)
	for _, v := range file.Templating.List {
		if v.Type == "query" {
			parts := regexp.MustCompile(`^label_values\((.+), (\w+)\)$`).FindStringSubmatch(v.Query)
			require.NotNil(t, parts, v.Query)
			queries[fill.Replace(parts[1])] = parts[2:]
		}
	}
	for _, p := range file.Panels {
		require.True(t, p.Type == "row" || len(p.Targets) > 0 && p.Datasource.UID == "${datasource}", p.Title)
		for _, target := range p.Targets {
			labels := regexp.MustCompile(`\w+`).FindAllString(target.LegendFormat, -1)
			if strings.HasPrefix(target.Expr, "topk(") { // the one limit that it finds may have no name
				labels = slices.DeleteFunc(labels, func(label string) bool { return label == "name" })
			}
			queries[fill.Replace(target.Expr)] = labels
		}
	}
	return queries
}
