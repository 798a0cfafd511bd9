// Package page is the module that serves the web page. The page has no build step, and uses the same API as any other client.
package page

import (
	"embed"
	"io/fs"
	"net/http"

	"holon/modules"
	"holon/transport/contract"
	"holon/transport/web"
)

//go:embed static
var embedded embed.FS

// Module declares the module, for the program's list of modules.
func Module() modules.Module {
	return modules.New(contract.Contract{Module: "page", Major: 1}, modules.About("the web page"),
		modules.Handler(modules.HTTP{Prefix: "/", Handler: newHandler, Access: web.Public}))
}

func newHandler() (http.Handler, error) {
	static, err := fs.Sub(embedded, "static")
	if err != nil {
		return nil, err
	}
	files := http.FileServerFS(static)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", "default-src 'self'; frame-ancestors 'none'")
		files.ServeHTTP(w, r)
	})
	return mux, nil
}
