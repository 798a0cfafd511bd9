package documentfx

import (
	"encoding/json"
	"mime"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"unicode/utf8"

	"holon/transport/status"
	"holon/transport/web"

	"grants/modules/document"
)

var (
	// contentTypes lists what applicants may attach. A browser runs no script of these types as a page of the site.
	contentTypes = []string{"application/pdf", "video/mp4", "video/webm"}
	fileName     = regexp.MustCompile(`^[^\pC/\\]{1,200}$`)
)

// fileHandler streams files between clients and the bucket. Unlike a typed route, it runs on the module's node.
type fileHandler struct{ documents *service }

func newFileHandler(s *service) http.Handler {
	h := fileHandler{s}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /files/{org}/{$}", h.upload)
	mux.HandleFunc("GET /files/{org}/{id}", h.download)
	return mux
}

func (h fileHandler) upload(w http.ResponseWriter, r *http.Request) {
	d, err := describeUpload(r)
	if err == nil {
		d, err = h.documents.add(r.Context(), d, r.Body)
	}
	if err != nil {
		web.WriteProblem(w, r, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusCreated)
	_ = json.NewEncoder(w).Encode(d) // fails only if the client has disconnected
}

func describeUpload(r *http.Request) (d document.Document, err error) {
	d.Name = r.URL.Query().Get("name")
	d.ContentType = r.Header.Get("Content-Type")
	d.ApplicationID, err = strconv.ParseInt(r.URL.Query().Get("application"), 10, 64)
	switch {
	case err != nil:
		return d, status.New(status.Invalid, "", "the parameter application must be an application's ID")
	case !utf8.ValidString(d.Name) || !fileName.MatchString(d.Name):
		return d, status.New(status.Invalid, "", "the parameter name must be a file name of up to 200 characters")
	case !slices.Contains(contentTypes, d.ContentType):
		return d, status.New(status.Invalid, "unsupported_type", "attach a PDF, or a video in MP4 or WebM")
	}
	return d, nil
}

func (h fileHandler) download(w http.ResponseWriter, r *http.Request) {
	d, err := h.documents.get(r.Context(), r.PathValue("id"))
	if err != nil {
		web.WriteProblem(w, r, err)
		return
	}
	file, err := h.documents.bucket.NewReader(r.Context(), keyOf(r.Context(), d.ID), nil)
	if err != nil {
		web.WriteProblem(w, r, err)
		return
	}
	defer func() { _ = file.Close() }() // the file was only read

	// The type is only the applicant's claim, and a "PDF" may hold HTML. These headers keep a browser from running it.
	w.Header().Set("Content-Type", d.ContentType)
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Content-Security-Policy", "sandbox")
	w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": d.Name}))

	w.Header().Set("Cache-Control", "private, no-cache")
	w.Header().Set("ETag", strconv.Quote(d.ID)) // a file never changes
	http.ServeContent(w, r, d.Name, d.CreatedAt, file)
}
