package scaffold

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// deployReference is the page with the rules and rarer recipes of the deploy files.
const deployReference = "reference/deploy-files.md"

// docsCodeBlock returns the first code block of a docs page that contains substring.
func docsCodeBlock(t *testing.T, page, substring string) string {
	t.Helper()
	for _, found := range regexp.MustCompile("(?s)```\\w+\n(.*?)```").FindAllStringSubmatch(readText(t, "../../../../docs", page), -1) {
		if strings.Contains(found[1], substring) {
			return found[1]
		}
	}
	require.Fail(t, "no such code block", "%s: %s", page, substring)
	return ""
}

// applyDocsExamples follows the docs on monitoring and scaling for the test program shop, and checks that the API server accepts the
// results.
func (s *apiServer) applyDocsExamples(t *testing.T, root string) {
	t.Helper()
	all, err := filepath.Abs(examplesDir)
	require.NoError(t, err)
	here := commandRunner{root, append([]string{"examples=" + all}, s.env...)}
	here.mustRun(t, "", "sh", "-ec", strings.SplitN(docsCodeBlock(t, "monitoring.md", "go list"), "\n", 2)[1]) // skip the line that sets $examples
	here.mustRun(t, "", "sh", "-ec", strings.ReplaceAll(docsCodeBlock(t, "monitoring.md", "PrometheusRule"), " apply ", " apply --validate=strict "))
	get := func(kind, path string) string {
		return s.mustRun(t, "", "kubectl", "-n", "shop", "get", kind, "-o", "jsonpath={.items[*].spec."+path+"}")
	}
	require.JSONEq(t, `{"app.kubernetes.io/name": "shop"}`, get("podmonitors", "selector.matchLabels"))
	require.Contains(t, get("deployments", "template.metadata.labels"), `"app.kubernetes.io/name":"shop"`)
	require.Contains(t, get("deployments", "template.spec.containers[*].ports[*].name"), get("podmonitors", "podMetricsEndpoints[*].port"))
	require.Len(t, strings.Fields(get("prometheusrules", "groups[*].rules[*].alert")), strings.Count(readText(t, all, "monitoring/alerts.yaml"), "- alert: "))
	require.Contains(t, readText(t, root, "deploy/monitoring/prometheus.yaml"), "names: [shop-peers]")

	overlay := filepath.Join(root, "deploy/kubernetes/scale")
	require.NoError(t, writeFile(filepath.Join(overlay, "kustomization.yaml"), docsCodeBlock(t, "deploy.md", "kind: Kustomization")))
	for _, file := range []string{"cpu/autoscalers.yaml", "orders/autoscaler.yaml", "backlog/scaled-object.yaml"} {
		first, _, _ := strings.Cut(readText(t, all, "scale", file), "---\n")
		require.NoError(t, writeFile(filepath.Join(overlay, "autoscaler.yaml"), regexp.MustCompile(`holon-\w+`).ReplaceAllString(first, "shop-note")))
		objects := s.mustRun(t, "", "kubectl", "kustomize", overlay)
		require.NoError(t, s.dryRun(t, objects), file)
		require.Equal(t, strings.Count(objects, "\nkind: Deployment\n")-1, strings.Count(objects, "\n  replicas: "), "only shop-note loses its replicas")
	}
}
