// Package api has the org module's HTTP routes, the page that an invitation opens, and the generated client and handlers.
package api

import (
	"context"
	"net/http"

	"holon/modules/org"
	"holon/modules/org/internal/directory"
	"holon/transport/status"
	"holon/transport/web"
)

var (
	notFound = []status.Code{status.NotFound}
	conflict = []status.Code{status.Conflict}
	refused  = []status.Code{status.PermissionDenied, status.NotFound, status.Conflict}
	limited  = []status.Code{status.PermissionDenied, status.Conflict, status.Exhausted}
)

// AddRoutes adds the module's HTTP routes.
func AddRoutes(a *web.API, orgs org.Service, members org.Members, invitations org.Invitations, keys org.Keys,
	tenants web.TenantDirectory[string],
) {
	d := tenants.(*directory.Directory) // a program has no other directory than this module's
	addOrgRoutes(a, orgs, d)
	addMemberRoutes(a, members, d)
	addInvitationRoutes(a, invitations, d)
	addKeyRoutes(a, keys, d)
}

func addOrgRoutes(a *web.API, s org.Service, d *directory.Directory) {
	web.Bind(a, web.Route{Method: http.MethodPost, Path: "/orgs", ID: "create-org", Summary: "Create an organisation",
		About: "You become its owner. API keys are not accepted.", Status: http.StatusCreated, Codes: limited}, s.Create)
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/orgs", ID: "list-orgs", Summary: "List your organisations"}, s.ListMine)
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/orgs/{org}", ID: "get-org", Summary: "Read an organisation",
		Tenant: org.InPath()}, s.Get)
	web.Bind(a, web.Route{Method: http.MethodPatch, Path: "/orgs/{org}", ID: "update-org", Summary: "Change an organisation",
		About:  "To change require_second_factor, you must have signed in with a second factor.",
		Tenant: org.InPath(org.Admin)}, changingAccess(d, s.Update))
	web.Bind(a, web.Route{Method: http.MethodDelete, Path: "/orgs/{org}", ID: "delete-org", Summary: "Delete an organisation",
		About: "Ends all access, and begins to erase the organisation's data in every module. That cannot be undone. " +
			"It needs a recent sign-in.",
		Tenant: org.InPath(org.Owner), Status: http.StatusAccepted, Codes: conflict}, changingAccess(d, s.Delete))
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/orgs/{org}/erasure", ID: "get-org-erasure", Summary: "Follow an erasure",
		About: "For the person who has deleted the organisation, for 30 days.", Codes: notFound}, s.GetErasure)
}

func addMemberRoutes(a *web.API, s org.Members, d *directory.Directory) {
	evenWithoutFactor := org.InPath()
	evenWithoutFactor.IgnoresRefusal = true
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/orgs/{org}/members", ID: "list-org-members", Summary: "List the members",
		Tenant: org.InPath()}, s.ListMembers)
	web.Bind(a, web.Route{Method: http.MethodPut, Path: "/orgs/{org}/members/{user}/roles", ID: "set-org-roles",
		Summary: "Set the roles of a member", About: "Only an owner can change an owner, or after a recent sign-in give or take that role.",
		Tenant: org.InPath(org.Admin), Status: http.StatusNoContent, Codes: refused}, changingAccess(d, s.SetRoles))
	web.Bind(a, web.Route{Method: http.MethodDelete, Path: "/orgs/{org}/members/{user}", ID: "remove-org-member",
		Summary: "Remove a member, or leave", About: "For admins, and for the member. Removing an owner needs an owner's recent sign-in.",
		Tenant: evenWithoutFactor, Status: http.StatusNoContent, Codes: refused}, changingAccess(d, s.RemoveMember))
	web.Bind(a, web.Route{Method: http.MethodPost, Path: "/orgs/{org}/ownership", ID: "transfer-org", Summary: "Hand over the ownership",
		About:  "The member becomes an owner, and you become an admin. It needs a recent sign-in.",
		Tenant: org.InPath(org.Owner), Status: http.StatusNoContent, Codes: notFound}, changingAccess(d, s.TransferOwnership))
}

// inviteRequest is the part of an org.InviteRequest that comes from the body.
type inviteRequest struct {
	Email string   `json:"email" maxLength:"254" example:"bo@example.com"`
	Roles []string `json:"roles,omitempty" maxItems:"64"`
}

func addInvitationRoutes(a *web.API, s org.Invitations, d *directory.Directory) {
	web.Bind(a, web.Route{Method: http.MethodPost, Path: "/orgs/{org}/invitations", ID: "invite-to-org", Summary: "Invite by mail",
		About:  "The address needs no account. Its earlier invitation ends.",
		Tenant: org.InPath(org.Admin), Status: http.StatusCreated, Codes: limited, NeedsClient: true},
		func(ctx context.Context, r inviteRequest) (org.Invitation, error) {
			return s.Invite(ctx, org.InviteRequest{Email: r.Email, Roles: r.Roles, Host: web.HostOf(ctx)})
		})
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/orgs/{org}/invitations", ID: "list-org-invitations",
		Summary: "List the open invitations", Tenant: org.InPath(org.Admin)}, s.ListInvitations)
	web.Bind(a, web.Route{Method: http.MethodDelete, Path: "/orgs/{org}/invitations/{id}", ID: "revoke-org-invitation",
		Summary: "Revoke an invitation", Tenant: org.InPath(org.Admin), Status: http.StatusNoContent, Codes: notFound}, s.RevokeInvitation)
	web.Bind(a, web.Route{Method: http.MethodPost, Path: "/invitations/check", ID: "check-org-invitation", Summary: "Read an invitation",
		About: "Does not use the invitation up.", Access: web.Public}, s.CheckInvitation)
	web.Bind(a, web.Route{Method: http.MethodPost, Path: PagePath, ID: "accept-org-invitation", Summary: "Accept an invitation",
		About: "Your account must have the invited address. API keys are not accepted.",
		Codes: []status.Code{status.PermissionDenied, status.Conflict}},
		func(ctx context.Context, r org.TokenRequest) (org.Org, error) {
			joined, err := s.AcceptInvitation(ctx, r)
			if err == nil {
				d.Invalidate(joined.ID)
			}
			return joined, err
		})
	a.OfferProblemFormat()
	web.Add(a, web.Route{Method: http.MethodGet, Path: PagePath, ID: "get-org-invitation-page", Summary: "Open an invitation in a browser",
		Access: web.Public, Alone: true, Lenient: true}, servePage)
}

func addKeyRoutes(a *web.API, s org.Keys, d *directory.Directory) {
	web.Bind(a, web.Route{Method: http.MethodPost, Path: "/orgs/{org}/keys", ID: "create-org-key", Summary: "Create an API key",
		About:  "The key acts as a member with the given roles, which cannot be owner or admin.",
		Tenant: org.InPath(org.Admin), Status: http.StatusCreated, Codes: conflict}, s.CreateKey)
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/orgs/{org}/keys", ID: "list-org-keys", Summary: "List the API keys",
		Tenant: org.InPath(org.Admin)}, s.ListKeys)
	web.Bind(a, web.Route{Method: http.MethodDelete, Path: "/orgs/{org}/keys/{id}", ID: "revoke-org-key", Summary: "Revoke an API key",
		About:  "The key stops working within 5 seconds.",
		Tenant: org.InPath(org.Admin), Status: http.StatusNoContent, Codes: notFound}, changingAccess(d, s.RevokeKey))
}

// changingAccess returns a method that also invalidates this gateway's results for the context's organisation.
func changingAccess[Req, Resp any](d *directory.Directory, method func(context.Context, Req) (Resp, error),
) func(context.Context, Req) (Resp, error) {
	return func(ctx context.Context, r Req) (Resp, error) {
		reply, err := method(ctx, r)
		if id, noOrg := org.Current.Of(ctx); err == nil && noOrg == nil {
			d.Invalidate(id)
		}
		return reply, err
	}
}
