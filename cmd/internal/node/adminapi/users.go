package adminapi

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"

	"holon/modules/user"
	"holon/transport/status"
)

// UserHandler manages users and API keys on behalf of the node's owner.
type UserHandler struct {
	// The clients are nil where the program has no such module.
	Users user.Service
	// Accounts is nil then too.
	Accounts user.Operators
	Mail     user.MailAdmin
}

// mount adds the routes under /user/. Those that only read need the token too, because they show email addresses.
func (h *UserHandler) mount(mux *http.ServeMux, auth *Auth) {
	mux.HandleFunc("POST /user/promote", auth.verb("user promote", ordered(h.promote)))
	mux.HandleFunc("POST /user/demote", auth.verb("user demote", ordered(h.demote)))
	mux.HandleFunc("POST /user/rotate-keys", auth.verb("user rotate-keys", h.rotateKeys))
	mux.HandleFunc("POST /user/create-api-key", auth.verb("apikey create", asVerb(h.Users, user.Service.CreateAPIKey)))
	mux.HandleFunc("POST /user/list-api-keys", auth.verb("apikey ls", asVerb(h.Users, user.Service.ListAPIKeys)))
	mux.HandleFunc("POST /user/revoke-api-key", auth.verb("apikey revoke", asVerb(h.Users, user.Service.RevokeAPIKey)))
	directory, _ := h.Accounts.(user.Directory) // asVerb refuses nil
	mux.HandleFunc("POST /user/list", auth.verb("user ls", asVerb(directory, user.Directory.ListAccounts)))
	mux.HandleFunc("POST /user/set-password", auth.verbSaying(withoutPassword, "user set-password", asVerb(h.Accounts, user.Operators.AssignPassword)))
	mux.HandleFunc("POST /user/sessions", auth.verb("user sessions", asVerb(h.Accounts, user.Operators.FindSessions)))
	mux.HandleFunc("POST /user/sign-out", auth.verb("user sign-out", asVerb(h.Accounts, user.Operators.SignOut)))
	mux.HandleFunc("POST /user/roles", auth.verb("user roles", asVerb(h.Accounts, user.Operators.AssignRoles)))
	mux.HandleFunc("POST /user/send-reset", auth.verb("user send-reset", asVerb(h.Mail, user.MailAdmin.SendReset)))
	mux.HandleFunc("POST /user/verify", auth.verb("user verify", asVerb(h.Mail, user.MailAdmin.MarkVerified)))
	mux.HandleFunc("POST /user/mail", auth.verb("user mail", asVerb(h.Mail, user.MailAdmin.ListMail)))
}

func (h *UserHandler) promote(ctx context.Context, r user.PromoteRequest) (any, error) {
	if h.Users == nil {
		return nil, absent("user")
	}
	return h.Users.Promote(ctx, r)
}

func (h *UserHandler) demote(ctx context.Context, r user.DemoteRequest) (any, error) {
	if h.Users == nil {
		return nil, absent("user")
	}
	users, can := h.Users.(user.Demoter)
	if !can {
		return nil, status.New(status.NotFound, "", "this program's user module cannot demote")
	}
	return users.Demote(ctx, r)
}

func (h *UserHandler) rotateKeys(ctx context.Context, _ []byte) (any, error) {
	if h.Users == nil {
		return nil, absent("user")
	}
	return h.Users.RotateKeys(ctx, user.RotateKeysRequest{})
}

// asVerb takes the request of a method as JSON. A field that it does not know is refused: a lifetime that is misspelt
// would be for ever.
func asVerb[S, Req, Resp any](users S, do func(S, context.Context, Req) (Resp, error)) commandFunc {
	return func(ctx context.Context, body []byte) (any, error) {
		if any(users) == nil {
			return nil, absent("user")
		}
		var r Req
		d := json.NewDecoder(bytes.NewReader(body))
		d.DisallowUnknownFields()
		if err := d.Decode(&r); err != nil {
			return nil, status.New(status.Malformed, "", "the body is not valid JSON for this command: %v", err)
		}
		return do(users, ctx, r)
	}
}

// withoutPassword is what the audit log gets of a request to set a password.
func withoutPassword(order []byte) string {
	var r user.FindRequest
	_ = json.Unmarshal(order, &r) // the verb has read it
	said, _ := json.Marshal(r)
	return brief(said)
}
