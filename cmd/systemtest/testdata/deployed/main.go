// Command deployed reports what a program finds around it, so that a test can compare a laptop with a container.
package main

import (
	"embed"
	"fmt"
	"io/fs"
	"mime"
	"net/http"
	"os"
	"time"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/web"
)

//go:embed all:keys *.pem
var embedded embed.FS

type settings struct {
	Greeting  string `yaml:"greeting" help:"any text"`
	Token     string `yaml:"token" secret:"optional" help:"any secret"`
	TermsFile string `yaml:"terms_file" help:"any file"`
}

func main() {
	os.Exit(cmd.Main(gatewayfx.Module(), userfx.Module(), modules.New(contract.Contract{Module: "site", Major: 1},
		modules.Settings(func() *settings { return new(settings) }),
		modules.Handler(modules.HTTP{Prefix: "/site/", Handler: routes, Access: web.Public, MaxBody: 8 << 20}))))
}

func routes(s *settings) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /site/facts", func(w http.ResponseWriter, _ *http.Request) {
		keys, _ := fs.Glob(embedded, "keys/*")
		terms, _ := os.ReadFile(s.TermsFile)
		zone, _ := time.LoadLocation("Asia/Tokyo")
		fmt.Fprintln(w, s.Greeting, s.Token, string(terms), keys, zone, mime.TypeByExtension(".woff2"))
	})
	mux.HandleFunc("POST /site/upload", func(w http.ResponseWriter, r *http.Request) {
		if err := r.ParseMultipartForm(1 << 20); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		fmt.Fprintln(w, r.MultipartForm.File["file"][0].Size, "bytes")
	})
	mux.Handle("GET /site/files/", http.FileServer(http.Dir("public")))
	return mux
}
