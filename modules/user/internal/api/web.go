package api

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"time"

	"holon/modules/org"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/web"
)

// Clients are the module's clients. The routes call the module through them, so they also work on a node that does not run it.
type Clients struct {
	Service     user.Service
	Sessions    user.Sessions
	Passwords   user.Passwords
	Roles       user.Roles
	Links       user.Links
	LinkChecker user.LinkChecker
	Support     user.Support
	Devices     user.Devices
	Providers   user.Providers
	// Owners is nil in a program without the org module.
	Owners org.Owners
}

// AddRoutes adds the module's HTTP routes.
func AddRoutes(a *web.API, c Clients) {
	addRoutes(a, c, "Use the ETag for If-Match, not for caching.", toProfile)
}

// addRoutes adds the routes, whose responses show an account as a P. aboutETag is a sentence for the OpenAPI document.
func addRoutes[P any](a *web.API, c Clients, aboutETag string, toProfile func(user.User) P) {
	r := &accountRoutes[P]{service: c.Service, support: c.Support, devices: c.Devices, hasOtherUsers: a.HasOtherUsers(), toProfile: toProfile}
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/users", ID: "register", Summary: "Create an account",
		About:  "If the operator has closed sign-up, only admins can create accounts.",
		Access: web.Public, Knows: true, Status: http.StatusCreated, NeedsClient: true,
		Codes: []status.Code{status.PermissionDenied, status.Conflict, status.Exhausted, status.StorageFull}}, r.register)
	web.Add(a, web.Route{Method: http.MethodGet, Path: "/users", ID: "list-users", Summary: "List accounts",
		About: "For admins. Sorted by ID, so the oldest come first, apart from imported IDs.",
		Codes: []status.Code{status.PermissionDenied}}, r.list)
	web.Add(a, web.Route{Method: http.MethodGet, Path: "/users/{id}", ID: "get-user", Summary: "Read an account",
		About: "For the account's owner and admins. " + aboutETag,
		Codes: []status.Code{status.PermissionDenied, status.NotFound}}, r.get)
	web.Add(a, web.Route{Method: http.MethodGet, Path: "/users/me", ID: "get-current-user", Summary: "Read the signed-in account",
		About:  "For an API key, returns the key's owner. A user without an account, as from another issuer, gets 404.",
		Yields: true, Codes: []status.Code{status.PermissionDenied, status.NotFound}}, r.getCurrent)
	web.Add(a, web.Route{Method: http.MethodPatch, Path: "/users/{id}", ID: "update-user", Summary: "Change a profile",
		About: "For the account's owner and admins. Fields that you omit keep their values. A new address needs a recent sign-in.",
		Codes: []status.Code{status.PermissionDenied, status.NotFound, status.Conflict, status.PreconditionFailed,
			status.Exhausted, status.StorageFull}, NeedsClient: true}, r.update)
	deleteCodes := []status.Code{status.PermissionDenied, status.NotFound, status.PreconditionFailed, status.StorageFull}
	if c.Owners != nil { // the org module keeps the account of a last owner
		deleteCodes = append(deleteCodes, status.Conflict)
	}
	web.Add(a, web.Route{Method: http.MethodDelete, Path: "/users/{id}", ID: "delete-user", Summary: "Delete an account",
		About: "For the account's owner and admins, after a recent sign-in.", Status: http.StatusNoContent, Codes: deleteCodes}, r.delete)
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/sessions", ID: "sign-in", Summary: "Sign in",
		About: "Returns an access token for the Authorization header of other requests, and a refresh token to renew it. " +
			"Keep the response's header Device-Token, and send it with the next sign-in: strangers' wrong passwords then cannot lock you out. " +
			"A browser does that with a cookie. " +
			"If the account needs a second factor, the response is 401, with the further members sign_in_token and factors.",
		Access: web.Public, Status: http.StatusCreated, NeedsClient: true, AdmitsDevices: true,
		Codes: []status.Code{status.Unauthenticated, status.PermissionDenied, status.Exhausted}}, r.login)
	web.Add(a, web.Route{Method: http.MethodGet, Path: "/.well-known/jwks.json", ID: "get-keys",
		Summary: "Read the public keys of access tokens",
		About:   "Returns the current, previous and next keys as a JSON Web Key Set (RFC 7517).",
		Access:  web.Public, Lenient: true}, r.publicKeys)
	accessRoutes[P]{c.Sessions, c.Passwords, c.Roles, c.Support, toProfile}.register(a)
	addLinkRoutes(a, c.Links, c.LinkChecker)
	addProviderRoutes(a, c.Providers)
}

// accountRoutes are the routes for accounts, the sign-in and the public keys.
type accountRoutes[P any] struct {
	service user.Service
	support user.Support
	// hasOtherUsers is true if the program brings its own users. A stranger must then not become one by signing up.
	hasOtherUsers bool
	devices       user.Devices
	toProfile     func(user.User) P
}

// profile is an account in an HTTP response.
type profile struct {
	ID          string    `json:"id"`
	Name        string    `json:"name"`
	Email       string    `json:"email"`
	Verified    bool      `json:"email_verified,omitempty" doc:"Absent until the address is verified."`
	Pending     string    `json:"pending_email,omitempty" doc:"A new address, which replaces email once it is verified."`
	MailLimited bool      `json:"mail_limited,omitempty" doc:"Set at sign-up if a rate limit blocked the mail. Request a link later."`
	Suspended   bool      `json:"suspended,omitempty" doc:"Absent unless the account is suspended."`
	HasFactor   bool      `json:"has_second_factor,omitempty" doc:"Absent unless a sign-in needs a second factor."`
	NoPassword  bool      `json:"has_no_password,omitempty" doc:"Absent for an account with a password."`
	Roles       []string  `json:"roles,omitempty" doc:"Absent for an account without roles."`
	CreatedAt   time.Time `json:"created_at"`
	UpdatedAt   time.Time `json:"updated_at"`
}

func toProfile(u user.User) profile {
	return profile{ID: u.ID, Name: u.Name, Email: u.Email, Verified: u.EmailVerified, Roles: u.Roles, CreatedAt: u.CreatedAt, UpdatedAt: u.UpdatedAt,
		Pending: u.PendingEmail, MailLimited: u.MailLimited, Suspended: u.Suspended, HasFactor: u.HasSecondFactor, NoPassword: u.HasNoPassword}
}

// clientIP returns the client's IP address, or "" if it is not known.
func clientIP(ctx context.Context) string {
	if a := web.ClientOf(ctx); a.IsValid() {
		return a.String()
	}
	return ""
}

type profileOut[P any] struct {
	ETag     string `header:"ETag"`
	Location string `header:"Location"`
	Body     P
}

type registerIn struct {
	Body struct {
		Name     string `json:"name" minLength:"1" maxLength:"200" example:"Ada Lovelace"`
		Email    string `json:"email" format:"email" maxLength:"254" example:"ada@example.com"`
		Password string `json:"password" minLength:"8" maxLength:"128" example:"correct horse"`
	}
}

func (r *accountRoutes[P]) register(ctx context.Context, in *registerIn) (*profileOut[P], error) {
	u, err := r.service.Register(ctx, user.RegisterRequest{Name: in.Body.Name, Email: in.Body.Email, Password: in.Body.Password, Client: clientIP(ctx),
		Host: web.HostOf(ctx), ClosedByDefault: r.hasOtherUsers})
	return &profileOut[P]{ETag: etag(u.Version), Location: "/users/" + u.ID, Body: r.toProfile(u)}, err
}

// IDPathParam holds the ID of an account or a session from a request's URL path. The type is exported because the HTTP library huma
// ignores unexported embedded structs.
type IDPathParam struct {
	ID string `path:"id" maxLength:"64"`
}

func (r *accountRoutes[P]) get(ctx context.Context, in *IDPathParam) (*profileOut[P], error) {
	u, err := r.service.Get(ctx, user.GetRequest{ID: in.ID})
	return &profileOut[P]{ETag: etag(u.Version), Body: r.toProfile(u)}, err
}

type currentProfileOut[P any] struct {
	ETag         string `header:"ETag"`
	CacheControl string `header:"Cache-Control"`
	Body         P
}

func (r *accountRoutes[P]) getCurrent(ctx context.Context, _ *struct{}) (*currentProfileOut[P], error) {
	u, err := r.currentAccount(ctx)
	return &currentProfileOut[P]{ETag: etag(u.Version), CacheControl: "no-store", Body: r.toProfile(u)}, err
}

// currentAccount returns the account at the path /users/me. That is the caller's own, unless an import has given an account the ID "me":
// admins keep reading that account at its path.
func (r *accountRoutes[P]) currentAccount(ctx context.Context) (user.User, error) {
	caller := contract.PrincipalOf(ctx)
	if caller.Admin() {
		if u, err := r.service.Get(ctx, user.GetRequest{ID: "me"}); status.CodeOf(err) != status.NotFound {
			return u, err
		}
	}
	return r.service.Get(ctx, user.GetRequest{ID: caller.Subject})
}

type updateIn struct {
	IDPathParam
	IfMatchHeader
	Body struct {
		Name    *string `json:"name,omitempty" minLength:"1" maxLength:"200"`
		Email   *string `json:"email,omitempty" format:"email" maxLength:"254" doc:"If the service verifies addresses, a new address becomes pending_email. Send the current one to cancel."`
		Current string  `json:"current_password,omitempty" maxLength:"1024" doc:"Stands in for a recent sign-in, unless the account has a second factor."`
	}
}

func (r *accountRoutes[P]) update(ctx context.Context, in *updateIn) (*profileOut[P], error) {
	version, err := in.version()
	if err != nil {
		return nil, err
	}
	u, err := r.service.Update(ctx, user.UpdateRequest{ID: in.ID, Name: in.Body.Name, Email: in.Body.Email, IfVersion: version,
		CurrentPassword: in.Body.Current, Client: clientIP(ctx), Host: web.HostOf(ctx), DeviceToken: web.DeviceTokenOf(ctx)})
	return &profileOut[P]{ETag: etag(u.Version), Body: r.toProfile(u)}, err
}

type deleteIn struct {
	IDPathParam
	IfMatchHeader
}

func (r *accountRoutes[P]) delete(ctx context.Context, in *deleteIn) (*struct{}, error) {
	version, err := in.version()
	if err != nil {
		return nil, err
	}
	_, err = r.service.Delete(ctx, user.DeleteRequest{ID: in.ID, IfVersion: version})
	if err == nil && in.ID == contract.PrincipalOf(ctx).Subject {
		web.ClearTokens(ctx)
	}
	return nil, err
}

type listAccountsInput struct {
	Limit  int    `query:"limit" minimum:"1" maximum:"200" default:"50"`
	Cursor string `query:"cursor" maxLength:"512" doc:"The next_cursor of the previous page."`
	Email  string `query:"email" maxLength:"254" doc:"List only the account with this address, in any spelling. Encode a plus sign as %2B."`
}

type accountListOutput[P any] struct {
	Body struct {
		Items      []P    `json:"items"`
		NextCursor string `json:"next_cursor" doc:"Empty on the last page."`
	} `nameHint:"AccountListOutputBody"`
}

func (r *accountRoutes[P]) list(ctx context.Context, in *listAccountsInput) (*accountListOutput[P], error) {
	page, err := r.readPage(ctx, in)
	if err != nil {
		return nil, err
	}
	out := &accountListOutput[P]{}
	out.Body.NextCursor = page.NextCursor
	out.Body.Items = make([]P, len(page.Items))
	for i, u := range page.Items {
		out.Body.Items[i] = r.toProfile(u)
	}
	return out, nil
}

func (r *accountRoutes[P]) readPage(ctx context.Context, in *listAccountsInput) (user.Page, error) {
	if in.Email == "" {
		return r.service.List(ctx, user.ListRequest{Cursor: in.Cursor, Limit: in.Limit})
	}
	u, err := r.support.FindByEmail(ctx, user.FindRequest{Email: in.Email})
	if status.CodeOf(err) == status.NotFound {
		return user.Page{}, nil
	}
	return user.Page{Items: []user.User{u}}, err
}

// etag returns the ETag for a version of an account. The ETag is suitable for If-Match but not for caching, because other fields
// of the response can change while the version stays the same.
func etag(version int64) string { return strconv.Quote("v" + strconv.FormatInt(version, 10)) }

// IfMatchHeader is the If-Match header of a request that changes a profile.
type IfMatchHeader struct {
	IfMatch string `header:"If-Match" doc:"An ETag from GET or PATCH. The request fails with 412 if the profile has changed since."`
}

// version returns the version that If-Match requires, or 0 if the header is absent or "*". For an ETag that this module did not issue
// it returns -1, which matches no profile.
func (p IfMatchHeader) version() (int64, error) {
	switch {
	case p.IfMatch == "" || p.IfMatch == "*":
		return 0, nil
	case strings.Contains(p.IfMatch, ","):
		return 0, status.New(status.Invalid, "", "If-Match must name one ETag")
	}
	name := strings.Trim(p.IfMatch, `"`)
	version, err := strconv.ParseInt(strings.TrimPrefix(name, "v"), 10, 64)
	if err != nil || version < 1 || strconv.Quote(name) != etag(version) {
		return -1, nil
	}
	return version, nil
}
