// Package gallery is a web application as there are many: pages from templates, a session in a cookie, uploads by form and
// static files, made with net/http and no word of holon.
package gallery

import (
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"embed"
	"html/template"
	"io"
	"io/fs"
	"net/http"
	"strings"
	"sync"
	"time"
)

//go:embed pages static
var files embed.FS

var pages = template.Must(template.ParseFS(files, "pages/*.html"))

type picture struct {
	Name  string
	Size  int
	Owner string
	data  []byte
	added time.Time
}

type gallery struct {
	mu       sync.Mutex
	sessions map[string]string // by the cookie's value: who it is
	pictures map[string]*picture
}

// New returns the application's handler.
func New() http.Handler {
	g := &gallery{sessions: make(map[string]string), pictures: make(map[string]*picture)}
	static, err := fs.Sub(files, "static")
	if err != nil {
		panic(err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", g.home)
	mux.HandleFunc("GET /login", g.form)
	mux.HandleFunc("POST /login", g.login)
	mux.HandleFunc("POST /logout", g.logout)
	mux.HandleFunc("POST /pictures", g.upload)
	mux.HandleFunc("GET /pictures/{name}", g.show)
	mux.Handle("GET /static/", http.StripPrefix("/static/", http.FileServerFS(static)))
	return http.NewCrossOriginProtection().Handler(compressed(mux))
}

func (g *gallery) user(r *http.Request) string {
	c, err := r.Cookie("session")
	if err != nil {
		return ""
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.sessions[c.Value]
}

func render(w http.ResponseWriter, name string, data any) {
	var page bytes.Buffer
	if err := pages.ExecuteTemplate(&page, name, data); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_, _ = page.WriteTo(w)
}

func (g *gallery) home(w http.ResponseWriter, r *http.Request) {
	user := g.user(r)
	g.mu.Lock()
	defer g.mu.Unlock()
	render(w, "home.html", map[string]any{"User": user, "Pictures": g.pictures})
}

func (g *gallery) form(w http.ResponseWriter, _ *http.Request) { render(w, "login.html", nil) }

func (g *gallery) login(w http.ResponseWriter, r *http.Request) {
	if r.FormValue("password") != "open sesame" {
		w.WriteHeader(http.StatusUnauthorized)
		render(w, "login.html", "That is not the password.")
		return
	}
	id := rand.Text()
	g.mu.Lock()
	g.sessions[id] = r.FormValue("name")
	g.mu.Unlock()
	http.SetCookie(w, &http.Cookie{Name: "session", Value: id, Path: "/", HttpOnly: true, SameSite: http.SameSiteLaxMode})
	http.SetCookie(w, &http.Cookie{Name: "theme", Value: "dark", Path: "/"})
	http.Redirect(w, r, "/", http.StatusSeeOther)
}

func (g *gallery) logout(w http.ResponseWriter, r *http.Request) {
	http.SetCookie(w, &http.Cookie{Name: "session", Path: "/", MaxAge: -1})
	http.Redirect(w, r, "/login", http.StatusSeeOther)
}

func (g *gallery) upload(w http.ResponseWriter, r *http.Request) {
	user := g.user(r)
	if user == "" {
		http.Redirect(w, r, "/login", http.StatusSeeOther)
		return
	}
	file, header, err := r.FormFile("picture")
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	defer func() { _ = file.Close() }()
	data, err := io.ReadAll(file)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	g.mu.Lock()
	g.pictures[header.Filename] = &picture{Name: header.Filename, Size: len(data), Owner: user, data: data, added: time.Now()}
	g.mu.Unlock()
	http.Redirect(w, r, "/pictures/"+header.Filename, http.StatusSeeOther)
}

func (g *gallery) show(w http.ResponseWriter, r *http.Request) {
	g.mu.Lock()
	p := g.pictures[r.PathValue("name")]
	g.mu.Unlock()
	if p == nil {
		http.NotFound(w, r)
		return
	}
	http.ServeContent(w, r, p.Name, p.added, bytes.NewReader(p.data))
}

// compressed is the usual middleware: pages and style sheets are sent with gzip to those who take it.
func compressed(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet || !strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") || strings.HasPrefix(r.URL.Path, "/pictures/") {
			next.ServeHTTP(w, r)
			return
		}
		w.Header().Add("Vary", "Accept-Encoding")
		w.Header().Set("Content-Encoding", "gzip")
		zip := gzip.NewWriter(w)
		next.ServeHTTP(&zipped{w, zip}, r)
		_ = zip.Close()
	})
}

type zipped struct {
	http.ResponseWriter
	to io.Writer
}

func (z *zipped) WriteHeader(code int) {
	z.Header().Del("Content-Length")
	z.ResponseWriter.WriteHeader(code)
}

func (z *zipped) Write(p []byte) (int, error) { return z.to.Write(p) }
