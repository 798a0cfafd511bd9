package notefx

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"mime/multipart"
	"net/http"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/events"
	"holon/transport/status"
	"holon/transport/web"
	"shop/modules/note"
)

func addNoteRoutes(a *web.API, notes note.Service) {
	web.Bind(a, web.Route{Method: http.MethodPost, Path: "/notes", ID: "add-note", Summary: "Add a note",
		Status: http.StatusCreated, Codes: []status.Code{status.Conflict}}, notes.Add)
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/notes/{id}", ID: "get-note", Summary: "Get a note",
		Access: web.Public, Knows: true, Codes: []status.Code{status.NotFound}}, notes.Get)
	web.Bind(a, web.Route{Method: http.MethodPut, Path: "/notes/{id}/title", ID: "rename-note",
		Status: http.StatusNoContent}, notes.Rename)
	web.Bind(a, web.Route{Method: http.MethodDelete, Path: "/notes/{id}", ID: "remove-note", Summary: "Remove a note",
		Roles: []string{"editor", "admin"}, Status: http.StatusNoContent}, notes.Remove)
}

func addFinderRoutes(a *web.API, notes note.Finder) {
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/notes", ID: "list-notes", Summary: "List notes"}, notes.List)
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/folders/{folder}", ID: "describe-filter", Access: web.Public}, notes.Describe)
	web.Bind(a, web.Route{Method: http.MethodPost, Path: "/previews", ID: "preview", Access: web.Public}, notes.Preview)
}

func addFileRoutes(a *web.API, notes note.Service) {
	type uploadIn struct {
		RawBody huma.MultipartFormFiles[struct {
			File huma.FormFile `form:"file" contentType:"text/plain" required:"true"`
		}]
	}
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/notes/files", ID: "upload-note", Summary: "Upload a note",
		MaxBody: 64 << 10, Status: http.StatusNoContent, Codes: []status.Code{status.Conflict}},
		func(ctx context.Context, in *uploadIn) (*struct{}, error) {
			file := in.RawBody.Data().File
			text, err := io.ReadAll(file)
			if err != nil {
				return nil, err
			}
			if !utf8.Valid(text) {
				return nil, status.New(status.Invalid, "not_text", "the file is not UTF-8 text")
			}
			_, err = notes.Add(ctx, note.AddRequest{Title: file.Filename, Text: string(text)})
			return nil, err
		})

	type formIn struct {
		RawBody huma.MultipartFormFiles[struct {
			Title string `form:"title" required:"true" maxLength:"20"`
			Text  string `form:"text" required:"false" default:"nothing"`
		}]
	}
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/notes/form", ID: "post-note"},
		func(ctx context.Context, in *formIn) (*web.JSON[note.Note], error) {
			form := in.RawBody.Data()
			return web.Reply(notes.Add(ctx, note.AddRequest{Title: form.Title, Text: form.Text}))
		})

	type plainFormIn struct{ RawBody multipart.Form }
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/forms", ID: "echo-form", Access: web.Public},
		func(_ context.Context, in *plainFormIn) (*web.JSON[map[string][]string], error) {
			return web.Reply(in.RawBody.Value, nil)
		})

	type bytesIn struct {
		Title   string `path:"title"`
		RawBody []byte
	}
	web.Add(a, web.Route{Method: http.MethodPut, Path: "/texts/{title}", ID: "put-text"},
		func(ctx context.Context, in *bytesIn) (*web.JSON[note.Note], error) {
			return web.Reply(notes.Add(ctx, note.AddRequest{Title: in.Title, Text: string(in.RawBody)}))
		})

	type textOut struct {
		Disposition string `header:"Content-Disposition"`
		Body        []byte `contentType:"text/plain; charset=utf-8"`
	}
	web.Add(a, web.Route{Method: http.MethodGet, Path: "/notes/{id}/text", ID: "download-note", Summary: "Download a note",
		Access: web.Public, Knows: true, Codes: []status.Code{status.NotFound}},
		func(ctx context.Context, in *note.ID) (*textOut, error) {
			n, err := notes.Get(ctx, *in)
			return &textOut{Disposition: `attachment; filename="note.txt"`, Body: []byte(n.Text)}, err
		})

	type fileOut struct {
		ContentType string `header:"Content-Type"`
		Body        []byte
	}
	web.Add(a, web.Route{Method: http.MethodGet, Path: "/notes/{id}/csv", ID: "export-note", Access: web.Public},
		func(ctx context.Context, in *note.ID) (*fileOut, error) {
			n, err := notes.Get(ctx, *in)
			return &fileOut{ContentType: "text/csv", Body: []byte(n.Title + "," + n.Text)}, err
		})
}

// addHookRoute checks the signature of a body that has more members than the route knows.
func addHookRoute(a *web.API, settings *Settings) {
	type hookIn struct {
		Signature string `header:"X-Signature"`
		Body      struct {
			Kind string `json:"kind"`
		}
		RawBody []byte
	}
	type hookOut struct {
		Kind string `header:"X-Kind"`
	}
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/note-hook", ID: "note-hook", Access: web.Public, Lenient: true,
		Status: http.StatusAccepted},
		func(_ context.Context, in *hookIn) (*hookOut, error) {
			mac := hmac.New(sha256.New, []byte(settings.HookSecret))
			mac.Write(in.RawBody)
			if !hmac.Equal([]byte(in.Signature), []byte(hex.EncodeToString(mac.Sum(nil)))) {
				return nil, huma.ErrorWithHeaders(huma.Error403Forbidden("wrong signature"), http.Header{"X-Expected": {"sha256"}})
			}
			return &hookOut{Kind: in.Body.Kind}, nil
		})
}

func addStreamRoute(a *web.API, feed *events.Feed[note.Note]) {
	web.AddStream(a, web.Route{Method: http.MethodGet, Path: "/notes/live", ID: "watch-notes", Summary: "Watch new notes",
		Access: web.Public}, "text/event-stream",
		func(context.Context, *struct{}) (func(*web.Stream), error) {
			return func(s *web.Stream) {
				_ = feed.Serve(s, func(n note.Note) (any, bool) { return n, !n.Draft })
			}, nil
		})
}
