package shop

import (
	"context"
	"encoding/json"
	"net/http"
	"strconv"
)

// NewMux returns the routes that both programs serve alike. Each runs one statement, outside a transaction.
func NewMux(db DB) *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /visits", func(w http.ResponseWriter, r *http.Request) {
		err := countVisit(r.Context(), db)
		respond(w, struct{}{}, err)
	})
	for name, query := range Reads {
		mux.Handle("GET /"+name+"/{id}", readHandler(db, query))
	}
	return mux
}

func readHandler(db DB, query string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		id, err := strconv.ParseInt(r.PathValue("id"), 10, 64)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		entries, err := readEntries(r.Context(), db, query, id)
		respond(w, entries, err)
	}
}

// CreateHandler decodes a request's JSON, passes the value to create, and responds with the value as create has left it.
func CreateHandler[T any](create func(context.Context, *T) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var value T
		if err := json.NewDecoder(r.Body).Decode(&value); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		err := create(r.Context(), &value)
		respond(w, value, err)
	}
}

// respond sends the result as JSON, or else the error's text, which the benchmark logs.
func respond(w http.ResponseWriter, result any, err error) {
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(result) // the client may be gone
}
