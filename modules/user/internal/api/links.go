package api

import (
	"context"
	"net/http"

	"holon/modules/user"
	"holon/transport/status"
	"holon/transport/web"
)

// These are the paths of the links in reset and verification mails. Package pages serves a page at each, which sends the link's token
// to the same path with POST.
const (
	ResetPath  = "/users/reset-password"
	VerifyPath = "/users/verify-email"
)

// addLinkRoutes adds the routes for resetting a password and for verifying an email address by a link in a mail.
func addLinkRoutes(a *web.API, links user.Links, checker user.LinkChecker) {
	const aboutReply = "The response is the same whether or not the address has an account."
	requestCodes := []status.Code{status.Exhausted, status.StorageFull}
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/users/reset-link", ID: "request-reset", Summary: "Ask for a reset link by mail",
		About: aboutReply, Access: web.Public, Status: http.StatusAccepted, NeedsClient: true, Yields: true, Codes: requestCodes},
		linkRequestHandler(links.RequestReset))
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/users/verification-link", ID: "request-verification", Summary: "Ask for a verification link by mail",
		About: aboutReply, Access: web.Public, Status: http.StatusAccepted, NeedsClient: true, Yields: true, Codes: requestCodes},
		linkRequestHandler(links.RequestVerification))

	web.Add(a, web.Route{Method: http.MethodPost, Path: ResetPath, ID: "reset-password", Summary: "Set a password with a reset link",
		About:  "Uses up the link, and ends all sessions of the account.",
		Access: web.Public, Status: http.StatusNoContent, NeedsClient: true, Yields: true, Codes: []status.Code{status.StorageFull}},
		func(ctx context.Context, in *resetPasswordInput) (*struct{}, error) {
			_, err := links.ResetPassword(ctx, user.ResetPasswordRequest{Token: in.Body.Token, Password: in.Body.Password, Client: clientIP(ctx)})
			return nil, err
		})
	web.Add(a, web.Route{Method: http.MethodPost, Path: VerifyPath, ID: "verify-email", Summary: "Verify an address with a verification link",
		About:  "Uses up the link. A pending address becomes the account's address, unless another account has taken it in the meantime.",
		Access: web.Public, Status: http.StatusNoContent, Yields: true, Codes: []status.Code{status.Conflict, status.StorageFull}},
		func(ctx context.Context, in *verifyEmailInput) (*struct{}, error) {
			_, err := links.VerifyEmail(ctx, user.VerifyEmailRequest{Token: in.Body.Token})
			return nil, err
		})
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/users/check-link", ID: "check-link", Summary: "Check a reset or verification link",
		About: "Does not use up the link. verified is true for a verification link that has been used.", Access: web.Public, Yields: true},
		func(ctx context.Context, in *checkLinkInput) (*checkLinkOutput, error) {
			state, err := checker.CheckLink(ctx, user.CheckLinkRequest{Token: in.Body.Token})
			return &checkLinkOutput{state}, err
		})
}

type linkRequestInput struct {
	Body struct {
		Email string `json:"email" format:"email" maxLength:"254" example:"ada@example.com"`
	}
}

type accepted struct {
	Message string `json:"message" doc:"The same sentence for every address."`
}

type linkRequestOutput struct{ Body accepted }

func linkRequestHandler(request func(context.Context, user.LinkRequest) (user.LinkReply, error)) func(context.Context, *linkRequestInput) (*linkRequestOutput, error) {
	return func(ctx context.Context, in *linkRequestInput) (*linkRequestOutput, error) {
		_, err := request(ctx, user.LinkRequest{Email: in.Body.Email, Client: clientIP(ctx), Host: web.HostOf(ctx)})
		return &linkRequestOutput{accepted{"If this address has an account that can use the link, a mail is on its way."}}, err
	}
}

type resetPasswordInput struct {
	Body struct {
		Token    string `json:"token" maxLength:"128" doc:"The value after token= in the link."`
		Password string `json:"password" minLength:"8" maxLength:"128" example:"correct horse"`
	}
}

type verifyEmailInput struct {
	Body struct {
		Token string `json:"token" maxLength:"128" doc:"The value after token= in the link."`
	}
}

type checkLinkInput verifyEmailInput

type checkLinkOutput struct{ Body user.CheckLinkReply }
