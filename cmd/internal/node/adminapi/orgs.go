package adminapi

import (
	"net/http"

	"holon/modules/org"
)

// OrgHandler manages organisations on behalf of an operator.
type OrgHandler struct {
	// Orgs and Operators are clients of the org module. They are nil if the program lacks that module.
	Orgs      org.Service
	Operators org.Operators
}

// mount adds the routes under /org/. Even the read-only routes need the token, because they return names and email addresses.
func (h OrgHandler) mount(mux *http.ServeMux, auth *Auth) {
	for name, command := range map[string]commandFunc{
		"ls":     moduleCommand("org", h.Orgs, org.Service.ListAll),
		"show":   moduleCommand("org", h.Operators, org.Operators.Show),
		"create": moduleCommand("org", h.Operators, org.Operators.CreateFor),
		"add":    moduleCommand("org", h.Operators, org.Operators.AddMember),
		"remove": moduleCommand("org", h.Operators, org.Operators.DropMember),
		"hosts":  moduleCommand("org", h.Operators, org.Operators.ChangeHosts),

		"require-second-factor": moduleCommand("org", h.Operators, org.Operators.SetSecondFactor),
	} {
		mux.HandleFunc("POST /org/"+name, auth.commandHandler("org "+name, command))
	}
}
