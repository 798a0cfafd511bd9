// Package page is the module that serves the web page. The page has no build step, and uses the same API as any other client.
package page

import (
	"embed"
	"net/http"

	"holon/modules"
	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/web"
)

//go:embed index.html static
var files embed.FS

// AccountStyle gives the user module's pages, such as the sign-in page, the colours of this page.
const AccountStyle = `:root { --accent: light-dark(#1f6b52, #6fcfab); --background: light-dark(#f4f3ef, #171a19) }`

// Module declares the module, for the program's list of modules.
func Module() modules.Module {
	return modules.New(contract.Contract{Module: "page", Major: 1}, modules.About("the web page"),
		modules.Handler(modules.HTTP{Prefix: "/", Handler: newHandler, Access: web.Public}))
}

func newHandler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", "default-src 'self'; frame-ancestors 'none'")
		http.ServeFileFS(w, r, files, "index.html")
	})
	mux.Handle("GET /static/{file}", http.FileServerFS(files))
	// With the prefix /, the module also gets the requests of API clients that match no route.
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		web.WriteProblem(w, r, status.New(status.NotFound, "no_route", "no route for %s %s", r.Method, r.URL.Path))
	})
	return mux
}
