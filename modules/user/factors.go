package user

import (
	"context"
	"encoding/json"
	"time"
)

// Factors signs users in with a second factor, and lets them manage their own factors. A sign-in token comes from the detail
// "sign_in_token" of the error "second_factor_required" or "second_factor_setup_required".
//
// A method that takes a sign-in token or a ticket fails with Unauthenticated "sign_in_expired" if that is used up or too old. A method
// that changes factors fails with PermissionDenied "recent_sign_in_required" unless the caller has just signed in.
type Factors interface {
	// SignInWithCode completes a sign-in with a time-based code or a recovery code. Each code works once.
	//
	// Errors: Unauthenticated "wrong_code"; Exhausted "too_many_attempts"; Unavailable "factor_key_missing" if the node cannot decrypt
	// the secret. The last two never apply to a recovery code.
	SignInWithCode(ctx context.Context, r SignInWithCodeRequest) (Session, error)

	// BeginPasskeySignIn returns the challenge for SignInWithPasskey. It stores nothing.
	// Errors: NotFound "unknown_site" or "no_passkey"; Conflict "passkeys_not_available".
	//holon:idempotent
	BeginPasskeySignIn(ctx context.Context, r BeginPasskeySignInRequest) (FactorChallenge, error)

	// SignInWithPasskey signs in with a passkey, alone or as the second factor. Errors: Unauthenticated "wrong_passkey".
	SignInWithPasskey(ctx context.Context, r SignInWithPasskeyRequest) (Session, error)

	// ListFactors returns the factors of the signed-in caller.
	//holon:idempotent
	ListFactors(ctx context.Context, r ListFactorsRequest) (FactorList, error)

	// BeginFactor returns the challenge for AddFactor. It stores nothing.
	// Errors: Invalid; NotFound "unknown_site"; Conflict "too_many_factors", "totp_not_available" or "passkeys_not_available".
	//holon:idempotent
	BeginFactor(ctx context.Context, r BeginFactorRequest) (FactorChallenge, error)

	// AddFactor gives the caller a factor. An account's first factor ends all its sessions.
	// Errors: Invalid "wrong_code" or "wrong_passkey", which leave the ticket usable; Conflict "too_many_factors" or "passkey_taken".
	AddFactor(ctx context.Context, r AddFactorRequest) (AddFactorReply, error)

	// RemoveFactor removes a factor of the caller, ends all sessions of the account and returns a new session. The recovery codes go
	// with the last factor. Errors: NotFound "factor_not_found"; Conflict for the last factor, if the program requires one.
	RemoveFactor(ctx context.Context, r RemoveFactorRequest) (Session, error)

	// ReplaceRecoveryCodes gives the caller new recovery codes in place of the old ones. Errors: Conflict "no_second_factor".
	ReplaceRecoveryCodes(ctx context.Context, r ReplaceRecoveryCodesRequest) (RecoveryCodes, error)
}

// FactorAdmin has the methods for second factors that the command "holon user" calls.
type FactorAdmin interface {
	// FindFactors returns the factors of an account. Errors: NotFound.
	//holon:idempotent callers=node
	FindFactors(ctx context.Context, r FindRequest) (FactorList, error)

	// ResetFactors removes an account's factors, its recovery codes and its count of wrong codes, and ends its sessions.
	// Errors: NotFound.
	//holon:callers=node
	ResetFactors(ctx context.Context, r AddressRequest) (User, error)

	// ReencryptFactors encrypts a page of the secrets of time-based codes with the first key of the setting user.factor_keys.
	// Errors: Conflict "totp_not_available" if the node has no key.
	//holon:idempotent callers=node
	ReencryptFactors(ctx context.Context, r ReencryptFactorsRequest) (ReencryptFactorsReply, error)
}

// Factor describes a second factor. It holds no secret.
type Factor struct {
	ID        string    `json:"id"`
	Kind      string    `json:"kind" enum:"totp,passkey"`
	Name      string    `json:"name"`
	CreatedAt time.Time `json:"created_at"`
	UsedAt    time.Time `json:"used_at,omitzero" doc:"The time of the last sign-in with the factor. Absent before the first."`
}

// FactorList holds the factors of an account, the oldest first.
type FactorList struct {
	Items             []Factor `json:"items" nullable:"false"`
	RecoveryCodesLeft int64    `json:"recovery_codes_left"`
}

// FactorChallenge is the first step of adding a factor, or of signing in with a passkey.
type FactorChallenge struct {
	Ticket string `json:"ticket" doc:"Send it with the second step, within 10 minutes."`
	// Secret, URI and QR are three forms of the secret of time-based codes.
	Secret string `json:"secret,omitempty" doc:"For totp: the secret in base32, to type into an authenticator app."`
	URI    string `json:"uri,omitempty" doc:"For totp: the secret as an otpauth: URI."`
	QR     string `json:"qr,omitempty" doc:"For totp: a data: URL of an image with the QR code of uri."`
	// Options is for the browser's PublicKeyCredential.parseCreationOptionsFromJSON or parseRequestOptionsFromJSON.
	Options json.RawMessage `json:"options,omitempty" doc:"For a passkey: WebAuthn's options for creating or requesting it, as JSON."`
}

// SignInWithCodeRequest completes a sign-in. Code has six digits, or is a recovery code. It may have spaces.
type SignInWithCodeRequest struct {
	SignInToken string `json:"sign_in_token"`
	Code        string `json:"code"`
	// Client is the client's IP address, or "" if it is not known.
	Client string `json:"client,omitempty"`
	// Replaces is the result of web.RefreshTokenOf. Its session ends if it belongs to the same account.
	Replaces string `json:"replaces,omitempty"`
}

// BeginPasskeySignInRequest requests a challenge for the passkeys of a sign-in token's account. Without a token, any passkey will do.
type BeginPasskeySignInRequest struct {
	SignInToken string `json:"sign_in_token,omitempty"`
	// Host is the result of web.HostOf. If it is empty, the site is the setting user.url.
	Host string `json:"host,omitempty"`
}

// SignInWithPasskeyRequest holds the response to a challenge. Credential is the result of the browser's PublicKeyCredential.toJSON.
type SignInWithPasskeyRequest struct {
	Ticket     string          `json:"ticket"`
	Credential json.RawMessage `json:"credential"`
	// Client and Replaces are as in SignInWithCodeRequest.
	Client   string `json:"client,omitempty"`
	Replaces string `json:"replaces,omitempty"`
}

// ListFactorsRequest is the empty request of ListFactors.
type ListFactorsRequest struct{}

// BeginFactorRequest requests a challenge for a new factor of the kind "totp" or "passkey".
type BeginFactorRequest struct {
	Kind string `json:"kind"`
	// SignInToken takes the place of a signed-in caller, if the account must set up its first factor to sign in.
	SignInToken string `json:"sign_in_token,omitempty"`
	// Host is as in BeginPasskeySignInRequest.
	Host string `json:"host,omitempty"`
}

// AddFactorRequest holds the response to a challenge: a time-based Code, or the Credential of a passkey.
type AddFactorRequest struct {
	Ticket     string          `json:"ticket"`
	Code       string          `json:"code,omitempty"`
	Credential json.RawMessage `json:"credential,omitempty"`
	// Name has up to 64 characters. It defaults to "Authenticator app" or "Passkey".
	Name string `json:"name,omitempty"`
	// SignInToken is as in BeginFactorRequest.
	SignInToken string `json:"sign_in_token,omitempty"`
	// Client is the client's IP address, or "" if it is not known.
	Client string `json:"client,omitempty"`
}

// AddFactorReply describes the new factor. RecoveryCodes and Session come only with an account's first factor.
type AddFactorReply struct {
	Factor        Factor   `json:"factor"`
	RecoveryCodes []string `json:"recovery_codes,omitempty" doc:"Only with the first factor. They cannot be read again."`
	Session       *Session `json:"session,omitempty" doc:"Only with the first factor, which ends all other sessions."`
}

// RemoveFactorRequest names a factor of the caller.
type RemoveFactorRequest struct {
	ID string `json:"id"`
	// Client is the client's IP address, or "" if it is not known.
	Client string `json:"client,omitempty"`
}

// ReplaceRecoveryCodesRequest is the empty request of ReplaceRecoveryCodes.
type ReplaceRecoveryCodesRequest struct{}

// RecoveryCodes holds new recovery codes. They cannot be read again.
type RecoveryCodes struct {
	Codes []string `json:"recovery_codes" nullable:"false"`
}

// ReencryptFactorsRequest selects a page of secrets. Cursor is empty for the first page.
type ReencryptFactorsRequest struct {
	Cursor string `json:"cursor,omitempty"`
}

// ReencryptFactorsReply counts the secrets of a page. NextCursor is empty on the last page.
type ReencryptFactorsReply struct {
	Reencrypted int `json:"reencrypted"`
	// Unreadable counts the secrets that none of the node's keys decrypts. They stay as they are.
	Unreadable int    `json:"unreadable"`
	NextCursor string `json:"next_cursor,omitempty"`
}
