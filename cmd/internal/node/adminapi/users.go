package adminapi

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"holon/modules/order"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// UserHandler manages users and API keys on behalf of an operator.
type UserHandler struct {
	// Users, Accounts and Mail are clients of the user module. They are nil if the program lacks that module.
	Users    user.Service
	Accounts user.Operators
	Mail     user.MailAdmin
	// Customers is nil if the program lacks the example shop.
	Customers order.Customers
}

// mount adds the routes under /user/. Even the read-only routes need the token, because they return email addresses.
func (h *UserHandler) mount(mux *http.ServeMux, auth *Auth) {
	mux.HandleFunc("POST /user/promote", auth.commandHandler("user promote", jsonCommand(h.promote)))
	mux.HandleFunc("POST /user/demote", auth.commandHandler("user demote", jsonCommand(h.demote)))
	mux.HandleFunc("POST /user/rotate-keys", auth.commandHandler("user rotate-keys", h.rotateKeys))
	mux.HandleFunc("POST /user/create-api-key", auth.commandHandler("apikey create", userModuleCommand(h.Users, user.Service.CreateAPIKey)))
	mux.HandleFunc("POST /user/list-api-keys", auth.commandHandler("apikey ls", userModuleCommand(h.Users, user.Service.ListAPIKeys)))
	mux.HandleFunc("POST /user/revoke-api-key", auth.commandHandler("apikey revoke", userModuleCommand(h.Users, user.Service.RevokeAPIKey)))
	directory, _ := h.Accounts.(user.Directory) // userModuleCommand rejects a nil client
	mux.HandleFunc("POST /user/list", auth.commandHandler("user ls", userModuleCommand(directory, user.Directory.ListAccounts)))
	mux.HandleFunc("POST /user/set-password", auth.redactedCommandHandler(redactPassword, "user set-password", userModuleCommand(h.Accounts, user.Operators.AssignPassword)))
	mux.HandleFunc("POST /user/sessions", auth.commandHandler("user sessions", userModuleCommand(h.Accounts, user.Operators.FindSessions)))
	mux.HandleFunc("POST /user/sign-out", auth.commandHandler("user sign-out", userModuleCommand(h.Accounts, user.Operators.SignOut)))
	mux.HandleFunc("POST /user/roles", auth.commandHandler("user roles", userModuleCommand(h.Accounts, user.Operators.AssignRoles)))
	mux.HandleFunc("POST /user/send-reset", auth.commandHandler("user send-reset", userModuleCommand(h.Mail, user.MailAdmin.SendReset)))
	mux.HandleFunc("POST /user/verify", auth.commandHandler("user verify", userModuleCommand(h.Mail, user.MailAdmin.MarkVerified)))
	mux.HandleFunc("POST /user/mail", auth.commandHandler("user mail", userModuleCommand(h.Mail, user.MailAdmin.ListMail)))
	mux.HandleFunc("POST /user/find", auth.commandHandler("user find", userModuleCommand(h.Accounts, user.Operators.Find)))
	resender, _ := h.Mail.(user.MailResender)
	mux.HandleFunc("POST /user/resend", auth.commandHandler("user resend", userModuleCommand(resender, user.MailResender.ResendMail)))
	support, _ := h.Accounts.(user.Support)
	mux.HandleFunc("POST /user/suspend", auth.commandHandler("user suspend", userModuleCommand(support, suspendCommand(false))))
	mux.HandleFunc("POST /user/unsuspend", auth.commandHandler("user unsuspend", userModuleCommand(support, suspendCommand(true))))
	factors, _ := h.Accounts.(user.FactorAdmin)
	mux.HandleFunc("POST /user/factors", auth.commandHandler("user find", userModuleCommand(factors, user.FactorAdmin.FindFactors)))
	mux.HandleFunc("POST /user/reset-factors",
		auth.commandHandler("user reset-factors", userModuleCommand(factors, user.FactorAdmin.ResetFactors)))
	mux.HandleFunc("POST /user/reencrypt-factors",
		auth.commandHandler("user reencrypt-factors", userModuleCommand(factors, user.FactorAdmin.ReencryptFactors)))
	importer, _ := h.Accounts.(user.Importer)
	mux.HandleFunc("POST /user/import", auth.redactedCommandHandler(redactImport, "user import", userModuleCommand(importer,
		func(m user.Importer, ctx context.Context, r user.ImportRequest) (user.ImportReply, error) {
			if err := h.addKnownIDs(ctx, &r); err != nil {
				return user.ImportReply{}, err
			}
			return m.ImportAccounts(ctx, r)
		})))
	merger, _ := h.Accounts.(user.Merger)
	mux.HandleFunc("POST /user/merge", auth.redactedCommandHandler(redactImport, "user import", userModuleCommand(merger,
		func(m user.Merger, ctx context.Context, r user.MergeRequest) (user.MergeReply, error) {
			if err := h.addKnownIDs(ctx, &r.ImportRequest); err != nil {
				return user.MergeReply{}, err
			}
			return m.MergeAccounts(ctx, r)
		})))
}

// addKnownIDs adds the IDs that the order module knows, because release 0.4's user module has kept no lasting record of deletions.
func (h *UserHandler) addKnownIDs(ctx context.Context, r *user.ImportRequest) error {
	var given order.UserIDs
	for _, account := range r.Accounts {
		if account.ID != "" && contract.IsText(account.ID) { // PostgreSQL would fail the whole query for a NUL
			given.IDs = append(given.IDs, account.ID)
		}
	}
	if h.Customers == nil || given.IDs == nil {
		return nil
	}
	known, err := h.Customers.FindKnown(ctx, given)
	if err != nil {
		return status.New(status.Unavailable, "", "an import with ids needs the module order, which knows the ids of deleted accounts: %v", err)
	}
	r.KnownIDs = append(r.KnownIDs, known.IDs...)
	return nil
}

func (h *UserHandler) promote(ctx context.Context, r user.PromoteRequest) (any, error) {
	if h.Users == nil {
		return nil, errNoSuchModule("user")
	}
	return h.Users.Promote(ctx, r)
}

func (h *UserHandler) demote(ctx context.Context, r user.DemoteRequest) (any, error) {
	if h.Users == nil {
		return nil, errNoSuchModule("user")
	}
	users, ok := h.Users.(user.Demoter)
	if !ok {
		return nil, status.New(status.NotFound, "", "this program's user module cannot demote users")
	}
	return users.Demote(ctx, r)
}

func (h *UserHandler) rotateKeys(ctx context.Context, _ []byte) (any, error) {
	if h.Users == nil {
		return nil, errNoSuchModule("user")
	}
	return h.Users.RotateKeys(ctx, user.RotateKeysRequest{})
}

// suspendCommand returns a function that suspends an account, or that ends its suspension if undo is true.
func suspendCommand(undo bool) func(user.Support, context.Context, user.AddressRequest) (user.User, error) {
	return func(s user.Support, ctx context.Context, r user.AddressRequest) (user.User, error) {
		return s.Suspend(ctx, user.SuspendRequest{Email: r.Email, Undo: undo})
	}
}

func userModuleCommand[S, Req, Resp any](users S, do func(S, context.Context, Req) (Resp, error)) commandFunc {
	return moduleCommand("user", users, do)
}

// moduleCommand returns a commandFunc that calls a method of a module. It rejects unknown JSON fields, because a misspelt lifetime would
// create an API key that never expires.
func moduleCommand[S, Req, Resp any](module string, client S, do func(S, context.Context, Req) (Resp, error)) commandFunc {
	return func(ctx context.Context, body []byte) (any, error) {
		if any(client) == nil {
			return nil, errNoSuchModule(module)
		}
		var r Req
		d := json.NewDecoder(bytes.NewReader(body))
		d.DisallowUnknownFields()
		if err := d.Decode(&r); err != nil {
			return nil, status.New(status.Malformed, "", "the body is not valid JSON for this command: %v", err)
		}
		return do(client, ctx, r)
	}
}

// redactPassword returns the audit log's text for a request to set a password. It keeps only the fields that identify the account.
func redactPassword(body []byte) string {
	var r user.FindRequest
	_ = json.Unmarshal(body, &r) // the command has already decoded this body
	redacted, _ := json.Marshal(r)
	return truncateForLog(redacted)
}

// redactImport returns the audit log's text for a request to import accounts. It leaves out the accounts, which have password hashes.
func redactImport(body []byte) string {
	var r user.ImportRequest
	_ = json.Unmarshal(body, &r) // the command has already decoded this body
	return fmt.Sprintf(`{"accounts":%d,"dry_run":%t}`, len(r.Accounts), r.DryRun)
}
