package adminapi

import (
	"context"
	"encoding/json"
	"net/http"

	"holon/cmd/internal/admin"
	"holon/modules/user"
)

// AccountHandler manages the passwords, sessions and roles of accounts. Its fields are nil where the program has no module user.
type AccountHandler struct {
	Operators user.Operators
	Passwords user.Passwords
}

// mount adds the paths. Those that only read are verbs too: they show addresses.
func (h *AccountHandler) mount(mux *http.ServeMux, auth *Auth) {
	mux.HandleFunc("POST /user/set-password", auth.verbSaying(withoutPassword, "user set-password", asVerb(h.Passwords, h.setPassword)))
	mux.HandleFunc("POST /user/sessions", auth.verb("user sessions", asVerb(h.Operators, user.Operators.FindSessions)))
	mux.HandleFunc("POST /user/sign-out", auth.verb("user sign-out", asVerb(h.Operators, user.Operators.SignOut)))
	mux.HandleFunc("POST /user/roles", auth.verb("user roles", asVerb(h.Operators, user.Operators.AssignRoles)))
}

func (h *AccountHandler) setPassword(passwords user.Passwords, ctx context.Context, r admin.PasswordRequest) (user.User, error) {
	u, err := h.Operators.Find(ctx, user.FindRequest{Email: r.Email})
	if err != nil {
		return u, err
	}
	return passwords.SetPassword(ctx, user.SetPasswordRequest{ID: u.ID, Password: r.Password})
}

// withoutPassword is what the audit log gets of a request to set a password.
func withoutPassword(order []byte) string {
	var r user.FindRequest
	_ = json.Unmarshal(order, &r) // the verb has read it
	said, _ := json.Marshal(r)
	return brief(said)
}
