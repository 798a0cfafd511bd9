package adminapi

import (
	"context"
	"net/http"

	"holon/cmd/internal/admin"
	"holon/transport/balance"
)

// CanaryHandler shows the canary guards of this node, and ends their pulls.
type CanaryHandler struct{ Guards *balance.Guards }

func (h *CanaryHandler) listGuards(*http.Request) (any, error) {
	return admin.GuardList{Items: append([]balance.GuardState{}, h.Guards.States()...)}, nil
}

func (h *CanaryHandler) retry(_ context.Context, r admin.CanaryRetryRequest) (any, error) {
	ended, err := h.Guards.Retry(r.Name, r.Version)
	return admin.CanaryRetryReply{EndedPulls: append(admin.PulledVersions{}, ended...)}, err
}
