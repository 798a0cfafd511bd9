// Package market is an application as it was before holon: an http.Handler. See package review for what it is here for.
package market

import (
	"encoding/json"
	"log/slog"
	"net/http"

	"holon/modules/review"
	"holon/modules/user"
)

// New returns the application over the modules that it asks.
func New(users user.Service, reviews review.Service, log *slog.Logger) (http.Handler, error) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /market/healthz", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	mux.HandleFunc("GET /market/stars/{sku}", func(w http.ResponseWriter, r *http.Request) {
		page, err := reviews.List(r.Context(), review.ListRequest{SKU: r.PathValue("sku")})
		answer(w, log, map[string]any{"reviews": len(page.Items), "for": r.Header.Get("X-Holon-Subject")}, err)
	})
	mux.HandleFunc("GET /market/known/{id}", func(w http.ResponseWriter, r *http.Request) {
		reply, err := users.Exists(r.Context(), user.ExistsRequest{ID: r.PathValue("id")})
		answer(w, log, reply, err)
	})
	return mux, nil
}

func answer(w http.ResponseWriter, log *slog.Logger, what any, err error) {
	if err != nil {
		log.Error("not answered", "err", err)
		http.Error(w, "try again", http.StatusBadGateway)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(what)
}
