package adminapi

import (
	"encoding/json"
	"net/http"

	"holon/modules/user"
)

// mountAccounts adds the paths for the passwords, sessions and roles of accounts. Those that only read are verbs too: they show addresses.
func mountAccounts(mux *http.ServeMux, auth *Auth, accounts user.Operators) {
	directory, _ := accounts.(user.Directory) // asVerb refuses nil
	mux.HandleFunc("POST /user/list", auth.verb("user ls", asVerb(directory, user.Directory.ListAccounts)))
	mux.HandleFunc("POST /user/set-password", auth.verbSaying(withoutPassword, "user set-password", asVerb(accounts, user.Operators.AssignPassword)))
	mux.HandleFunc("POST /user/sessions", auth.verb("user sessions", asVerb(accounts, user.Operators.FindSessions)))
	mux.HandleFunc("POST /user/sign-out", auth.verb("user sign-out", asVerb(accounts, user.Operators.SignOut)))
	mux.HandleFunc("POST /user/roles", auth.verb("user roles", asVerb(accounts, user.Operators.AssignRoles)))
}

// withoutPassword is what the audit log gets of a request to set a password.
func withoutPassword(order []byte) string {
	var r user.FindRequest
	_ = json.Unmarshal(order, &r) // the verb has read it
	said, _ := json.Marshal(r)
	return brief(said)
}
