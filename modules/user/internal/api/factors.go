package api

import (
	"context"
	"encoding/json"
	"net/http"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/web"
)

// maxFactorBody limits the requests of the routes for factors. A passkey with its ticket takes a few kilobytes.
const maxFactorBody = 32 << 10

// factorRoutes are the routes for signing in with a second factor, and for managing one's own factors.
type factorRoutes struct {
	factors user.Factors
	devices user.Devices
}

// AddFactorRoutes adds the routes for second factors.
func AddFactorRoutes(a *web.API, factors user.Factors, devices user.Devices) {
	r := factorRoutes{factors, devices}
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/sessions/second-factor", ID: "sign-in-with-code",
		Summary: "Complete a sign-in with a code",
		About:   "Takes a time-based code or a recovery code. Each works once. Wrong time-based codes are limited for each account.",
		Access:  web.Public, Status: http.StatusCreated, NeedsClient: true, AdmitsDevices: true, MaxBody: maxFactorBody, Yields: true,
		Codes: []status.Code{status.Unauthenticated, status.PermissionDenied, status.Exhausted, status.StorageFull}}, r.signInWithCode)
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/sessions/passkey/challenge", ID: "begin-passkey-sign-in",
		Summary: "Begin a sign-in with a passkey",
		About:   "Pass the options to PublicKeyCredential.parseRequestOptionsFromJSON, and its result to navigator.credentials.get.",
		Access:  web.Public, NeedsClient: true, MaxBody: maxFactorBody, Yields: true,
		Codes: []status.Code{status.Unauthenticated, status.NotFound, status.Conflict, status.StorageFull}}, r.beginPasskeySignIn)
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/sessions/passkey", ID: "sign-in-with-passkey", Summary: "Sign in with a passkey",
		About:  "A passkey needs no password, and counts as a second factor.",
		Access: web.Public, Status: http.StatusCreated, NeedsClient: true, MaxBody: maxFactorBody, Yields: true,
		Codes: []status.Code{status.Unauthenticated, status.PermissionDenied, status.Conflict, status.StorageFull}}, r.signInWithPasskey)

	const aboutRecent = "Needs a recent sign-in. "
	const aboutSetup = "Needs a recent sign-in, or the sign_in_token of the error second_factor_setup_required. "
	changeCodes := []status.Code{status.Unauthenticated, status.PermissionDenied, status.NotFound, status.Conflict, status.StorageFull}
	web.Add(a, web.Route{Method: http.MethodGet, Path: "/users/me/factors", ID: "list-factors", Summary: "List your second factors",
		About: "The oldest factor comes first. API keys are not accepted.", Yields: true,
		Codes: []status.Code{status.PermissionDenied, status.NotFound}}, r.list)
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/users/me/factors/challenge", ID: "begin-factor",
		Summary: "Begin to add a second factor",
		About:   aboutSetup + "For a passkey, pass the options to PublicKeyCredential.parseCreationOptionsFromJSON.",
		Access:  web.Public, Knows: true, NeedsClient: true, MaxBody: maxFactorBody, Yields: true, Codes: changeCodes}, r.begin)
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/users/me/factors", ID: "add-factor", Summary: "Add a second factor",
		About:  aboutSetup + "The first factor ends all sessions, and comes with recovery codes and a new session.",
		Access: web.Public, Knows: true, Status: http.StatusCreated, NeedsClient: true, MaxBody: maxFactorBody, Yields: true,
		Codes: changeCodes}, r.add)
	web.Add(a, web.Route{Method: http.MethodDelete, Path: "/users/me/factors/{id}", ID: "remove-factor", Summary: "Remove a second factor",
		About:       aboutRecent + "Ends all sessions, and returns a new one. The recovery codes go with the last factor.",
		NeedsClient: true, Yields: true, Codes: changeCodes}, r.remove)
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/users/me/recovery-codes", ID: "replace-recovery-codes",
		Summary: "Get new recovery codes", About: aboutRecent + "The earlier codes stop working.", Yields: true, Codes: changeCodes},
		r.replaceRecoveryCodes)
}

// uncachedOut is a response that no cache may keep.
type uncachedOut[T any] struct {
	CacheControl string `header:"Cache-Control"`
	Body         T
}

func uncached[T any](body T, err error) (*uncachedOut[T], error) {
	return &uncachedOut[T]{CacheControl: "no-store", Body: body}, err
}

type signInWithCodeIn struct {
	Body struct {
		SignInToken string `json:"sign_in_token" minLength:"1" maxLength:"2048" doc:"From the error second_factor_required."`
		Code        string `json:"code" minLength:"1" maxLength:"64" example:"123456" doc:"Six digits, or a recovery code."`
	}
}

func (r factorRoutes) signInWithCode(ctx context.Context, in *signInWithCodeIn) (*loginOut, error) {
	if err := admitDevice(ctx, r.devices, user.IdentifyDeviceRequest{SignInToken: in.Body.SignInToken}); err != nil {
		return nil, err
	}
	s, err := r.factors.SignInWithCode(ctx, user.SignInWithCodeRequest{
		SignInToken: in.Body.SignInToken, Code: in.Body.Code, Client: clientIP(ctx), Replaces: web.RefreshTokenOf(ctx),
	})
	return tokenResponse(ctx, s, err)
}

type beginPasskeySignInIn struct {
	Body *struct {
		SignInToken string `json:"sign_in_token,omitempty" maxLength:"2048" doc:"Leave it out to sign in with a passkey alone."`
	}
}

func (r factorRoutes) beginPasskeySignIn(ctx context.Context, in *beginPasskeySignInIn) (*uncachedOut[user.FactorChallenge], error) {
	request := user.BeginPasskeySignInRequest{Host: web.HostOf(ctx)}
	if in.Body != nil {
		request.SignInToken = in.Body.SignInToken
	}
	return uncached(r.factors.BeginPasskeySignIn(ctx, request))
}

type signInWithPasskeyIn struct {
	Body struct {
		Ticket     string          `json:"ticket" minLength:"1" maxLength:"8192" doc:"From the challenge."`
		Credential json.RawMessage `json:"credential" doc:"The result of PublicKeyCredential.toJSON."`
	}
}

func (r factorRoutes) signInWithPasskey(ctx context.Context, in *signInWithPasskeyIn) (*loginOut, error) {
	s, err := r.factors.SignInWithPasskey(ctx, user.SignInWithPasskeyRequest{
		Ticket: in.Body.Ticket, Credential: in.Body.Credential, Client: clientIP(ctx), Replaces: web.RefreshTokenOf(ctx),
	})
	return tokenResponse(ctx, s, err)
}

func (r factorRoutes) list(ctx context.Context, _ *struct{}) (*uncachedOut[user.FactorList], error) {
	list, err := r.factors.ListFactors(ctx, user.ListFactorsRequest{})
	if list.Items == nil {
		list.Items = []user.Factor{}
	}
	return uncached(list, err)
}

type beginFactorIn struct {
	Body struct {
		Kind        string `json:"kind" enum:"totp,passkey"`
		SignInToken string `json:"sign_in_token,omitempty" maxLength:"2048" doc:"For a required setup, without an access token."`
	}
}

func (r factorRoutes) begin(ctx context.Context, in *beginFactorIn) (*uncachedOut[user.FactorChallenge], error) {
	if err := requireEitherToken(ctx, in.Body.SignInToken); err != nil {
		return nil, err
	}
	return uncached(r.factors.BeginFactor(ctx, user.BeginFactorRequest{
		Kind: in.Body.Kind, SignInToken: in.Body.SignInToken, Host: web.HostOf(ctx),
	}))
}

// requireEitherToken responds 401 like a route that is not public, so that a client with an expired access token refreshes it.
func requireEitherToken(ctx context.Context, signInToken string) error {
	if signInToken != "" || contract.PrincipalOf(ctx).Subject != "" {
		return nil
	}
	return status.New(status.Unauthenticated, "", "the request has neither a valid access token, nor a sign_in_token in its body").
		With(status.DetailHint, "sign in first").WithCause(web.ErrNoToken)
}

type addFactorIn struct {
	Body struct {
		Ticket      string          `json:"ticket" minLength:"1" maxLength:"8192" doc:"From the challenge."`
		Name        string          `json:"name,omitempty" maxLength:"64" example:"My phone"`
		Code        string          `json:"code,omitempty" maxLength:"64" doc:"For totp: the code that the authenticator app shows."`
		Credential  json.RawMessage `json:"credential,omitempty" doc:"For a passkey: the result of PublicKeyCredential.toJSON."`
		SignInToken string          `json:"sign_in_token,omitempty" maxLength:"2048" doc:"For a required setup, without an access token."`
	}
}

func (r factorRoutes) add(ctx context.Context, in *addFactorIn) (*uncachedOut[user.AddFactorReply], error) {
	if err := requireEitherToken(ctx, in.Body.SignInToken); err != nil {
		return nil, err
	}
	reply, err := r.factors.AddFactor(ctx, user.AddFactorRequest{
		Ticket: in.Body.Ticket, Name: in.Body.Name, Code: in.Body.Code, Credential: in.Body.Credential, SignInToken: in.Body.SignInToken,
		Client: clientIP(ctx),
	})
	if err != nil || reply.Session == nil {
		return uncached(reply, err)
	}
	out, err := tokenResponse(ctx, *reply.Session, nil)
	if err != nil {
		return nil, err
	}
	reply.Session = &out.Body
	return uncached(reply, nil)
}

type factorRemoval struct {
	Session user.Session `json:"session"`
}

func (r factorRoutes) remove(ctx context.Context, in *IDPathParam) (*uncachedOut[factorRemoval], error) {
	s, err := r.factors.RemoveFactor(ctx, user.RemoveFactorRequest{ID: in.ID, Client: clientIP(ctx)})
	out, err := tokenResponse(ctx, s, err)
	if err != nil {
		return nil, err
	}
	return uncached(factorRemoval{out.Body}, nil)
}

func (r factorRoutes) replaceRecoveryCodes(ctx context.Context, _ *struct{}) (*uncachedOut[user.RecoveryCodes], error) {
	return uncached(r.factors.ReplaceRecoveryCodes(ctx, user.ReplaceRecoveryCodesRequest{}))
}
