package adminapi

import (
	"net/http"

	"holon/modules/user"
)

// mountMail adds the paths for addresses and mail. Listing is a verb like the others: it shows addresses.
func mountMail(mux *http.ServeMux, auth *Auth, mail user.MailAdmin) {
	mux.HandleFunc("POST /user/send-reset", auth.verb("user send-reset", asVerb(mail, user.MailAdmin.SendReset)))
	mux.HandleFunc("POST /user/verify", auth.verb("user verify", asVerb(mail, user.MailAdmin.MarkVerified)))
	mux.HandleFunc("POST /user/mail", auth.verb("user mail", asVerb(mail, user.MailAdmin.ListMail)))
}
