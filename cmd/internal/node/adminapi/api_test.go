package adminapi

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/settings"
	"holon/transport/status"
)

// The console shows a node's errors, hints and problems as it receives them.
func TestAdminPortSuggestsCommandsUnderTheProgramsName(t *testing.T) {
	t.Parallel()
	api := &API{
		Node:    "a",
		Auth:    NewAuth(&datadir.NodeDir{Token: "secret"}, "shop", "data", slog.New(slog.DiscardHandler)),
		Probes:  &ProbeHandler{gatherer: prometheus.NewRegistry()},
		Console: &ConsoleHandler{Settings: &settings.Settings{}},
		Cluster: &ClusterHandler{Settings: &settings.Settings{}},
		Moves:   &MoveHandler{},
		Users:   &UserHandler{},
		Status: func(context.Context) admin.NodeStatus {
			return admin.NodeStatus{Modules: []admin.ModuleStatus{{Problems: []string{"1 event is parked: holon events ls"}}}}
		},
		Backup: func(context.Context, admin.BackupRequest) (any, error) {
			return nil, status.New(status.Conflict, "", "try later").With(status.DetailHint, "holon health says why")
		},
		Peers: admin.PeerClient{ForwardCommand: func(_ context.Context, node string, _ admin.ForwardedRequest) (admin.ForwardedReply, error) {
			switch node {
			case "refusing":
				return admin.ForwardedReply{Status: http.StatusNotFound, ContentType: "application/problem+json", Body: []byte(`{"hint":"holon events due lists them"}`)}, nil
			case "serving":
				return admin.ForwardedReply{Status: http.StatusOK, ContentType: "application/json", Body: []byte(`{"data":"holon run"}`)}, nil
			}
			return admin.ForwardedReply{}, status.New(status.Unavailable, "", "unknown node")
		}},
	}
	handler := api.Handler()
	for route, want := range map[string]string{
		"GET /status":                    "parked: shop events ls",
		"POST /backup":                   "shop health says why",
		"GET /nodes/absent/events":       "shop members lists",
		"GET /nodes/refusing/events/due": "shop events due lists them",
		"GET /nodes/serving/events/1":    `{"data":"holon run"}`, // a payload is user data, and must not change
	} {
		method, path, _ := strings.Cut(route, " ")
		r, w := httptest.NewRequestWithContext(t.Context(), method, "http://localhost"+path, strings.NewReader("{}")), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer secret")
		handler.ServeHTTP(w, r)
		require.Contains(t, w.Body.String(), want, route)
	}
}

// The stream of the live map flushes through http.ResponseController.
func TestProgramNameWriterCanFlush(t *testing.T) {
	t.Parallel()
	require.NoError(t, http.NewResponseController(programNameRewriter{ResponseWriter: httptest.NewRecorder()}).Flush())
}
