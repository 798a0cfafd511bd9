package adminapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"holon/cmd/internal/admin"
	"holon/modules/runtime/erasure"
)

// ErasureHandler erases and exports tenants on behalf of an operator. Any node can do that for all modules.
type ErasureHandler struct{ Eraser *erasure.Eraser }

func (h *ErasureHandler) mount(mux *http.ServeMux, auth *Auth) {
	mux.HandleFunc("POST "+admin.ErasePath, auth.commandHandler("tenants erase", filterCommand(h.erase)))
	mux.HandleFunc("POST "+admin.ExportPath, auth.redactedCommandHandler(redactExport, "tenants export", jsonCommand(h.exportPage)))
	mux.HandleFunc("GET "+admin.ErasuresPath, jsonHandler(h.listErasures))
	mux.HandleFunc("GET "+admin.ErasurePath, jsonHandler(h.showErasure))
}

func (h *ErasureHandler) erase(ctx context.Context, r erasure.Request) (erasure.Report, error) {
	return h.Eraser.Request(ctx, r)
}

func (h *ErasureHandler) listErasures(r *http.Request) (any, error) {
	reports, err := h.Eraser.Reports(r.Context())
	return admin.ErasureList{Items: reports}, err
}

func (h *ErasureHandler) showErasure(r *http.Request) (any, error) {
	return h.Eraser.Report(r.Context(), r.URL.Query().Get("tenant"))
}

func (h *ErasureHandler) exportPage(ctx context.Context, r admin.ExportRequest) (page admin.ExportPage, err error) {
	page.Lines, page.Next, err = h.Eraser.ExportPage(ctx, r.Tenant, r.From)
	return page, err
}

// redactExport returns the audit log's text for a page of an export. It leaves out the cursor, which holds the key of a row.
func redactExport(body []byte) string {
	var r admin.ExportRequest
	_ = json.Unmarshal(body, &r) // the command has already decoded this body
	return fmt.Sprintf(`{"tenant":%q,"module":%q}`, r.Tenant, r.From.Module)
}
