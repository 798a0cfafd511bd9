package notefx

import (
	"context"
	"crypto/subtle"
	"io"
	"net/http"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2"

	"holon/docs/examples/recipes/internal/note"
	"holon/modules/user"
	"holon/transport/events"
	"holon/transport/status"
	"holon/transport/web"
)

func addNoteRoutes(a *web.API, notes note.Service) {
	web.Bind(a, web.Route{Method: http.MethodPost, Path: "/notes", ID: "add-note", Summary: "Add a note",
		Status: http.StatusCreated, Codes: []status.Code{status.Conflict}}, notes.Add)

	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/notes/{id}", ID: "get-note", Summary: "Get a note",
		Access: web.Public, Knows: true, Codes: []status.Code{status.NotFound}}, notes.Get)

	web.Bind(a, web.Route{Method: http.MethodDelete, Path: "/notes/{id}", ID: "remove-note", Summary: "Remove a note",
		Roles: []string{"editor", "admin"}, Status: http.StatusNoContent}, notes.Remove)
}

func addUploadRoute(a *web.API, notes note.Service) {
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
			if !utf8.Valid(text) { // the content type is only the client's claim
				return nil, status.New(status.Invalid, "not_text", "the file is not UTF-8 text")
			}
			_, err = notes.Add(ctx, note.AddRequest{Title: file.Filename, Text: string(text)})
			return nil, err
		})
}

func addDownloadRoute(a *web.API, notes note.Service) {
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
}

func addStreamRoute(a *web.API, feed *events.Feed[note.Note]) {
	web.AddStream(a, web.Route{Method: http.MethodGet, Path: "/notes/live", ID: "watch-notes", Summary: "Watch new notes",
		Access: web.Public}, "text/event-stream",
		func(context.Context, *struct{}) (func(*web.Stream), error) {
			return func(s *web.Stream) {
				_ = feed.Serve(s, func(n note.Note) (any, bool) { return n, !n.Draft }) // the client reconnects after an error
			}, nil
		})
}

func addSignUpRoute(a *web.API, users user.Service, settings *Settings) {
	type SignUp struct {
		Name     string `json:"name"`
		Email    string `json:"email"`
		Password string `json:"password"`
		Invite   string `json:"invite,omitempty"`
	}
	type sessionOut struct{ Body user.Session }

	web.Add(a, web.Route{Method: http.MethodPost, Path: "/join", ID: "join", Summary: "Sign up with an invitation",
		Access: web.Public, NeedsClient: true, Codes: []status.Code{status.PermissionDenied, status.Conflict}},
		func(ctx context.Context, in *struct{ Body SignUp }) (*sessionOut, error) {
			r, client := in.Body, web.ClientOf(ctx).String()
			if subtle.ConstantTimeCompare([]byte(r.Invite), []byte(settings.Invite)) != 1 {
				return nil, status.New(status.PermissionDenied, "not_invited", "the invitation code is wrong")
			}
			_, err := users.Register(ctx, user.RegisterRequest{Name: r.Name, Email: r.Email, Password: r.Password, Client: client})
			if err != nil {
				return nil, err
			}
			session, err := users.Login(ctx, user.LoginRequest{Email: r.Email, Password: r.Password, Client: client})
			return &sessionOut{session}, err
		})
}
